// Package archive copies a log to another place while it is written, and restores it from there: as it
// is now, or as it was at an LSN or a time. The file docs/library/archive.md is the manual.
//
// [Start] begins the copy, to a [Store]. The [Archiver] uploads the durable bytes of the log's segments,
// as they are stored. So it needs no key, and metas and truncations come along. An engine adds its state
// with [Archiver.Snapshot]. [Restore] makes a directory with the log, and returns the snapshot.
//
// Each upload stores the new bytes in numbered objects, the pieces. The log as it was after an upload is a
// [Point]. The object HEAD names the newest piece.
//
// # One writer
//
// A writer renews its claim in HEAD each minute. A log in another directory waits until that writer has closed, or has
// been silent for 90 seconds. Then it takes over if it has all that the archive has, and the earlier writer stops with
// [ErrFenced]. HEAD knows a directory by the id of its file LOCK, so a host name and a path that are equal prove nothing.
//
// A log that lacks archived records gets [ErrDiverged], and does not disturb the writer. The exception is a log whose
// own truncation, Reset or gap explains why it lacks them. It must be the directory that has written HEAD, or a later copy.
//
// # The hold
//
// [Start] marks the directory of a writable log, and the mark gets the id of the archive before the first piece is put.
// Until [End], each wal.Open keeps the segments that the archive lacks, and an Archiver accepts no other archive.
//
// # Checks of the store
//
// A writer first tests its store. It puts HEAD, reads it back, lists it, and provokes two conflicts. If the
// store fails, the Archiver stops with [errors.ErrUnsupported], and the text names the flaw.
//
// An audit lists the pieces and the newest snapshot, to notice deleted objects. It runs at the first
// [Archiver.Sync], and then every ten minutes. Up to 1,000 pieces, it also runs at each Sync. Above 60,000
// pieces the pause grows by ten seconds for each 1,000. Only [Rehearse] and [Restore] notice a changed object.
//
// A call of the store fails after 20 seconds, plus one second for each 32 KiB.
//
// # Requests
//
// An upload puts one piece and HEAD. It puts one more piece for each 4 MiB, new segment or new FirstLSN. An
// idle log takes one put a minute. Puts go one at a time. By calculation, 30 days take these requests:
//
//	log                            puts               deletes, with Options.Keep
//	busy, an upload each second    5.2 million        2.6 million
//	busy, an upload each minute    86,000 to 130,000  43,000
//	idle                           43,000             none
//
// Audits and retention add up to 30,000 listings in a small archive, and 290,000 in a large one. At $5 for a
// million puts, the first row costs about $26.
//
// A restore gets four pieces of a segment at once, and each upload adds at least one. So for a slow log in
// S3, a longer Options.Interval or smaller segments make a restore faster. A restored segment has no index,
// so its first read scans it.
//
// # Format
//
// An archive has three kinds of object:
//
//	HEAD                 names the writer, and the oldest and the newest piece
//	piece-N              a range of one segment, and the state of the log after it
//	snapshot-AT-TOKEN-I  a chunk of a snapshot
//
// Each is one line of text of at most 2,048 bytes, and then a body. The line is:
//
//	tidemark-archive/1 LINESUM BODYSUM JSON
//
// The checksums are 64-bit xxHash in hexadecimal, of the rest of the line and of the body. The types in
// object.go are the JSON.
//
// Pieces have consecutive numbers. A piece counts once HEAD names it or a later one, and never changes
// after that. The pieces of a segment follow each other, as a run. Each piece names the start of its run,
// and a piece of the segment before. These links are its history:
//
//	piece     1   2   3   4   5   6
//	segment   A   A   A   B   C   C     B follows 3; C follows 2, since a TruncateBack has ended A there
//
// So the archive never loses a point when the log is truncated, reset or restored. A new history forks
// from the old one. A restore follows the links back, and reads only the pieces of one history.
package archive
