package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// withRuns is a suffix of the owner in the meta of a write-ahead log. It says that compaction may
// have truncated that log. Without it, lost runs would look like a trim.
const withRuns = " with runs"

func (p place) runsDir() string { return filepath.Join(p.dir, "runs") }

// entries is the [compact.Format] of a partition. A position is an offset.
type entries struct{}

func (entries) Span(r wal.Record) (first, end uint64, err error) {
	e, err := entry.Decode(r.Data)
	if err != nil {
		return 0, 0, fmt.Errorf("LSN %d: %w", r.LSN, err)
	}
	return e.Base, e.Next(), nil
}

func (entries) Items(r compact.Record) iter.Seq2[compact.Item, error] {
	return func(yield func(compact.Item, error) bool) {
		e, err := decodeKept(r)
		if err != nil {
			yield(compact.Item{}, err)
			return
		}
		for k, err := range entry.Keys(e) {
			if err != nil {
				err = fmt.Errorf("the entry at offset %d: %w", e.Base, err)
			}
			if !yield(compact.Item{Position: k.Offset, Key: k.Key, Tombstone: k.Tombstone}, err) {
				return
			}
		}
	}
}

func (entries) Keep(r compact.Record, keep func(offset uint64) bool) ([]byte, error) {
	e, err := decodeKept(r)
	if err == nil {
		e, err = entry.Keep(e, keep)
	}
	if err != nil {
		return nil, err
	}
	return e.Append(make([]byte, 0, e.Size())), nil
}

// decodeKept decodes the entry in r.
func decodeKept(r compact.Record) (entry.Entry, error) {
	e, err := entry.Decode(r.Data)
	if err == nil && (e.Base != r.First || e.Next() != r.End) {
		err = fmt.Errorf("%w: it has %d offsets from %d on, want %d", entry.ErrMalformed, e.Count, e.Base, r.End-r.First)
	}
	if err != nil {
		return e, fmt.Errorf("the entry at offset %d: %w", r.First, err)
	}
	return e, nil
}

// stretched returns the entry in r. The entry also covers the offsets of the dropped entries after
// it.
func stretched(r compact.Record) (entry.Entry, error) {
	e, err := decodeKept(r)
	if r.Next > r.End {
		e.Count, e.Compacted = uint32(min(r.Next-r.First, entry.MaxCount)), true
	}
	return e, err
}

// manifest says which offsets are in runs. It is zero if the partition was never compacted.
func (p *ledger) manifest() compact.Manifest {
	if runs := p.runs.Load(); runs != nil {
		return runs.Manifest()
	}
	return compact.Manifest{}
}

// openRuns checks the owner of the write-ahead log, and opens the runs if it has any.
func (p *ledger) openRuns(owner string) error {
	if owner != p.owner+withRuns {
		if err := checkOwner(owner, p.walDir(), p.owner); err != nil {
			return err
		}
		return p.checkNoRuns(p.engine.store.manifest(p.runsDir()))
	}
	runs, err := p.engine.store.openRuns(p.runsDir(), p.log, compact.Options{Owner: p.owner, Truncate: p.writer.truncateFront})
	if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w; run tidemark verify", err)
	}
	p.runs.Store(runs)
	return translate(p.name, err)
}

// checkNoRuns checks the manifest beside a write-ahead log that is not marked withRuns. A crash in
// beginRuns leaves an empty manifest.
func (p place) checkNoRuns(m compact.Manifest, err error) error {
	if err == nil && m.End > 0 {
		return reason.New(reason.Corrupt, "%s: %s is an older copy than %s; restore both from one copy", p.name, p.walDir(), p.runsDir())
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return translate(p.name, err)
}

// beginRuns prepares a partition for its first compaction. The caller holds upkeep.
func (p *ledger) beginRuns() error {
	if p.runs.Load() != nil {
		return nil
	}
	// Trims have not kept the manifest of an earlier attempt up to date.
	if err := p.engine.store.remove(p.runsDir()); err != nil {
		return err
	}
	runs, err := p.engine.store.openRuns(p.runsDir(), p.log, compact.Options{Owner: p.owner, Adopt: true, Truncate: p.writer.truncateFront})
	if err != nil {
		return err
	}
	if err := p.writer.setOwner(p.owner + withRuns); err != nil { // the commit point
		runs.Close()
		return err
	}
	p.runs.Store(runs)
	return nil
}

func (p *ledger) closeRuns() {
	if runs := p.runs.Load(); runs != nil {
		runs.Close()
	}
}

// scanRuns is scan for the offsets below end, which are in runs. It reports whether the caller has
// taken them all, and wants more.
func (c *cursor) scanRuns(end uint64, yield func(entry.Entry, error) bool) (more bool, err error) {
	p := c.partition
	gap := entry.Header{Kind: entry.KindRecords, Compacted: true, Term: localTerm}

	// skipTo declares the offsets up to next as a gap, unless a trim has dropped them.
	skipTo := func(next uint64) (more bool, err error) {
		if start := p.manifest().Start; c.offset < start {
			bounds, _, _ := p.view()
			bounds.Start = max(bounds.Start, start)
			return false, outOfRange(p.name, c.offset, bounds)
		}
		for more = true; more && c.offset < next; {
			gap.Base, gap.Count = c.offset, uint32(min(next-c.offset, entry.MaxCount))
			more = yield(entry.Entry{Header: gap}, nil) && c.offset >= gap.Next()
		}
		return more, nil
	}
	for r, err := range p.runs.Load().Clean(c.offset) {
		var e entry.Entry
		if p.reads.Add(1); err == nil {
			e, err = stretched(r)
		}
		if err != nil {
			return false, p.explain(err)
		}
		gap.Time, gap.MaxTime = e.Time, e.MaxTime
		if more, err := skipTo(e.Base); !more {
			return false, err
		}
		if !yield(e, nil) || c.offset < e.Next() {
			return false, nil
		}
	}
	return skipTo(end)
}

// explain gives an error of the runs its reason.
func (p *ledger) explain(err error) error {
	if _, _, closed := p.view(); closed != nil && err != nil {
		return closed
	}
	p.writer.noteDamage(err)
	return translate(p.name, err)
}

// searchAll is search for the whole partition. If the first match is in a run, the hit has no LSN,
// and its base is the end of the entry before the match.
func (p *ledger) searchAll(match func(entry.Header) bool) (hit, error) {
	found, err := p.search(match)
	if m := p.manifest(); err != nil || len(m.Runs) == 0 || found.base > m.End {
		return found, err
	}
	base, err := p.runs.Load().Search(func(r compact.Record) (bool, error) {
		p.reads.Add(1)
		e, err := decodeKept(r)
		return match(e.Header), err
	})
	return hit{base: base}, p.explain(err)
}
