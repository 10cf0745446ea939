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
// The model has the contents of the log after each operation. It also knows which of them the log
// has promised to keep after a power loss and after the end of the process, and which of them
// readers have seen. The log that is found after a crash must equal these contents or later ones.
// So all acknowledged records are there, no record is missing between two others, a batch is there
// as a whole or not at all, and dropped records do not come back. An operation with an unknown
// outcome may have happened or not.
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
// happened, and the others may have happened.
package model
