package streams

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// loader builds a table from the log. It takes each op from its recap. It reads the op itself only
// if that recap is damaged, unreadable or not written yet.
type loader struct {
	table
	journal *journal // at the end: the ops that no recap has
	root    streamop.Root
	last    LSN   // of the log
	recaps  []LSN // the positions of the recaps that the root leads to, damaged or not
	fragile bool  // a recap is damaged or unreadable, so some ops have one copy only
}

func (s *Set) load() (*loader, error) {
	// The writer of a read-only log goes on. So the front must not be newer than the root, and the
	// end must not be older.
	first, last := s.log.Bounds()
	meta := s.log.Meta()
	if meta != nil {
		last = s.log.LastLSN()
	}
	root, err := s.rootOf(meta, last)
	if err != nil {
		return nil, err
	}
	l := &loader{table: newTable(s, root), root: root, last: last}
	if first > root.Start {
		if !s.options.AcceptLoss {
			return nil, noCopy(s.corrupt(root.Start, fmt.Sprintf("the log begins at %d, after the start of the set", first)))
		}
		l.applied, l.lost = first-1, uint64(first-root.Start)
	}
	recaps, err := l.findRecaps()
	for i := 0; err == nil && i < len(recaps); i++ {
		if err = l.scan(recaps[i].LSN - 1); err == nil {
			err = l.replayRecap(&recaps[i])
		}
		recaps[i] = op{}
	}
	if err == nil {
		err = l.scan(min(root.Covered-1, last))
	}
	if err == nil {
		err = l.scan(last)
	}
	l.markVanished()
	return l, err
}

func (s *Set) rootOf(meta []byte, last LSN) (streamop.Root, error) {
	if meta == nil && last == 0 {
		return streamop.Root{Start: 1, Covered: 1, Next: 1}, nil
	}
	if !streamop.IsRoot(meta) {
		return streamop.Root{}, ErrForeign
	}
	root, err := streamop.DecodeRoot(meta)
	switch {
	case errors.Is(err, streamop.ErrMalformed):
		err = s.corrupt(0, "the meta: "+err.Error())
	case err == nil && max(root.Recap, root.Covered-1) > last:
		err = s.corrupt(last+1, fmt.Sprintf("the log ends before position %d, which its meta names", max(root.Recap, root.Covered-1)))
	}
	return root, err
}

// hidesOp reports whether err is about the bytes of an op, so that its other copy may help.
func hidesOp(err error) bool {
	return errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrUnreadable)
}

func noCopy(damage error) error {
	return fmt.Errorf("no copy of a change can be read, and it may be a truncation: run walctl verify, "+
		"restore a copy, or set Options.AcceptLoss: %w", damage)
}

// findRecaps returns the readable recaps of the ops after applied, oldest first.
func (l *loader) findRecaps() (list []op, err error) {
	for pos := l.root.Recap; pos > l.applied; {
		l.recaps = append(l.recaps, pos)
		var o op
		record, err := l.set.log.Read(pos, nil)
		if err != nil && !hidesOp(err) {
			return nil, err
		}
		if err != nil || o.Decode(record) != nil || !isRecap(&o, pos) {
			l.fragile = true
			slices.Reverse(list)
			older, err := l.searchRecaps(pos - 1)
			return append(older, list...), err
		}
		if list, pos = append(list, o), o.Arg; o.LSN <= l.applied+1 {
			break
		}
	}
	slices.Reverse(list)
	return list, nil
}

func isRecap(o *op, pos LSN) bool {
	return o.Kind == streamop.Recap && o.Arg < pos && 0 < o.LSN && o.LSN <= pos
}

// searchRecaps reads the log up to last, for the recaps that a damaged one has named.
func (l *loader) searchRecaps(last LSN) (list []op, err error) {
	err = l.set.readOps(l.applied+1, last, func(pos LSN, o *op, damage error) error {
		if damage == nil && isRecap(o, pos) {
			o.Body = slices.Clone(o.Body)
			list, l.recaps = append(list, *o), append(l.recaps, pos)
		}
		return nil
	})
	return list, err
}

// replayRecap applies the ops of a recap that come after applied.
func (l *loader) replayRecap(recap *op) (err error) {
	var o op
	ops := recap.Body
	for pos := recap.LSN; pos <= l.applied && len(ops) > 0; pos++ {
		if ops, err = o.DecodeBrief(ops); err != nil {
			return l.set.corrupt(pos, err.Error())
		}
	}
	_, err = l.replay(ops, l.root.Covered-1)
	return err
}

// scan applies the ops from applied+1 to last as they are in the log, and leaves them in the
// journal.
func (l *loader) scan(last LSN) error {
	l.journal = &journal{from: l.applied + 1}
	err := l.set.readOps(l.applied+1, last, func(pos LSN, o *op, damage error) error {
		switch {
		case damage == nil:
		case slices.Contains(l.recaps, pos) || slices.Contains(l.recaps, pos+1): // a recap, or its pad
			*o = op{Kind: streamop.Pad}
		case l.lenient:
			*o = op{Kind: streamop.Lost}
		default:
			return noCopy(damage)
		}
		l.journal.add(*o)
		return nil
	})
	if err != nil {
		return err
	}
	return l.journal.apply(&l.table, math.MaxUint64)
}

// readOps calls visit for each position from first to last, with its op or with the damage or the
// read error that hides it.
func (s *Set) readOps(first, last LSN, visit func(pos LSN, o *op, damage error) error) error {
	f := fetcher{set: s}
	var o op
	for pos := first; pos <= last; pos++ {
		err := f.fetch(place{Pos: pos}, &o)
		if err == nil || hidesOp(err) {
			err = visit(pos, &o, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
