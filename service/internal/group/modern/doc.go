// Package modern has the rules of a group with Kafka's consumer protocol (KIP-848). Kafka calls such a group
// "modern", or of the type "consumer". The package does no I/O, and has no clock, goroutine or lock.
//
// The server assigns the partitions. It computes a target for each member, and leads each member there by the
// answers to its heartbeats. No step involves the whole group, so the partitions that stay are read all the time.
//
//	the group's epoch rises   a member subscribes, leaves or changes its logs, or the assignor or a log changes
//	Assigning                 the targets are older than that epoch
//	Reconciling               a member has not reached its target
//	Stable                    each member has its target, and the group's epoch
//
// A member first gives up the partitions that its target lacks. Once it reports that, it gets the new epoch,
// and those partitions of its target that no other member holds.
//
// # One owner
//
// A member holds a partition from the answer that assigns it, until it reports that it has given the partition
// up, or is removed. Only a partition that no member holds is assigned. The caller sends an answer only once
// [Group.IsSaved] is true for its revision, and saves are in order. So a later coordinator knows each holder.
//
// A removed member may still run. It learns of its removal from its next heartbeat, and its commits are refused.
//
// # What is saved
//
// A save has the group's epoch, and the members that have changed. After a failure it has all members. Two things
// would make each join cost the size of the group, and are left out:
//
//   - The targets. [Restore] takes what each member has, and the next heartbeat assigns from there.
//   - A member's new epoch, if its partitions stay. A restored member may show any epoch from its saved one
//     up to that of the group.
//
// # Classic members
//
// During a rolling upgrade of the consumers, a group has members of both protocols. The first modern member
// makes a classic group modern: see [FromClassic]. The classic members then get the server's assignment by
// JoinGroup and SyncGroup, and their epoch is their generation. Once the last modern member has left, the
// group becomes classic again: see [Group.ToClassic].
package modern
