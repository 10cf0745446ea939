// Package transactors is the durable state of the transactional ids, and the rules for its changes. It does no I/O.
// Package transact drives it.
//
// A transactor is one transactional id. It has one producer, and at most one unfinished transaction:
//
//	          Add               End, or an abort             all markers are committed
//	Empty ──────────> Ongoing ──────────────────> Prepare… ───────────────────────────> Complete…
//	  ▲                  ▲                                                                │   │
//	  │                  └─────────────────────────── Add ────────────────────────────────┘   │
//	  └────────────────────────────────────────────── Init ───────────────────────────────────┘
//
// The step to PrepareCommit or PrepareAbort is the decision, and the commit point. The same command stores the pending
// offsets of a commit. The last step needs no command of its own: the coordinator notes it in memory, and the next change of
// the transactor includes it. If it is lost, the next coordinator only repeats the markers.
//
// One counter numbers all transactions and all decisions. So a partition can tell whether a catalog knows of its
// markers, and a restore whether a transaction is older than its catalog.
//
// A [Draft] turns requests into commands, and the [Table] applies them. A proposal that has timed out may still be committed,
// after the next one was checked without it. So each command names the stamp of the one before it, and otherwise does
// nothing. This guarantees that a transaction gets one outcome.
package transactors
