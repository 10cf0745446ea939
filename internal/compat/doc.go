// Package compat guards the promise that programs written against a release keep working. It has
// only tests:
//
//	go test -C internal/compat                all guards
//	go test -C internal/compat -run Core      those of one lane: Core, Adapters or Service
//
// The file releases.txt lists the releases, as commits or tags. To add one, add its line. A guard
// builds each release and the work tree, and asks both the same questions. It fails if the work
// tree lacks an answer of the release, or gives another. The file exceptions.txt has the changes
// that are tolerated. Each needs an entry in CHANGELOG.md.
//
// The guard "script" compares behaviour. It runs the commands and HTTP calls of script.txt, whose
// head describes its format. A new command or route needs a step there.
//
// The tests need the history of git. They unpack each release once, into tidemark-compat in the
// user's cache directory. Its programs stay there too, and the fixed path lets the go command reuse
// its other builds.
//
// The mutants in testdata show that each guard can fail. Run them from the root:
//
//	go run ./fuzz/mutants -patches internal/compat/testdata/mutants
package compat
