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
// # Members and replicas
//
// A member is a server, and a replica is its node in one group. The configuration, a [pb.Seats], has the voters
// and learners of a group. The roster lists the members that the operator wants, and a [Target] may choose some of
// them. The leader changes the configuration until it matches.
//
// A snapshot may be far older than the configuration, since it marks the start of the log. So a snapshot is
// sent with the present configuration, and with the index of its last change. The receiver skips the
// changes up to that index.
//
// # Idle groups
//
// An idle group costs no messages and no ticks. One session between two members replaces the heartbeats of all their
// groups, and a replica that waits for nothing sleeps. A message, a request or the end of a session wakes it.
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
// A subject keeps its state and its rules in a small type at the top of its file. The methods of Group and
// Loop below it connect that type to raft. Begin with loop.go and step.go.
//
// Stepping:
//
//	loop.go        the Loop and its steps; outbox.go, policy.go and errors.go belong to it
//	group.go       a Group, from Open to Close; status.go has what callers ask about it
//	step.go        the way of a tick, a message and a Ready through a group
//	proposals.go   the queue of proposals; gather.go lets more of them share a sync
//	reads.go       barriers for linearizable reads
//
// Storage:
//
//	log.go         the log, with the entries in memory; format.go has their stored form
//	node.go        the storage and the logger that etcd's raft gets
//	storage.go     the state beside the entries, and truncation
//	store.go       the choice between files and none
//	fileless.go    how a group runs without files, and gets them; bare.go has its state
//	writes.go      writes, and the answers that wait for them; writers.go has their goroutines
//	stall.go       a write that waits for space
//	snapshot.go    snapshots from the leader to a follower
//
// Sleep:
//
//	sleep.go       when a group falls asleep, and what wakes it
//	lease.go       how a session replaces heartbeats
//	heartbeat.go   when raft's clock runs, and how lost messages are noticed while it does not
//
// Leadership:
//
//	leadership.go  who leads, as the machine sees it
//	leader.go      the state and the tick of a leader; follower.go has those of the others
//	election.go    who campaigns when
//	transfer.go    when a leader hands over, and to whom
//	prefer.go      how the leadership returns to the preferred member
//
// Configuration:
//
//	membership.go  the replicas that a group has and should have; conf.go has their ids and roles
//	planner.go     the choice of the next change; target.go proposes and applies it
//	hint.go        how members learn of a committed change without a leader
//
// The flow of entries:
//
//	links.go       how leaders take turns at a congested link
//	catchup.go     when a leader reads old entries; probe.go sends each probe once
//	throttle.go    the rate at which joining replicas take old entries
//	room.go        what followers and copies drop for lack of space
//
// Members that forget:
//
//	guard.go       which messages raft may see; compare.go compares them with the log
//	history.go     the History; account.go loads and reports that of a group
package raft
