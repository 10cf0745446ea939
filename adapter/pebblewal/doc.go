// Package pebblewal runs Pebble with Tidemark in place of its own write-ahead log. Concurrent
// writers share more of their syncs, and the log is a stream of batches for replicas.
//
// [Open] opens Pebble and the log, and replays the log. A [DB] is a pebble.Reader and a
// pebble.Writer. It never returns the *pebble.DB, because a write that bypasses the log would be
// lost in a crash. For the same reason it has no Ingest and no Excise.
//
// # How it works
//
// A write appends its batch to the log as one record. The number of that record is its LSN. Pebble
// runs with DisableWAL, and gets its batches only from the log, in the order of their LSNs. After a
// sync, one writer reads the new records and applies them as one batch. Open replays the log in the
// same way.
//
// Each batch that Pebble gets ends with a write of a reserved key, the applied key. Its value has
// the LSN of the batch. So Pebble's tables always say where the replay must start, and each Merge
// counts exactly once. After Pebble flushes, the DB drops the flushed records from the log. If the
// log grows by four times MemTableSize without a flush, the DB forces one. Open also flushes if the
// log has more than 32 segments.
//
// Reads skip the applied key, writes of it fail, and a DeleteRange over it does no harm. The
// Comparer, the KeySchema and block property collectors do see it. See Options.AppliedKey.
//
// # Durability
//
// A write with pebble.Sync or nil options is always durable when it returns. Options.Log.Sync
// decides the rest:
//
//	Log.Sync                 a write with pebble.NoSync     readers see
//	SyncAlways (default)     waits for the sync too         only durable writes
//	SyncInterval, SyncNone   returns once the operating     also writes that are not durable yet,
//	                         system has it                  even those with pebble.Sync
//
// So choose SyncInterval if you use pebble.NoSync for speed. A process crash loses no write that
// has returned. A power loss leaves the batches up to some LSN, including all durable ones.
//
// # Errors of the disk
//
// If the log has no space, a write returns wal.ErrNoSpace and has no effect. The DB then flushes to
// shorten the log, if Pebble's disk has room for two memtables. Writes succeed again when there is
// space. After a failed sync, writes return wal.ErrFailed and reads go on. Close the DB and open it
// again. Options.Log.Logger gets the errors of truncations in the background.
//
// Pebble handles errors of its own files as it always does. It repeats a failed flush until that
// succeeds. If that flush lacks space, new writes return wal.ErrNoSpace. Writes under way, Open and
// Close may wait for space. Pebble calls Logger.Fatalf if it cannot write its manifest. A flush also
// fails if the Merger rejects a value: the DB does not check values.
//
// # Replicas and backups
//
// [DB.Checkpoint] makes a copy that Open accepts. To make a replica, open the copy with
// Options.Replica. Call [DB.Follow] on the original from the replica's Applied()+1, and pass each
// [Run] to [DB.Replicate]. Set Options.Retain on the original: it keeps batches while no Follow
// runs, such as just after the checkpoint. The replica needs the same Comparer, Merger and
// AppliedKey. Its FormatMajorVersion and MaxRecordSize must be at least those of the original.
//
// A copy that takes writes of its own uses the same LSNs for other batches. So Open gives a checkpoint or a
// replica a new [ID], unless Options.Replica is set. Open and Replicate refuse to mix the data of two IDs.
//
// # From and to plain Pebble
//
// Move the directory of a closed Pebble database to dir/pebble, and call [Attach]. To go back, call
// [Detach]. Until then, plain Pebble refuses dir. It refuses dir/pebble too, unless [DB.Close] has
// flushed all batches. Empty files whose names begin with "marker.pebblewal" cause both refusals.
//
// # Format
//
// A record is the Repr of a batch. The meta of the log is "pebblewal/1\n" and the 16 bytes of the
// ID. The value of the applied key is that meta, two LSNs of 8 bytes, little-endian, and one byte.
// The first LSN is that of the last applied batch. The second is the log's durable LSN at that
// time, but at most the first. The byte is 1 during the creation, Attach and Detach, and otherwise 0.
package pebblewal
