package compact

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// ErrStaged is the error of Compact and Stage between [Log.Stage] and [Log.Settle].
var ErrStaged = errors.New("compact: a copy of other runs is staged")

// Chunk is a part of the runs, on its way to another replica of the log.
type Chunk struct {
	Records []Record // they own their Data
	Next    uint64   // the position at which the next chunk begins
	Start   uint64   // the source has trimmed the positions below it
}

// Chunk returns the records of the runs from position from on and below end. It stops once they
// have size bytes. The errors are those of [Log.Records], and wal.ErrNotFound if the runs end
// before end.
//
// The log may be compacted between two calls. That only drops items, and a key occurs at most once
// below end. So if a tombstone below end has deleted an item, the copy never has that item alone.
// The copy may lack an item if a newer one at end or later has replaced it.
func (l *Log) Chunk(from, end uint64, size int) (Chunk, error) {
	if m := l.Manifest(); max(m.Start, m.End) < end {
		return Chunk{}, fmt.Errorf("compact: %w: the runs end at position %d, want %d", wal.ErrNotFound, m.End, end)
	}
	c := Chunk{Next: end}
	for r, err := range l.Clean(from) {
		if err != nil {
			return Chunk{}, err
		} else if r.First >= end {
			break
		}
		r.Data, r.Next = bytes.Clone(r.Data), min(r.Next, end)
		c.Records = append(c.Records, r)
		if size -= len(r.Data); size <= 0 {
			c.Next = r.Next
			break
		}
	}
	c.Start = min(l.Manifest().Start, end)
	return c, nil
}

// Fetch returns the [Log.Chunk] of another replica for a position.
type Fetch func(ctx context.Context, from uint64) (Chunk, error)

// Stage copies the runs of another replica, for a log that is too far behind to go on. It takes the
// positions from pass.Start up to end. pass.Before is the LSN that follows these positions. Of the
// other fields, Stage uses RunSize, Share and Room.
//
// Once Stage has returned nil, the copy is durable, and unused. Reset the tail to LSN pass.Before,
// and then call [Log.Settle]. The reset is the commit point: in that moment the copy replaces all
// runs, for readers and for [Open]. Its tombstones count as new.
//
// Stage waits for a running Compact. After an error the log is as it was. The errors are those of
// fetch and of Compact.
func (l *Log) Stage(ctx context.Context, pass Pass, end uint64, fetch Fetch) (err error) {
	ctx, done, err := l.beginPass(ctx)
	if err != nil {
		return err
	}
	defer done()
	pass.RunSize = cmp.Or(pass.RunSize, DefaultRunSize)
	r := &round{Log: l, Pass: pass, keys: newKeyTable(), end: end, pacer: pacer{ctx, pass.Share, time.Now()}}
	staged := &layout{Manifest: Manifest{Version: version, Owner: l.Manifest().Owner, Tail: pass.Before, Seen: pass.Before - 1}}
	if err = r.receive(staged, fetch); err == nil {
		err = l.saveStaged(staged)
	}
	if err != nil {
		if r.out != nil {
			r.out.discard()
		}
		closeRuns(staged.open)
		l.sweep() // after an error, the next sweep removes them
	}
	return err
}

// receive writes the runs of staged.
func (r *round) receive(staged *layout, fetch Fetch) error {
	for from := r.Start; from < r.end; {
		r.begin(from)
		if err := r.rest(); err != nil {
			return err
		}
		c, err := fetch(r.ctx, from)
		if err != nil {
			return err
		}
		if c.Next <= from || c.Next > r.end || c.Start > r.end {
			return fmt.Errorf("compact: a chunk from position %d ends at %d and starts at %d, want at most %d", from, c.Next, c.Start, r.end)
		}
		r.Start = max(r.Start, c.Start)
		for _, record := range c.Records {
			if record.First >= record.End || record.End > c.Next {
				return fmt.Errorf("compact: a chunk that ends at position %d has a record from %d to %d", c.Next, record.First, record.End)
			}
			r.out.First, record.cleaned = firstOf(r.out, staged, record), 0
			if err := r.copy(record); err != nil {
				return err
			}
		}
		if from = c.Next; r.out.full() || from == r.end {
			added, err := r.out.close(from)
			if err != nil {
				return err
			}
			next, trimmed := staged.with(added, func(m *Manifest) { m.Start = r.Start })
			closeRuns(trimmed)
			*staged, r.out = *next, nil
			r.RunSize = max(r.RunSize, 2*staged.Bytes()/maxRuns)
		}
	}
	staged.Start = r.Start
	return nil
}

// firstOf returns the first position of out, which gets record. Only the first record of a copy may
// begin before the wanted position.
func firstOf(out *output, staged *layout, record Record) uint64 {
	if staged.End == 0 && out.last.End == 0 {
		return min(out.First, record.First)
	}
	return out.First
}

func (l *Log) saveStaged(staged *layout) error {
	l.commits.Lock()
	defer l.commits.Unlock()
	next := *l.current.Load()
	next.Staged, next.staged = &staged.Manifest, staged
	if err := l.store.save(next.Manifest); err != nil {
		for _, r := range staged.Runs {
			l.commits.doubtful = append(l.commits.doubtful, r.Name)
		}
		return err
	}
	l.current.Store(&next)
	return nil
}

// Settle ends a [Log.Stage]. If the tail has been reset, it removes the old runs. Otherwise it
// removes the copy. No reset may be running. Without a staged copy, Settle does nothing. [Open]
// settles too.
func (l *Log) Settle() error {
	if l.current.Load().staged == nil {
		return nil
	}
	return l.commit(nil, func(m *Manifest) { m.Staged = nil }, func() {})
}

// For returns the manifest that counts for a tail that starts at LSN first. That is m.Staged if the
// tail has been reset for it, and otherwise m.
func (m Manifest) For(first wal.LSN) Manifest {
	if m.isReplaced(first) {
		return *m.Staged
	}
	return m
}

// isReplaced reports whether the staged copy has replaced m. Only a reset moves the start of the
// tail beyond m.Tail.
func (m Manifest) isReplaced(first wal.LSN) bool {
	return m.Staged != nil && first > m.Tail && first == m.Staged.Tail
}

// now returns the layout that counts.
func (l *Log) now() *layout {
	at := l.current.Load()
	if at.staged != nil && at.isReplaced(l.tail.FirstLSN()) {
		return at.staged
	}
	return at
}
