// Package model compares the log with a simple model of itself. It has only tests, and is a module
// of its own:
//
//	go test -C fuzz/model . -v
//
// # Scripts
//
// A script is a random list of operations on a log. Package rapid generates it, and shortens a
// script that fails. Scripts use the whole API of package wal. They also end the process, fill the
// disk, and make all calls fail from some call on, even within an operation or a recovery. After a
// power loss, the test opens several of the possible outcomes.
//
// Package oracle performs the operations, and is the model: it says what the log may answer, and what a
// crash may leave. The scripts add the promises about time and about followers.
//
// Scripts run in a bubble of testing/synctest, where each call of the file system takes its own
// time. So a script does the same each time it runs.
//
// # Histories
//
// In a history eight clients use one log at once, until the process or the power ends at some call.
// The test notes when each call began and ended. Then package porcupine searches for an order of
// the calls that explains their results and the log after the crash. A call that had ended before
// another one began must come first. This is durable linearizability: all calls that returned have
// happened, and the others may have happened. This search has its own rules for each call, and so is a
// second opinion beside the oracle.
package model
