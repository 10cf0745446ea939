// Package catalog is the state of the meta log, and the rules for its changes. It does no I/O.
//
// Each subject has a package below this one, and none of them imports this one:
//
//	logs         the logs, their settings, and the members that have each partition
//	consumers    the offsets and the members of consumer groups
//	producers    the names of producers, and their epochs
//	transactors  the transactional ids, and their transactions
//	rosters      the members of a cluster
//	moves        the rules by which a partition gets other members
//	takeovers    the effects of a forced promotion on terms, versions and voters
//
// [State] joins them: it passes each command to its subject, and makes one snapshot of all.
//
// # Two ways to change it
//
// A [Plan] checks a change, and returns its command. Any member may run one. In a cluster the command raises
// the version of the catalog, and all plans that are under way must run again. That suits rare changes.
//
// A [Queue] checks many changes, and commits them with one sync. Only the coordinator, which is the leader of
// the meta log, may do so. These commands leave the version alone. That suits frequent changes, such as offsets.
//
// # A new kind of durable state
//
//  1. Add its commands to pb.Command, and its state to pb.MetaState.
//  2. Give it a package with a Table, which checks and applies the commands, and has Save and Restore.
//     Follow package producers if plans change it, and package consumers if a queue does.
//  3. Connect the table in subjects.go. No other file applies commands or lists the parts of a snapshot.
//     If a queue commits the commands, also list them in raisesVersion.
//  4. Add its plans to plans.go, or stage its changes in queue.go.
//  5. Add its limit to [Usage].
//
// An older member stops at a command that it does not know. So a new command needs a higher rosters.Level in the
// roster, once all members have that level, and a new format of the directory.
package catalog
