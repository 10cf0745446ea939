// Package redo finds the journal of a log, and reads it. Package wal needs that to see all records of
// such a log, or to refuse it. Package wal/journal writes journals, and documents their format.
//
//	record.go    the records of a journal, and the writes that they ask for
//	find.go      the journals above a directory; mark.go says which one a log needs
//	view.go      follows one journal
//	journals.go  a file system that adds the bytes of the journals; overlay.go is one of its files
package redo
