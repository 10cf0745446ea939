// Package mover moves replicas between members. A [Planner] turns the calls of an operator into moves, and a
// [Scheduler] begins and ends them.
//
// No member keeps a move in memory. Its whole state is the pb.Placement of the partition in the catalog, and
// the voters and learners of its raft group. Each member only reacts to those two, so a move outlasts any crash.
// Package catalog/moves has the rules for a placement, also for a cancel. This comment says which member acts when.
//
// This is how a replica moves from member A to member B. The partition takes appends all the time.
//
//  1. Waiting. The member that got the call commits the wanted members as Placement.Next. A change of the
//     roster or of a replication factor does the same: see package decide.
//  2. Begun. The Scheduler of the coordinator, which leads the meta log, measures the partition and the disks.
//     If B has room and few other copies, it commits a new Placement.Epoch with Moving set. Replicas then
//     has a new raft id for B, and Leaving has that of A.
//  3. Copying. Each member makes a pass over its groups: see hosted/reconcile.go. B creates an empty replica, which
//     sends clients to the leader. The others give the placement to raft as their target. The leader adds B as a
//     learner, and sends it the entries. For compacted records, see replica/catchup.go.
//  4. Swapped. Once B has caught up, the leader makes B a voter and A a learner, in one joint change. If A
//     leads, it hands over. The leader then removes A from the group. Package raft does all of that.
//  5. Ended. The Scheduler on the partition's leader sees that the group has arrived at its target.
//     It commits a placement without Moving and Leaving.
//  6. Deleted. In its next pass, A closes its replica and deletes the files.
//
// A votes until B has caught up, and keeps its files until the catalog says that the group is whole without it.
// So the partition never has fewer whole copies than before.
package mover
