// Package hashiraft stores the entries, the term and the vote of a hashicorp/raft node in one
// Tidemark log. It takes the place of raft-boltdb or raft-wal.
//
// [Open] returns a [Store]. Pass it to raft.NewRaft as the LogStore and as the StableStore. Shut
// raft down before you close the store. To move an existing node here, see [Import].
//
// For many raft groups in one process, [OpenStream] returns such a store in a stream of a
// streams.Set. The groups then share their syncs. There Options.Log means the options of the set.
//
// # What is durable
//
// StoreLogs, Set, SetUint64 and DeleteRange return once their change survives a power loss. If a
// crash interrupts one of them, the store has all of that change or nothing. Every GetLog verifies
// the checksum of its entry.
//
// Two changes are exceptions to these rules of durability. The deletion of a suffix becomes durable
// with the entries that replace it: see [Store.DeleteRange]. A StoreLogs of more than
// MaxRecordSize, by default 1 GiB, takes several steps: see [Store.StoreLogs].
//
// # Snapshots
//
// The indexes in a store have no gaps. So raft deletes all entries after it has installed the
// snapshot of another node. If the node dies between these two steps, it restarts with a new
// snapshot and old entries. The store finds the newer snapshot in the SnapshotStore, and the next
// StoreLogs replaces the old entries. So the follower needs no second snapshot. But a leader that
// got no answer to a snapshot sends it again, with any store.
//
// A follower may install a snapshot while it has conflicting entries after the index of that
// snapshot. Raft 1.7 deletes them but still counts them, and would ask for snapshots again and again.
// So until the next StoreLogs, GetLog returns stand-ins for the index of the snapshot and the next
// one. They have no data and the type 255. Raft compares their terms, and takes the leader's entries.
// If raft tries to apply a stand-in, it panics, and a restart cures that.
//
// One case needs a restart: the last conflicting entry has exactly the index of the snapshot. Raft
// then does not ask the store. It installs that snapshot until the leader has a newer one.
//
// # Costs
//
// StoreLogs and Set each take one sync. A store from Open takes the memory and disk space of a log. It
// always keeps its next segment ready, so that no vote or append waits for a new file. Open therefore
// makes two files, and is slower than that of raft-boltdb or raft-wal.
//
// Replacing entries begins a new file. If replacements follow each other at once, each waits for its
// file. Raft replaces a suffix at most once in a term. In a set, a replacement costs as much as an append.
//
// Each Set writes all keys again. A store without entries frees the old copies by itself. Otherwise
// they stay until raft deletes the entries before them.
//
// # Errors
//
// If an entry is absent, GetLog returns raft.ErrLogNotFound itself. Test all other errors with
// errors.Is:
//
//   - [wal.ErrNoSpace], [wal.ErrNotReady]: the change was not made, and the store goes on. A leader
//     steps down, and a follower gets the entries again. Raft panics if it cannot store a new
//     term. So entries leave room for terms and votes: see [Options].
//   - [wal.ErrUnknownOutcome], [wal.ErrFailed]: a write or a sync has failed. Restart the node.
//     Raft does not stop by itself after a failed StoreLogs, so set Options.Log.Hooks.Failed.
//   - [wal.ErrCorrupt]: durable data is damaged. Stop the node and run walctl repair. If that is not
//     enough, remove the node from the cluster, and add an empty one with a new ID.
//
// A node on an older copy of its store could vote twice in one term, or for a leader that lacks committed entries. So
// Open and OpenStream refuse a backup, a restore and an import with [wal.ErrRestored]. They cannot tell a copy by cp
// from a move.
package hashiraft
