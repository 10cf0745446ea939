// Package etcdraft stores a node of go.etcd.io/raft/v3 on disk: its entries, term, vote, members
// and snapshot. One [Storage] does the work of raft.MemoryStorage and of etcd's packages wal and
// snap. It keeps no entries in memory, and [Open] does not replay them. The package imports nothing
// of etcd's server.
//
// # Start
//
// Open the storage, and load the state of the application from [Storage.Snapshot]. In raft.Config,
// set Storage, and set Applied to the index of that snapshot. To create a group, first save
// [NewGroup] on each founding node, or use raft.StartNode. Create a snapshot whenever you have
// added a member: the new node cannot start from an older one.
//
// If you restart a node without reopening its storage, call [Storage.Sync] first. Raft panics if a
// save of the old node ends while the new one starts.
//
// # The plain loop
//
// For each raft.Ready, call [Storage.Save] with its HardState, Entries and Snapshot. Then send the
// messages, apply the committed entries, and call Advance. The example of Storage does that.
//
// Proposals pile up during a sync, and then share one message. A leader may also send its messages
// before it saves. With one writer, that is the fastest loop.
//
// # The pipelined loop
//
// With AsyncStorageWrites in raft.Config, raft goes on while the disk syncs, and the leader syncs
// at the same time as its followers. Pass the Messages of each Ready to [Appender.Submit], and send
// or apply the ones that it returns. [Appender.Responses] returns the others once they may be sent.
// The program in examples/kv is a whole server of this kind.
//
// Let proposals wait while [Appender.Done] is not nil, and then pass them to Step as one MsgProp.
// Otherwise raft sends many more messages for each commit. On a disk with slow syncs, it can be a
// little faster to join proposals without waiting for Done.
//
// # Elections
//
// With AsyncStorageWrites, raft asks for votes before its new term and its entries are durable. If
// such a request leaves the node, a power loss can make the replicas differ without any error. The
// node could win one term twice, or win with votes for a log that it has lost.
//
// Submit holds the requests back, and that is all it takes. A program that calls [Appender.Append]
// sends them itself, so Append waits for the disk instead. That is safe under two conditions:
//
//   - Set PreVote in raft.Config. Without it, a request may name entries that are not durable.
//   - Call Append before you send the messages of the next Ready. If Append has a goroutine of its
//     own, it protects the node only if the call begins before the votes arrive.
//
// A program that calls [Storage.SaveAsync] itself must hold each MsgVote back until the save of the
// same Ready is done. The plain loop must send it after Save.
//
// Do not call Tick while the node is a candidate and [Appender.Done] is not nil. Otherwise a node
// with a slow disk may give up each election before it has asked for a vote.
//
// # Snapshots
//
// From time to time, pass the state of the application to [Storage.CreateSnapshot]. Then drop old
// entries with [Storage.Compact]. Raft needs this order of indexes, and the storage keeps it
// through any crash:
//
//	compacted <= snapshot <= commit <= last
//
// Raft may read an entry until you report it as applied. So compact an entry only after Advance, or
// after the Step of the MsgStorageApplyResp for it. Otherwise raft may panic.
//
// Report each MsgSnap that you send with ReportSnapshot, also if it is lost. Until then the leader
// may send that follower nothing more.
//
// # The commit index
//
// Raft may forget its commit index in a crash, so a new commit index alone normally costs no write.
// It becomes durable with the next write, with [Storage.Sync], or with Close. If the application
// stores its applied index in files of its own, it must call Sync before it writes them. Otherwise
// Applied may be above the commit index after a crash, and raft panics.
//
// There is one exception: while a change of members is uncommitted, the storage writes each new
// commit index. That includes the index that commits the change. The pipelined loop may apply the
// change before that write is done, so call Sync there before ApplyConfChange.
//
// In a group of one voter, raft answers ReadIndex at once, even with a commit index that a crash
// has set back. So serve a read only after you have applied an entry of the current term. The id of
// a read must be unique among all nodes and restarts, since an answer may come late.
//
// # Members
//
// Call ApplyConfChange before the next Step: a snapshot of the leader replaces the members at once,
// and an older change must not follow it. Set StepDownOnRemoval in raft.Config, or a removed leader
// goes on leading and drops all proposals.
//
// Keep a removed node running until the others have applied its removal. Only a leader announces a
// commit, and a node that has missed it may wait for the vote of the removed one.
//
// # Errors
//
// A call that breaks a rule of raft returns [ErrInvalid] and changes nothing.
//
// Refuse a proposal that is too large before raft gets it: see Options.Log.MaxRecordSize, and give
// all nodes the same limit. In the pipelined loop, such an entry stops the leader and its followers.
// Step only messages from the network that are for this node and from another member.
//
// If a save fails on the disk, all later saves return the same error, even if the disk was only
// full. So the node acknowledges nothing that follows a lost update. Reads go on. Stop the node,
// close the storage, remove the cause, and start again. The failed update may or may not be stored.
// To wait for space instead, set [Options.Retry].
//
// Raft panics if it cannot read an entry, or if the snapshot is damaged. It also panics if it reads
// a closed storage, so stop the node first.
//
// A node that starts on an older copy of its directory, or on an empty one, has forgotten entries and votes that other
// nodes rely on. Remove it from the group, and add it under a new id. Open refuses a backup, a restore and an import
// with [wal.ErrRestored]. It cannot tell a copy by cp from a move. Options.Log.MustExist makes a missing directory an error.
//
// # Many groups
//
// [OpenGroups] keeps the storages of any number of groups in one directory, where they share each
// sync. Each is a [Storage], and all of the above holds for it. A loop that serves many groups
// passes the updates of one step to [Groups.Save] or [Groups.SaveAsync]. The example of Groups does
// that. An [Appender] for each group works too. Replacing the entries of a group takes one sync.
//
// Call CreateSnapshot and Compact on other goroutines than that loop. They then wait up to 2 ms for its next
// batch, and share that sync. If the batch finds the disk full, they still succeed.
//
// # A log of your own
//
// With [Options.Format], the records of the log have the application's format, and its readers can
// use [Storage.Log]. [Options.Adopt] turns an existing log into a storage, without a copy.
// After a disaster, [Storage.Rewind] drops entries even if they are committed.
//
// # Memory and space
//
// An idle storage from Open takes at most 4 file descriptors, 1 goroutine and 32 KiB of heap, without
// raft's own memory. A busy one takes a second goroutine. A long log takes more descriptors, memory
// for its index, and spare files, as any log of package [wal] does.
//
// An idle storage of Groups takes no descriptor and no goroutine. It takes at most 3 KiB of heap, plus
// the memory that package streams needs to find its entries.
//
// A snapshot must fit in memory, as raft's interface demands. With a codec, it is there twice for a
// moment.
//
// Each new term or vote is a write to the log. A storage without entries drops the old ones. Otherwise
// they stay until Compact drops the entries before them. Set PreVote, so that a node without contact to
// its group writes nothing.
//
// # Files
//
// The directory is a log of package [wal], which the command walctl can inspect. Each record is a
// raftpb.Entry, by default as a protocol buffer, and its LSN is the index. The log's meta has the
// rest of the state, and names the snapshot. The snapshot is the file snapshot-INDEX in the same
// directory. Tools read these with [DecodeMeta] and [ReadSnapshot].
//
// The directory of [Groups] is a set of package streams, with a stream for each group. The meta of
// a group has a random NUMBER, and its snapshot is the file snapshot-INDEX-NUMBER. A snapshot
// without data normally has no file: the meta keeps it.
package etcdraft
