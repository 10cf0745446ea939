// Package engine stores the logs of one server, alone or as a member of a cluster. It knows nothing
// of sockets or of who calls it.
//
// An [Engine] has named logs. A [Log] has one or more partitions. A [Partition] is one write-ahead
// log, in which each record is an entry of package entry. Errors have a reason of package reason,
// except for some of [Open]. docs/architecture.md in the repository describes the internal packages.
//
// # Files
//
//	server.json                       the version of this layout, the server's id and name, and its cluster
//	server-migrating.json             its name while the disk is too full to migrate an older layout
//	journal/                          the newest bytes of the other write-ahead logs: see package wal/journal
//	meta/                             a write-ahead log of commands: the logs, their settings, the groups and the transactions
//	logs/<id>/fileless                the partitions of a single server that have never had an entry, and have no files
//	logs/<id>/votes-<partition>       the raft states of a member's replicas without files, for 256 partitions from that one on
//	logs/<id>/<partition>/wal/        the entries
//	logs/<id>/<partition>/checkpoint  saves Open from reading all entries
//	logs/<id>/<partition>/runs/       the entries that compaction has kept: see package compact
//	logs/<id>/<partition>.<generation>/  the same for a replica that a move or a repair has brought to a member
//	logs/<id>/<partition>.damaged     that replica has met damage, and must not run again; also with a generation
//	.gave-up                          in meta/ or a wal/ of a single server: an operator has accepted a loss there
//	ballast                           space that a member, or a server with transactions, frees when its disk is full
//	damaged                           a member has met damage in its meta log or its journal, and must not start again
//	checked-key-ids                   saves Open from checking the same keys against all logs again
//	restoring                         a restore has not ended, so Open refuses the directory
//	*.diverged                        records that the leader lacks, as lines of JSON
//	*.undecided                       the same for the records of open transactions
//	logs/<id>/*.kept                  a damaged replica that may have such records
//
// Names of logs are only in the meta log, and an id is never used again. Each write-ahead log has
// its owner (server, log and partition) in [wal.Log.Meta]. So Open notices a misplaced directory.
// Until the first append on a single server, the name of an empty file there has the owner instead.
//
// [Options.Codec] encrypts all of these except server.json, checked-key-ids, the checkpoints, the manifests of the runs,
// the lists of fileless partitions, their votes and the marks of damage. Those have ids, offsets and times, and no record.
//
// # What a crash can leave
//
//   - The journal may have bytes that the segments lack. Open writes them there first.
//   - An append is one record of the write-ahead log. It is there whole or not at all.
//   - Readers see only durable entries. So a crash never changes an offset that anyone has read.
//   - A checkpoint covers only durable entries, and is replaced in one step. If it is missing or
//     damaged, Open reads the entries instead. It then forgets producers with no entry left.
//   - A trim is an entry. The files go later, after a checkpoint.
//   - Compaction drops entries from the write-ahead log only after a checkpoint, and once the runs
//     have their records. Before the first compaction, the engine notes in the meta of that log
//     that there are runs.
//   - CreateLog makes the files, and then writes its command. The next CreateLog uses leftover files.
//   - Of more than 16 new partitions, a single server only writes a list. A first append makes the files, takes its
//     partition off the list, and only then writes the entry. So lost files never look like an empty partition.
//   - DeleteLog writes its command, and then removes the files. Open removes leftover ones.
//   - A change of a consumer group is one command. The command of DeleteLog drops the log's offsets.
//   - One command decides a transaction, and commits its offsets. After a crash, the server appends the markers that are missing.
//
// If a single server cannot open a partition, every call of it returns the cause. The other partitions work.
// Its Open waits for the first 256 partitions. The others open in the background, or when a call needs them.
//
// # In a cluster
//
// With [Options.Cluster], the meta log and each partition are raft groups. Every member has the meta log, and each
// partition that is not placed: see [Placement]. The files and the entries stay as they are, so a single server becomes a member in
// place. These things differ:
//
//   - An entry is committed once a majority of the voters has synced it. A member shows it to
//     readers once it has synced it too.
//   - Only the leader of a partition appends and trims. Only the leader of the meta log changes
//     consumer groups and transactions.
//   - Any member changes logs and members. Its command names the version of the catalog that it has
//     seen, and does nothing if another came first. The files follow the command.
//   - Of more than 16 new partitions, a member stores only the votes, until a first record: see raft.Fileless.
//   - A member whose disk fails stops as a whole: see [Engine.Down]. Damage stops only one replica. The
//     others rely on its entries, so the member copies the partition again, under another raft id.
//   - A member that lacks space or descriptors keeps running, and tries again.
//   - The roster ties each raft id to the id in server.json. So a server that has lost its disk
//     cannot act under its old raft id.
package engine
