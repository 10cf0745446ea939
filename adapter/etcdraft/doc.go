// Package etcdraft stores a node of go.etcd.io/raft/v3 on disk: its entries, term, vote, members
// and snapshot. One [Storage] does the work of raft.MemoryStorage and of etcd's packages wal and
// snap. It keeps no entries in memory, and [Open] does not replay them.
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
// # The pipelined loop
//
// With AsyncStorageWrites in raft.Config, raft goes on while the disk syncs, and the leader syncs
// at the same time as its followers. Pass each MsgStorageAppend to an [Appender], which returns the
// responses once they may be sent. The program in examples/kv is a whole server of this kind.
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
// has set back. So serve a read only after you have applied an entry of the current term.
//
// # Errors
//
// A call that breaks a rule of raft returns [ErrInvalid] and changes nothing.
//
// If a save fails on the disk, all later saves return the same error, even if the disk was only
// full. So the node acknowledges nothing that follows a lost update. Reads go on. Stop the node,
// close the storage, remove the cause, and start again. The failed update may or may not be stored.
//
// Raft panics if it cannot read an entry, or if the snapshot is damaged. It also panics if it reads
// a closed storage, so stop the node first.
//
// Never start a node on an older copy of its directory, or on an empty one in its place. It has
// forgotten entries and votes that other nodes rely on. Remove it from the group, and add it under
// a new id. Options.Log.MustExist makes a missing directory an error.
//
// # A log of your own
//
// With [Options.Format], the records of the log have the application's format, and its readers can
// use [Storage.Log]. [Options.Adopt] turns an existing log into a storage, without a copy.
//
// # Files
//
// The directory is a log of package [wal], which the command walctl can inspect. Each record is a
// raftpb.Entry, by default as a protocol buffer, and its LSN is the index. The log's meta has the
// rest of the state, and names the snapshot. The snapshot is the file snapshot-INDEX in the same
// directory. Tools read these with [DecodeMeta] and [ReadSnapshot].
package etcdraft
