// Package commit is group commit: one goroutine writes and syncs the appends of many.
//
// A caller that waits does the writing itself. Each append gets a position, and enters the queue. If
// nobody leads, its committer takes the lead. It writes all appends in the queue, syncs once, wakes
// the callers whose outcome is now known, and passes the lead to the oldest caller that still
// waits. If more committers are expected soon, the lead stays free for a moment: see gather.go.
//
//	committer A                        committer B
//	queues 7, takes the lead
//	takes the queue: [7]               queues 8, finds A leading
//	writes and syncs 7                 waits
//	settles: 7 is durable;             wakes with the lead
//	passes the lead to B; returns      takes the queue: [8]
//
// A committer locks the Line once, to queue its append and to start waiting. It is woken with the
// outcome and needs no lock to return. So committers that are woken together do not queue up for
// the lock. The comment of [Line] has the states of an append, and the invariants.
//
// # Words
//
//	append     one record or one batch. TruncateBack and Reset are appends too. In package tail it is an op
//	position   the number of an append, seq in the code. Unlike an LSN, it is never given twice
//	draft      the frame of a record before the leader has given it a place in a segment
//	queue      the appends that no leader has taken
//	lead       the right to write the log. There is one. The goroutine that has it is the leader
//	turn       one use of the lead: it begins, writes and syncs, and settles
//	committer  a caller that waits until its append is durable
//	waiter     a parked caller that can be woken with the lead, or leave
//	rider      a parked committer that is woken only with all others of its sync, and never with the lead
//	crowd      many committers that wait for the same sync
//	dismiss    wake all riders before their outcome is known
//	watch      dismisses the riders when a context ends, so that a caller with that context can ride
//	flusher    the goroutine that leads if no caller does
//	loss       appends that were queued and could not be written. The log goes on
//	failure    a write or a sync that has failed. The log has ended
//	stall      the time after a loss, in which an append must find space before it is queued
//	relaxed    SyncInterval or SyncNone: Append returns after the write, and the lead is free during a sync
//
// # Files
//
// An append passes through these, in this order:
//
//	entry.go    what the caller appends
//	order.go    gives it a position and LSNs; short.go does so for one record in a crowd; queue.go has the memory
//	admit.go    whether it may enter the queue; backlog.go and stall.go say why not; cancel.go ends such a wait
//	turn.go     who leads and who waits; gather.go says when the lead stays free; flusher.go leads for absent callers
//	waiters.go  the waiters; riders.go and gate.go have the riders, and watch.go their contexts
//	settle.go   ends a turn: notes what is durable, lost or failed, wakes the callers, and passes the lead on
//	relaxed.go  syncs after the turn, in a relaxed log
//	status.go   the outcome of an append; losses.go remembers the lost ones
//	wait.go     waits for an earlier AppendAsync; begun.go does so for a caller that waits at once
//
// The other calls:
//
//	sync.go     Sync, Flush and Close
//	back.go     TruncateBack and Reset
//	front.go    TruncateFront, TruncateSaved and Hold; retention.go has their rules
//	upkeep.go   Rotate, Reclaim and the others that change only files
//	find.go     reads a record that is not visible yet
package commit
