// Package compat guards the promise that programs written against a release keep working. It has
// only tests:
//
//	go test -C internal/compat                all guards
//	go test -C internal/compat -run Core      those of one lane: Core, Adapters or Service
//
// The file releases.txt lists the released commits. To release another one, add its line. A guard
// builds each release and the work tree, and asks both the same questions. It fails if the work
// tree lacks an answer of the release, or gives another. The file exceptions.txt has the changes
// that are tolerated.
//
// The tests need the history of git. They unpack each release once, into tidemark-compat in the
// user's cache directory. The fixed path lets the go command reuse its builds.
//
// The mutants in testdata show that each guard can fail. Their copy of the tree has no history, so
// git must be told where it is:
//
//	GIT_DIR="$PWD/.git" go run ./fuzz/mutants -patches internal/compat/testdata/mutants -jobs 1 -timeout 10m
package compat
