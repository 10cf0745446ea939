// Package journal lets many logs of package wal share their syncs. Each log keeps its own directory,
// so it is read, truncated and deleted as cheaply as ever. For logs that are short-lived, package
// streams is simpler and faster. The file docs/library/journal.md compares the two.
//
// [Open] returns a [Journal] for a root directory. Give its [Journal.FS] to each log below that
// directory. The logs then keep all promises of [wal.SyncAlways].
//
// # How it works
//
// While only one log syncs at a time, it writes and syncs its own segment. Once syncs overlap, the
// sync of a segment instead appends the new bytes to one more log, the journal. So all logs share
// its group commit. The segment gets the bytes later, in large pieces. Large writes bypass the journal.
//
// A checkpoint syncs the segments that have records in the journal, and then truncates the journal.
// After a crash, Open writes the remaining records to their segments before any log is opened.
//
// # Invariants
//
//   - The journal has the bytes of a segment that a sync has covered, until the segment itself is synced.
//   - A replay never overwrites newer durable bytes. Before the sync of such bytes returns, a record
//     in the journal cancels the earlier ones of that segment.
//   - A segment has no record in the journal once it is truncated, renamed, removed or closed.
//
// # Files
//
// The journal is a log in the directory "journal" of the root. Its meta is "tmjournal/1". A record is:
//
//	1 byte     the kind: 1 writes bytes to a segment, 2 cancels all earlier records of the segment
//	8 bytes    the salt in the header of the segment, little-endian
//	2 bytes    the length of the name, little-endian
//	the name   of the segment below the root, with slashes
//	8 bytes    the offset of the write, little-endian; only in kind 1
//	the rest   the bytes
//
// Until a log is closed, its directory is whole only together with the journal. Meanwhile it has an empty
// file, the mark. Its name is ".journal-ID-HASH", in hexadecimal. ID is that of the journal's log. HASH is
// the 64-bit xxHash of the directory's name below the root, with slashes. A new journal has the empty
// file ".journal-self", since its meta comes only with its first record.
//
// A read-only wal.Open finds the journal, and reads it too. To write, programs that do not own the
// Journal need [Outside].
package journal
