// Package index maps the records of one segment to the offsets of their frames.
//
// An index is sparse. It has an entry for the first record in about each [Step] bytes of the file.
// A lookup returns the entry to start from and the one after it, and the record is between them.
// The index numbers records by ordinal, from 0 for the first of the segment. It knows no LSN, no
// file and no checksum. It is a hint: callers verify the record that they find, and build the index
// again from the frames if it is wrong.
//
// The package is exported for tools.
package index
