// Package journal lets many logs of package wal share their syncs. Each log keeps its own directory,
// so it is read, truncated and deleted as cheaply as ever. For logs that are short-lived, package
// streams is simpler and faster. The file docs/library/streams.md compares the two.
//
// [Open] returns a [Journal] for a root directory. Give its [Journal.FS] to each log below that
// directory. The logs then keep all promises of [wal.SyncAlways].
//
// # How it works
//
// While only one log syncs at a time, it writes and syncs its own segment. Once syncs overlap, the
// sync of a segment instead appends the new bytes to one more log, the journal. So all logs share
// its group commit. On ext4 and XFS the segment gets the bytes later, 64 KiB at a time, and elsewhere
// at once. A sync of 64 KiB or more bypasses the journal, so large batches are written once. While 32
// logs or more sync at a time, that limit is 256 KiB.
//
// A checkpoint syncs the segments that have records in the journal, and then truncates the journal. It
// begins a second after the first record, or at 64 MiB. After a slow checkpoint the pause is longer, up
// to a minute. If the journal has no room, or more than 256 MiB, each log syncs for itself.
// After a crash, Open writes the remaining records to their segments before any log is opened.
//
// A log usually fills new segments with zeros, to make its own syncs faster. That does not speed up
// the journal, so only the busiest log does it.
//
// # Opening a log without its journal
//
// A log that was closed is an ordinary log, and so is a copy of it. A read-only wal.Open finds the
// journal, and shows its records too. Each such Open reads the journal, so let many logs share one
// [Outside]. To write, a program that does not own the Journal needs Outside.
//
// Any other wal.Open without [Journal.FS] returns [wal.ErrLocked] while the owner has the log open.
// It returns [wal.ErrNeedsJournal] in these cases:
//   - After a crash, the journal has records for the log.
//   - The log was moved, renamed or copied after a crash.
//   - The directory has no log, and the journal waits for one there. To learn that, Open reads the
//     whole journal. The owner avoids that with [Journal.PlainFS].
//
// These checks rely on the mark, an empty file in the directory of each open log. They have limits:
//   - Older releases ignore marks.
//   - A log has no mark if an older release has written it last, or if the disk was too full. Open
//     refuses such a log only if a journal above it has its records, or if ROOT/journal is an empty
//     directory.
//   - If another log has taken the path of a crashed one, the replay drops the records of the crashed
//     one, with a warning. In the directory of a Tidemark server it keeps them.
//   - If the journal is damaged, or the caller may not read it, Open creates a new log without the
//     check. Any other error in reading the journal fails that Open.
//   - A log that was moved elsewhere and linked back is found only by its path below the root.
//     Otherwise symbolic links make no difference.
//
// # Invariants
//
//   - The journal has the bytes of a segment that a sync has covered, until the segment itself is synced.
//   - A replay never overwrites newer durable bytes. Before the sync of such bytes returns, a record
//     in the journal cancels the earlier ones of that segment.
//   - A segment has no record in the journal once it is truncated, renamed, removed or closed.
//
// "go run ./fuzz/mutants journal" checks that a test fails if one of the main rules is broken.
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
package journal
