// Package transact runs the transactions of Kafka's producers. Their state and its rules are in package
// catalog/transactors, and their entries in package partition.
//
// The leader of the meta log is the coordinator. A transaction takes four durable steps:
//
//  1. The coordinator adds a partition to it. With KIP-890, the leader of the partition asks for that.
//  2. That leader appends the batches, if its own catalog shows step 1.
//  3. The coordinator decides. This is the commit point, also for the offsets of groups.
//  4. It has the leader of each partition append a marker, and repeats that until all are committed.
//
// The next transaction of the same id begins after step 4. Readers wait at the first batch until the marker is there.
//
// # Why no transaction hangs
//
// A transaction would hang if a batch followed its marker. Two rules prevent that:
//
//   - A leader appends a marker only once its catalog has the decision. From then on, that catalog admits no batch.
//   - Each marker has the number of its decision. A later leader admits nothing until its catalog has reached that number.
//
// A late marker cannot end the next transaction either, since it names its own. No clock takes part in this. A timeout
// only makes the coordinator decide.
//
// A forced promotion or a repair of damage can lose a marker or a command. A partition then has an open transaction that the catalog
// does not list, and its leader ends that by itself: see orphans.go.
package transact
