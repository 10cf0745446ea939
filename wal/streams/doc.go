// Package streams keeps many logs in one directory, where they share each write and each sync. It
// is for the shards, tables or raft groups of one process.
//
// [Open] returns a [Set]. Each [Stream] in it works like a [wal.Log]: it has its own dense LSNs, a
// meta and truncations, with the same names, errors and promises. A [Batch] changes several streams
// in one step. The file docs/library/streams.md has the costs, the limits and an example.
//
// # One log
//
// A set is one [wal.Log], and each change of a stream is a record in it. A position is an LSN of
// that log. The set keeps the position of each live record in memory, and reads the data from the
// log. So the streams share the log's fate: after a failed write or sync none takes appends, until
// the set is opened again.
//
// # Space
//
// The set drops the oldest segments of the log in the background. If a slow or idle stream still
// has records there, the set first copies them to the end of the log. It does so only when the log
// has nearly as many dead bytes as live ones. [Set.Usage] says which streams hold the log.
//
// On a full disk, appends return [wal.ErrNoSpace]. Truncations, deletions and metas still succeed,
// since they may take the space of Options.Log.KeepFree. Appends succeed again once the set has
// dropped a segment.
//
// # Damage
//
// The log has each change a second time, without the data of the records, and Open reads these
// recaps. So damage to a record costs only that record: its read returns a [wal.CorruptError]. A
// damaged truncation, deletion or meta costs nothing. If Open finds no copy of a change, it returns
// an error, since the change may have been a truncation: see Options.AcceptLoss.
//
// # Concurrency
//
// Any goroutine may call any method of Set and Stream at any time, also in the body of a loop over
// Records or Follow. A Batch is for one goroutine at a time.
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
//	table.go    the visible state, and how each op changes it; places.go has the positions
//	keeper.go   the background work: recap.go, index.go and reclaim.go
//	census.go   chooses the segments to drop; move.go copies their live records
//	givenup.go  the damaged records that could not be moved
//	held.go     waits for a hold or an archive to release segments
//	view.go     a read-only set follows the writer
//	stats.go    Stats, Usage
//
// Package internal/streamop documents the format.
package streams
