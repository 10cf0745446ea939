// Package commit is group commit: one goroutine writes and syncs the appends of many.
//
// No goroutine is there only to write. Each append gets a position in the stream of appends. If
// nobody leads, the committer takes the lead. It writes all appends in the queue, syncs once, wakes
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
// The lead is a value, and there is one. It has the [tail.Tail], which writes the log. A goroutine
// gets it from the [Line], or is woken with it, and gives it back when it settles.
//
// A committer locks the Line once, to queue its append and to start waiting. It is woken with the
// outcome and needs no lock to return. So committers that are woken together do not queue up for
// the lock. Most of them are woken by one call (riders.go), and hash their records outside the
// lock (record.go).
package commit
