// Package repair finds the damaged replicas of a member, and replaces them.
//
// A damaged record is never repaired in place. Raft counts on each replica to keep the entries and the votes that it
// has acknowledged. One that had lost some could help to elect a leader without a committed record. So the whole
// replica stops, and the member copies the partition again under a new raft id. A repair is a move within one member.
//
//  1. Found. A read of a client, of raft or of [Scrub] fails its checksum, or misses a file. Each passes the
//     error to replica.Replica.Isolate. Package hosted finds damage too, when it opens a replica.
//  2. Stopped. The replica leaves the raft loop, and sends clients to the leader. It gets an entry in
//     replica.Damages, and a mark on the disk for the next start. The member ends its sessions, so that sleeping
//     replicas notice the loss. That wakes the other partitions too, but they go on.
//  3. Confirmed. The [Repairer] waits until all members support repairs, and there is room for a second copy. A member
//     runs at most moves.MaxCopies repairs, apart from its moves. The Repairer then asks the partition's leader for a
//     barrier. The damaged replica is silent, so success proves that the others are a majority.
//  4. Renewed. The Repairer commits a placement with a new raft id in place of the damaged one.
//  5. Copied. The rest is as in package mover, from its step 3. The member creates an empty replica in a new
//     directory, and forgets the damage. The leader fills that replica, gives it the vote, and removes the old id.
//  6. Deleted. Once that move has ended, the member deletes the damaged files and their mark.
//
// Step 4 cannot be undone, so it needs the proof of step 3. Without a majority, the damaged files may have the
// last copy of some records. The replica then keeps its id and its files, and the status tells the operator what to do.
//
// A restart before step 4 finds the mark, and goes on at step 2. After step 4, the catalog has all the state.
//
// Damage in the meta log or the journal stops the whole member instead. Entries that are intact but differ from those
// of other members are the subject of package audit.
package repair
