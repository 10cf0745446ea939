// Package raft runs the raft groups of one server, with go.etcd.io/raft. It knows entries and
// members, but no logs, offsets, files or sockets. Package engine is its only user.
//
// One [Loop] steps all groups, and never waits for a write. Each [Group] passes its entries to an
// etcdraft.Storage, and holds the answers back until the entries are durable. So the leader and its
// followers sync at the same time, and a commit takes one sync. A group applies its committed
// entries to a [Machine], which is raft's state machine.
//
// # The raft log is the commit log
//
// A record of the write-ahead log is an entry of package entry, and its LSN is the raft index. The
// leader gives a proposal its offsets, and no replica changes it. Raft's own entries, the no-op of
// a new leader and a change of members, get the offset and the times of the entry before them.
//
// # Seats
//
// The seats are the voters and learners of one group: raft calls them the configuration. The roster
// lists the members that the operator wants, and a [Target] may choose some of them. The leader changes
// the seats until they match. It ignores a roster or a target that is older than the one of the last change.
//
// A snapshot may be far older than the seats, since it marks the start of the log. So a snapshot is
// sent with the present seats, and with the index of their last change. The receiver skips the
// changes up to that index.
//
// # Members that forget
//
// A member that comes back on an older copy of its files has forgotten entries and votes. A new
// leader may then lack committed entries. So a group compares the leader's entries and snapshots
// with its own log. It stops rather than drop an entry that it knows to be committed. Its [Guard]
// saves any other entries before raft drops them.
//
// A [History] lets members compare logs at rest. Each snapshot has the history up to its index.
//
// # Where things are
//
//	loop.go     the Loop: ticks, messages, and the stop after a failure
//	group.go    a Group: its messages, proposals and applied entries
//	writes.go   writes to the storage, and the answers that wait for them; writers.go has their goroutines
//	full.go     a disk without space
//	gather.go   how a leader lets more proposals share a sync
//	storage.go  the stored form of entries, and what raft reads
//	snapshot.go snapshots that come from the leader
//	guard.go    the checks against members that forget; history.go has the History
//	reads.go    barriers for linearizable reads
//	lead.go     campaigns, transfers, and the watchdog for slow disks
//	sleep.go    how one ping stands for the heartbeats of all groups, and idle groups get no ticks
//	seats.go    the ids of replicas, and how a group applies a change of its seats
//	target.go   how a leader chooses the next change of the seats
//	prefer.go   how the leadership returns to the preferred member
//	links.go    how the groups take turns at a crowded link; probe.go sends each probe once
//	pace.go     the limit on the bytes that joining replicas take
package raft
