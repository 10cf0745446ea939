// Package moves decides which members have each partition, and takes a partition from one set of members
// to another. It does no I/O: an [Editor] turns each decision into a command of the meta log.
//
// # The states of a partition
//
// The catalog's whole record of a move is the pb.Placement of its partition. So a move outlasts any member.
//
//	          queue             begin             finish
//	settled ────────> waiting ────────> running ────────> settled
//
// Settled: Replicas vote, and the first one should lead. If Replicas is empty, all members have the partition.
//
// Waiting: Next has the members that should get the partition. Nothing is copied yet. Assign, Rebalance, Vacate,
// Refill and PlaceLog all queue moves. [Editor.Advance] begins one once few enough others run, and a [Census]
// shows that its new members answer and have room.
//
// Running: Moving is set. Replicas is the target, and Leaving has the other replicas that still run. Origin is the
// way back. Advance finishes the move once the leader of the partition reports that it has arrived at the target.
//
// # An example
//
// A partition moves from member C to member D. Next has ids of members, and the other lists have ids of replicas.
// Such an id consists of the member and a generation: D.8 is the replica that version 8 of the catalog has put on D.
//
//	version  state    Replicas     Next   Leaving  Origin       Epoch
//	6        settled  A.0 B.0 C.0                               0
//	7        waiting  A.0 B.0 C.0  A B D                        0
//	8        running  A.0 B.0 D.8         C.0      A.0 B.0 C.0  8
//	9        settled  A.0 B.0 D.8                               8
//
// Every member applies these commands, and acts on them. The partition takes appends all the time.
//
//  1. At version 8, D finds itself in [logs.Slot.ReplicaOn], and creates an empty replica.
//  2. The leader of the partition gets the new [logs.Slot.Target]. Package raft adds D.8 as a learner, which copies the records.
//  3. Once D.8 has caught up, and a majority of the target can commit, one joint change makes D.8 a voter, and C.0 a
//     learner. The leader then removes C.0.
//  4. The leader's member sees raft.Group.Arrived for epoch 8, calls Advance, and commits version 9.
//  5. Only now [logs.Slot.IsObsolete] is true of C.0, and C deletes its files.
//
// # Other transitions
//
//   - Another order of the same members needs no move. It only changes the preferred leader.
//   - A running move may get a Next too. Advance then redirects it, and does not wait for it to arrive.
//   - [Editor.Cancel] drops Next. It turns a running move into one that runs to Origin.
//   - A partition that leaves "all members" keeps some replicas and copies none. That move has no Origin to go back to.
//   - [Editor.Renew] begins a repair: a move to a new replica on the same member. It skips the state waiting, since
//     package repair limits the repairs itself. The damaged replica must not run again, so it is not in Leaving. If all
//     members have the partition, Renewed has the new id.
//
// # What holds, and why
//
//   - A new replica gets an id that was never used, even on a member that had the partition before. Raft relies on
//     the votes and the entries of an id, and the new replica has none of them.
//   - Each change of the set of Replicas raises Epoch, and a move finishes only for its present epoch. So a late report
//     about an earlier target finishes nothing.
//   - A replica that a move drops stays in Leaving until the move finishes, also across a redirection. The group may
//     need its vote until then, and a cancel needs its records.
//   - A command takes effect only on the version of the catalog that its editor has seen. So any member may call
//     Advance, and no two of them book the same room.
//
// Each command makes each member look at all partitions. So moves get slow before a cluster reaches its limit of partitions.
package moves
