package inner

import "github.com/tidemark/tidemark/segment"

// This file answers the owner of a log that takes appends. The owner decides which records it needs, and when space is worth
// some syncs. The log decides about the files.

// Reclaim is wal.Log.Reclaim, but does not wait until the files are deleted. An append that needs their space does.
// The owner needs no record before first. If a hold keeps such records in the newest segment, Reclaim still ends that.
func (l *Log) Reclaim(first segment.LSN) error {
	defer l.Swept()
	return l.Line.Reclaim(first)
}

// Gain says what the log could give back if it began with a certain record.
type Gain struct {
	Segments bool  // TruncateFront would drop a segment, at once or when an archive has it
	Held     bool  // a hold would limit TruncateFront
	Kept     bool  // the log has its oldest segment only because an archive lacks it
	Released bool  // nothing needs the oldest segment: Reclaim or any TruncateFront would drop it
	Newest   int64 // if the owner needs no record: about how many bytes of the newest segment TruncateFront and Reclaim would free
}

// GainAt returns the gain of a log that begins with record first. It writes nothing, and waits for no append. It may read the
// heads of segments. One that it cannot read counts as needed if it may have record first.
func (l *Log) GainAt(first segment.LSN) (g Gain) {
	unheld := first
	if holds := l.Line.Holds(); len(holds) > 0 {
		unheld = min(first, holds[0].LSN)
	}
	g.Held = unheld < first
	list := *l.Chain.List()
	if len(list) == 0 {
		return g
	}
	at, _ := list.At(unheld) // after an error, at is still not above the segment of that record
	spent := len(l.Chain.Spent())
	g.Segments = at > spent
	g.Kept = l.KeepsOldest()
	g.Released = spent > 0 && !g.Kept
	if first <= l.Chain.Last.Load() {
		return g
	}
	newest := list[len(list)-1]
	if newest.MayBeginBefore(first) {
		g.Newest = newest.End.Load()
	}
	if l.Line.IsLarge(newest.Room()) {
		g.Newest = max(g.Newest, newest.Room())
	}
	return g
}
