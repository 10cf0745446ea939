// Package wal is a write-ahead log. A storage engine, a raft group or a queue appends each
// change to it before it applies the change, and replays the log at start.
//
// Most programs need five calls:
//
//   - [Open] creates the log, or recovers it after a crash.
//   - [Log.Append] adds a record, and returns after its fsync. Concurrent appends share one write
//     and one fsync: group commit.
//   - [Log.Records] replays the records, and verifies their checksums.
//   - [Log.TruncateFront] drops the old records once a snapshot has them.
//   - [Log.Close] ends the work, and unlocks the directory.
//
// A record is any bytes, or none. The log numbers the records 1, 2, 3 and so on, and calls that number
// the LSN. A record is visible once readers can see it, and durable once it survives a power loss.
// Beside the records the log keeps one value, the meta. Its files are called segments.
//
// The default [Options] lose nothing. Three are worth a look:
//
//   - Logger also hears of recoveries and slow syncs. By default only trouble goes to [log/slog].
//   - KeepFree refuses records before the disk is full, so that a snapshot still fits.
//   - Sync lets appends return before the fsync, if a power loss may take the newest records.
//
// An append is accepted, then written, then durable. The [SyncPolicy] says when Append returns. To choose
// for each append, call [Log.AppendContext], and wait for its [Pending]. The file docs/library/durability.md
// says what a crash leaves at each level.
//
// Give the log a directory of its own, on a local file system. To copy an open log, call [Log.Checkpoint].
//
// # What to read next
//
// The comment of each call, option and error has its exact rules. These files teach the tasks:
//
//	docs/library/log.md        the calls, one after another
//	docs/library/tasks.md      an engine with snapshots, a raft node, an outbox, a crash test
//	docs/library/lsm.md        the journal of an LSM tree
//	docs/library/valuelog.md   a store whose only data is the log
//	docs/library/codec.md      encryption and compression
//	docs/library/backup.md     copies, and which tools can make one
//	docs/library/operating.md  errors, damage and repairs
//	docs/glossary.md           the other words
//
// Other packages may do your whole task. Package machine makes a state durable, with snapshots and replay.
// Package queue has items that consumers acknowledge. Package streams keeps many logs that share their syncs.
// Package archive copies a log continuously. Package [recovery] has the decisions of Open after a crash.
package wal
