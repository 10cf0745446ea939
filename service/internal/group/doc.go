// Package group coordinates consumer groups, with both of Kafka's protocols.
//
// In a modern group (KIP-848), the server assigns the partitions. Its rules are in package modern. These files run them:
//
//	modern.go     its alarms and saves
//	visit.go      the steps of a request
//	heartbeat.go  its modern members; mixed.go has its classic ones
//	convert.go    the changes between the two types
//
// In a classic group, the members divide the work themselves. The coordinator only keeps the list of members, and
// passes their messages on. Such a group goes through Kafka's four states:
//
//	Empty                no members; any client may commit offsets
//	PreparingRebalance   waits for the JoinGroup of every member, and then begins a generation
//	CompletingRebalance  waits for the leader's SyncGroup, which has the assignments, and saves them
//	Stable               the members work, send heartbeats and commit offsets
//
// When a member joins, leaves or changes its protocols, the group goes back to PreparingRebalance.
// A static member has an instance id, and a new process with that id takes its place without a
// rebalance.
//
// # Guarantees
//
// A generation is durable before any member gets its assignment. After a restart the members go on
// with their ids and their generation, and their sessions start again.
//
// A classic group saves a generation only when none of its commits is in flight, and CompletingRebalance
// accepts no commit. So the next owner of a partition sees every commit that the group has accepted
// from an earlier owner. In the same way, the new process of a static member waits for the commits
// of the old one.
//
// One mutex guards all groups, and is never held during a write or an assignment. So a heartbeat waits
// for the disk only if its answer has a change.
//
// # In a cluster
//
// The leader of the meta log coordinates all groups. When a server takes the lead, it loads the
// saved members, as after a restart. When it loses the lead, it forgets its groups and saves
// nothing more. Waiting requests then get NOT_COORDINATOR.
//
// # Differences from Kafka
//
// The first rebalance of a group waits 100 ms for more members, not 3 s. A session may be as short
// as 1 s. A static member that comes back with other topics causes a rebalance. A group without
// members and offsets exists only in memory, for 10 minutes after its last use.
package group
