// Package streams keeps many logs in one directory, where they share each write and each sync. It
// is for the shards, tables or raft groups of one process.
//
// [Open] returns a [Set]. Each [Stream] in it works like a [wal.Log]: it has its own dense LSNs, a
// meta and truncations, with the same names, errors and promises. A [Batch] changes several streams
// in one step. The file docs/library/streams.md has the costs, the limits and an example.
//
// # An engine on top
//
// Start with package machine, which runs on a stream too. Such a stream refuses the changes of other
// callers with [wal.ErrOwned], except for Delete.
//
// Otherwise each shard follows the rules for an engine in package wal, with its own snapshot. Let applied be
// the last LSN in that snapshot. A set has no options for a single stream, so these steps replace them:
//
//	MustExist   if there is a snapshot, call Set.Stream, and otherwise Set.OpenOrCreate
//	CoveredLSN  if LastLSN is below applied, call Reset(applied+1) before the replay
//	ExpectLSN   if LastLSN is below an LSN that was durable, refuse to start
//
// If batches change several shards, a shard must wait until record applied is durable before it saves
// a snapshot. Otherwise a power loss can take a batch, and leave a part of it in the snapshot.
//
// # One log
//
// A set is one [wal.Log], and each change of a stream is a record in it. A position is an LSN of
// that log. The set keeps the position of each live record in memory, and reads the data from the
// log. So the streams share the log's fate: after a failed write or sync none takes appends, until
// the set is opened again.
//
// After each MiB and each segment, the set writes a recap: a copy of the changes since the last one,
// without the data of the records. From time to time it also writes an index, with the position of each
// live record. For records of 256 bytes, both together take less than a tenth of the log. Open reads the
// newest index and the recaps after it, so its time depends on the live records. After a crash it also
// reads the newest segment, as any log does.
//
// # Space
//
// The set drops the oldest segments of the log in the background. If a slow or idle stream still
// has records there, the set first copies them to the end of the log. It does so only when the log
// has nearly as many dead bytes as live ones. [Set.Usage] says which streams hold the log.
// In the worst case the set copies about 1.3 bytes for each appended byte, and four on a full disk.
//
// A hold or an archive may keep segments. The set drops them within a minute after that ends, or
// within two seconds on a full disk.
//
// On a full disk, appends return [wal.ErrNoSpace]. Truncations, deletions and metas still succeed,
// since appends leave space free: Options.Log.KeepFree, or the room to move the largest segment if that
// is more. Appends succeed again once the set has dropped a segment.
//
// # Damage
//
// A recap lies at least a page away from the changes that it repeats. So damage to a record costs only
// that record: its read returns a [wal.CorruptError]. Damage to a dead record, a truncation, a deletion,
// a meta, a recap or a part of the index costs nothing. If Open finds no copy of a change, it returns
// an error, since the change may have been a truncation: see Options.AcceptLoss.
//
// A damaged head of a segment hides all its records and changes, but walctl recover still reads them.
// As for any log, Open refuses damage in the head of the newest segment, and after a crash also in its
// durable records.
//
// A read repairs a flipped bit, in a record of up to 64 KiB or in the head of a segment. It keeps other damage
// in a file named *.quarantined. The set cannot move such a record. It logs that, counts it in
// Stats.DamagedRecords, and drops the segment. If more than 256 records are affected, it keeps the segment
// and reports Stats.ReclaimErr.
//
// A bad sector is no damage. Open uses the other copy of a change there. The set gives up no record that it
// cannot read, or whose key is missing. It keeps that segment and all later ones, and reports Stats.ReclaimErr.
//
// # Concurrency
//
// Any goroutine may call any method of Set and Stream at any time, also in the body of a loop over
// Records or Follow. A Batch is for one goroutine at a time.
//
// With Options.Log.ReadOnly, a set works beside its writer, also in another process. Each call first
// reads the changes since the last call. If the writer has dropped some of them, the set loads itself
// again. If a stream was truncated at the back meanwhile, all loops over it then end with
// [wal.ErrRewound].
//
// # Where things are
//
//	set.go      Set: streams by name, Sync, Close
//	open.go     Options, Open; load.go replays the log
//	stream.go   Stream: appends and truncations
//	read.go     Read, Records; follow.go waits for new records
//	batch.go    Batch, and the rules for a change
//	compress.go compresses records
//	order.go    the order of changes; loss.go undoes those that the log has lost
//	cancel.go   lets a context end the wait for that order
//	durable.go  DurableLSN
//	table.go    the visible state, and how each op changes it; places.go has the positions
//	cleaner.go   the background work: recap.go, index.go and reclaim.go
//	pace.go     lets that work share the syncs of busy callers
//	census.go   chooses the segments to drop; move.go copies their live records
//	relief.go   frees a full disk, and keeps the room for that
//	givenup.go  the damaged records that could not be moved
//	restored.go marks the raft nodes in a copy
//	stuck.go    the records that cannot be read now, and hold the log
//	held.go     waits for a hold or an archive to release segments
//	view.go     a read-only set follows the writer
//	stats.go    Stats, Usage
//
// Package internal/format/streamop documents the format. Beside the tests here, FuzzStreamOps feeds the set
// arbitrary records, and "go run ./fuzz/mutants streams" checks that a broken rule fails a test.
package streams
