// Package compat guards the promise that a program keeps working if it follows the manual of the last release.
// It has only tests:
//
//	go test -C internal/compat                all guards
//	go test -C internal/compat -run Core      those of one lane: Core, Adapters or Service
//
// The file releases.txt lists the releases, as commits or tags. These guards use the last one:
//
//	examples               runs its Example functions and builds its example programs, with the code of the work tree.
//	                       They have each Go block of its manual
//	manual                 runs the transcripts of its manual with the commands of the work tree
//	proto, kafka, metrics  ask both servers what they offer. The work tree may only add to that
//
// The file exceptions.txt has the changes that are tolerated. Each needs an upgrade step in CHANGELOG.md.
// A guard that fails prints the line for that file.
//
// The tests need the history of git. They unpack each release once, into tidemark-compat in the
// user's cache directory. Its programs stay there too, and the fixed path lets the go command reuse
// its other builds.
package compat
