// Package operator tests the server's advice by obeying it. The tests of the command tidemark run it:
//
//	go test ./cmd/tidemark -run AnOperatorWhoObeys -v                  a fixed sample
//	go test ./cmd/tidemark -run AnOperatorWhoObeys -v -scale ci        half of the damages; -scale long takes all
//	go test ./cmd/tidemark -run AnOperatorWhoObeys -v -damage REGEXP   the damages with such a name, and their transcripts
//
// A site is the data directory of a stopped server, of a killed one with or without keys, or of one member of three. It has
// two older copies and a backup. A damage changes, empties, removes or rolls back one file or directory of it, and has
// the name SITE/PATH/HARM.
//
// An operator then does what "tidemark verify", the start's error, "tidemark status" and a failed read say. That is a course.
// Advice often has a choice, so there are several operators: with a copy, with a backup, or with nothing. Some verify first,
// and some start first. judge.go has the rules for a course, and the losses that are exempt from them.
//
// All servers and commands run in this process, in fake time and on a network in memory. Only walctl is a program.
//
// To extend it:
//   - A new sentence of advice needs a row in advice.go, and perhaps a function in remedies.go.
//   - A new kind of file needs a step that makes it, in sites.go.
//   - A new way to damage a file needs a row in harms, in damages.go.
package operator
