// Package engine stores the logs of one server. It knows nothing of networks or of who calls it.
//
// An [Engine] has named logs. A [Log] has one or more partitions. A [Partition] is one write-ahead
// log, in which each record is an entry of package entry. Errors have a reason of package reason,
// except for some of [Open].
//
// # Files
//
//	server.json                       the version of this layout, and the server's id and name
//	meta/                             a write-ahead log of commands: the logs, their settings, and the groups
//	logs/<id>/<partition>/wal/        the entries
//	logs/<id>/<partition>/checkpoint  saves Open from reading all entries
//	logs/<id>/<partition>/runs/       the entries that compaction has kept: see package compact
//
// Names of logs are only in the meta log, and an id is never used again. Each write-ahead log has
// its owner (server, log and partition) in [wal.Log.Meta]. So Open notices a misplaced directory.
//
// # What a crash can leave
//
//   - An append is one record of the write-ahead log. It is there whole or not at all.
//   - Readers see only durable entries. So a crash never changes an offset that anyone has read.
//   - A checkpoint covers only durable entries, and is replaced in one step. If it is missing or
//     damaged, Open reads the entries instead. It then forgets producers with no entry left.
//   - A trim is an entry. The files go later, after a checkpoint.
//   - Compaction drops entries from the write-ahead log only after a checkpoint, and once the runs
//     have their records. Before the first compaction, the engine notes in the meta of that log
//     that there are runs.
//   - CreateLog makes the files, and then writes its command. The next CreateLog uses leftover files.
//   - DeleteLog writes its command, and then removes the files. Open removes leftover ones.
//   - A change of a consumer group is one command. The command of DeleteLog drops the log's offsets.
//
// If a partition cannot be opened, every call of it returns the cause. The other partitions work.
//
// # Where things are
//
//	engine.go      Open, Close and the background work; identity.go has server.json
//	logs.go        Log, its configuration, and the calls that create, change and delete one
//	meta.go        the meta log
//	groups.go      commits the offsets and members of consumer groups; groupstate.go applies them
//	partition.go   the interface
//	local.go       the partition on one write-ahead log: appends
//	recover.go     opens such a partition; checkpoint.go has the file
//	cursor.go      reads; search.go finds offsets and times, and readers.go reuses buffers
//	trim.go        trims and retention
//	cleaner.go     decides when to compact; runs.go reads the result
//	producers.go   recognizes repeated appends
//	store.go       disk or memory; reserve.go keeps space free
//	inspect.go     Verify and Dump; inspectlog.go checks one partition, inspectruns.go its runs
package engine
