package compact

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// The defaults of a Pass.
const (
	DefaultKeepTombstones = 24 * time.Hour
	DefaultMaxKeys        = 1 << 21  // take up to about 110 MiB
	DefaultRunSize        = 64 << 20 // bytes
)

// maxRuns is about the number of runs in a large log. Their size grows with the log.
const maxRuns = 16

// Pass says what [Log.Compact] does. The zero value compacts all records, at full speed.
type Pass struct {
	// Before limits the pass to the records of the tail below that LSN. Later records stay, and do
	// not replace older ones. 0 means all records: Compact then syncs the tail and ends its active
	// segment, to free that space too. Compact ignores records that are not durable.
	Before wal.LSN

	// Start drops the positions below it, as a Trim does. Their records must be durable. Otherwise new
	// records could get these positions after a crash, and would be dropped too.
	Start uint64

	// KeepTombstones is how long a tombstone stays after it has first entered a run. 0 means 24 hours.
	KeepTombstones time.Duration

	// MaxKeys bounds the memory. If the dirty records have more keys, Compact takes several rounds, and
	// each rewrites all runs. A round may exceed the bound by the keys of one record.
	MaxKeys int

	// RunSize is the number of bytes that Compact reads before it commits a run and frees them.
	// Compact raises it to at least a sixteenth of the log. Without Step, the disk needs room for the
	// records that survive from about twice as many bytes.
	RunSize int64

	// Step is optional, and is for a disk with little room. It returns the most bytes that Compact may
	// read before it frees them, whatever RunSize says. Compact asks again as it goes on. Space comes back
	// by whole segments, so a step has at least one segment of the tail or of a run.
	Step func() (bytes int64)

	// Share is the share of the time in which Compact works, above 0 and up to 1. Compact rests in
	// between, and leaves the disk and the processor to appends. 0 means 1. In an idle process a rest
	// takes at least 1 ms, so Compact then gets a smaller share.
	Share float64

	// Room is optional. Compact calls it before it writes more bytes. An error from Room ends the
	// pass.
	Room func(bytes int64) error

	// Lost is optional. If it is set, Compact gives up damaged records instead of failing. It calls Lost
	// with their positions, [first, end), before it commits that. Their keys are unknown. So an item
	// stays if only a lost one has replaced it.
	Lost func(first, end uint64)

	// Void is optional. It reports whether a record of the tail counts for nothing. Compact drops such a record,
	// and its items replace none. Void may get a record twice, and an error from it ends the pass.
	Void func(Record) (bool, error)
}

// Expiry returns the earliest time at which a pass would drop a tombstone from the runs. ok is
// false if there is no such tombstone. keep is Pass.KeepTombstones.
func (m Manifest) Expiry(keep time.Duration) (at time.Time, ok bool) {
	for _, r := range m.Runs {
		if t := expiry(r.Tombstone, keep); r.Tombstone != 0 && (!ok || t.Before(at)) {
			at, ok = t, true
		}
	}
	return at, ok
}

// expiry rounds cleaned up, since it has lost its fraction of a millisecond.
func expiry(cleaned int64, keep time.Duration) time.Time {
	return time.UnixMilli(cleaned + 1).Add(cmp.Or(keep, DefaultKeepTombstones))
}

// Compact drops the items that newer ones have replaced, and the tombstones that have expired. It
// returns once that is durable. Appends and reads go on meanwhile. A second Compact waits.
//
// Each call reads and writes all runs. So call it when the tail is about as large as the runs, or
// at their [Manifest.Expiry].
//
// After an error the log is intact, and keeps the progress so far. The error is [wal.ErrCorrupt]
// for a damaged record, and [wal.ErrClosed] after Close. Other errors come from ctx, the Format,
// Pass.Room or the file system.
func (l *Log) Compact(ctx context.Context, pass Pass) error {
	ctx, done, err := l.beginPass(ctx)
	if err != nil {
		return err
	}
	defer done()
	if pass.Before == 0 {
		pass.Before = l.tail.LastLSN() + 1
		if err := l.tail.Rotate(); err != nil {
			return err
		}
	}
	pass.Before = min(pass.Before, l.tail.DurableLSN()+1)
	if err := l.sweep(); err != nil {
		return err
	}
	defer l.total.Store(0)
	l.done.Store(0)
	for {
		r := &round{Log: l, Pass: pass, began: time.Now(), keys: newKeyTable(), pacer: pacer{ctx, pass.Share, time.Now()}}
		if err := r.run(); err != nil || r.before >= pass.Before {
			return l.explain(err)
		}
	}
}

// beginPass takes l.compacting until done is called. The context also ends with Close.
func (l *Log) beginPass(ctx context.Context) (_ context.Context, done func(), err error) {
	l.compacting.Lock()
	if l.life.Err() != nil {
		err = wal.ErrClosed
	} else if l.current.Load().staged != nil {
		err = ErrStaged
	}
	if err != nil {
		l.compacting.Unlock()
		return nil, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.life, func() { cancel(wal.ErrClosed) })
	return ctx, func() { stop(); cancel(nil); l.compacting.Unlock() }, nil
}

// round is the part of a pass that one key table covers.
//
// It notes the keys of some records at the front of the tail. Then it rewrites the log up to the last
// of these, oldest first. This guarantees that when a tombstone enters a run, the older items of its
// key are gone.
type round struct {
	*Log
	Pass
	pacer

	began  time.Time
	keys   *keyTable
	before wal.LSN // keys covers the records of the tail below it
	end    uint64  // the End of the manifest after the round
	purged uint64  // the position after the last tombstone that has expired
	out    *output // nil between two runs
	kept   []uint64
}

func (r *round) run() (err error) {
	clean, dirty := r.Manifest().Bytes(), r.dirtyBytes()
	r.total.Store(r.done.Load() + clean + 2*dirty + 1)
	r.RunSize = max(cmp.Or(r.RunSize, DefaultRunSize), (clean+dirty)/maxRuns)
	defer func() {
		if r.out != nil {
			r.out.discard()
		}
	}()
	if err := r.noteKeys(); err != nil {
		return err
	}
	at := r.current.Load()
	end := at.End
	for _, source := range at.open {
		if err := r.copyRun(source.Name); err != nil {
			return err
		}
	}
	segments := r.tail.Segments()
	err = r.eachDirty(r.before, func(lsn wal.LSN, record Record) (bool, error) {
		var size int64 // of the segment that this record is the first to need
		for len(segments) > 0 && segments[0].First <= lsn {
			size = segments[0].Size
			segments = segments[1:]
		}
		if r.out.full() || size > 0 && r.exceedsStep(size) {
			if err := r.finish(end, lsn, Run{}); err != nil {
				return false, err
			}
		}
		r.begin(end)
		if end = max(end, record.End); record.damaged {
			r.lose(record.First, record.End)
			return true, nil
		}
		return true, r.copy(record)
	})
	if err != nil {
		return err
	}
	return r.finish(end, r.before, Run{})
}

func (r *round) step() int64 {
	if r.Step == nil {
		return math.MaxInt64
	}
	return r.Step()
}

// exceedsStep reports whether to commit the output before the round reads size more bytes.
func (r *round) exceedsStep(size int64) bool {
	return r.out != nil && r.out.Bytes+r.out.reclaimed+size > r.step()
}

func (r *round) dirtyBytes() (size int64) {
	for _, s := range r.tail.Segments() {
		if s.First < r.Before {
			size += s.Size
		}
	}
	return size
}

func (r *round) noteKeys() error {
	r.before, r.end = r.Before, r.Manifest().End
	return r.eachDirty(r.Before, func(lsn wal.LSN, record Record) (bool, error) {
		if len(r.keys.newest) >= cmp.Or(max(r.MaxKeys, 0), DefaultMaxKeys) {
			r.before = lsn
			return false, nil
		} else if record.damaged {
			return true, nil
		}
		for item, err := range r.items(record) {
			if err != nil {
				return false, err
			}
			r.keys.add(item)
		}
		r.end = record.End
		return true, r.worked(record)
	})
}

// eachDirty visits the records of the tail below LSN before that have positions. It skips those that
// a Trim drops meanwhile. With Pass.Lost, it visits one record without data for each damaged stretch.
func (r *round) eachDirty(before wal.LSN, visit func(wal.LSN, Record) (more bool, err error)) error {
	reader, err := r.tail.NewReader(r.tail.LastLSN() + 1)
	if err != nil {
		return err
	}
	defer reader.Close()
	lsn, end := r.Manifest().Tail, r.Manifest().End
	for err = reader.Seek(lsn); lsn < before; {
		if err == nil && !reader.Next() {
			err = cmp.Or(reader.Err(), wal.ErrNotFound)
		}
		if first := r.Manifest().Tail; errors.Is(err, wal.ErrTruncated) && first > lsn {
			lsn, err = first, reader.Seek(first)
			continue
		} else if r.givesUp(err) {
			next, first, failed := r.passDamage(lsn)
			if failed != nil {
				return failed
			} else if more, err := visit(lsn, Record{First: end, End: first, damaged: true}); !more || err != nil {
				return err
			}
			lsn, err = next, reader.Seek(next)
			continue
		} else if err != nil {
			return err
		}
		record, err := r.span(reader.Record())
		if err == nil && r.Void != nil {
			record.void, err = r.Void(record)
		}
		if err != nil {
			return err
		}
		if end = record.End; record.End > record.First {
			if more, err := visit(lsn, record); !more || err != nil {
				return err
			}
		}
		lsn++
	}
	return nil
}

// copyRun takes a name, since the steps so far may have closed the run and opened it again.
func (r *round) copyRun(name string) error {
	source := r.runNamed(name)
	if source == nil { // a Trim has dropped it
		return nil
	}
	for _, p := range source.pieces(r.step()) {
		if r.out.full() || r.exceedsStep(p.size) {
			if err := r.finish(p.rest.First, 0, p.rest); err != nil {
				return err
			}
		}
		r.begin(p.rest.First)
		if err := r.copyPiece(p); err != nil {
			return err
		}
	}
	return nil
}

func (r *round) copyPiece(p piece) error {
	source := r.runNamed(p.rest.Name)
	if source == nil { // a Trim has dropped it
		return nil
	}
	if r.Lost != nil {
		return r.salvagePiece(source, p)
	}
	var failed error
	_, err := source.scan(max(r.Start, r.Manifest().Start, p.rest.First), func(record Record) bool {
		if record.First >= p.end {
			return false
		}
		failed = r.copy(record)
		return failed == nil
	})
	if source.End <= r.Manifest().Start { // a Trim has closed it
		return failed
	}
	return cmp.Or(failed, err)
}

// copy writes the items of record that stay.
func (r *round) copy(record Record) error {
	start, size := max(r.Start, r.Manifest().Start), len(record.Data)
	expired := record.cleaned != 0 && !r.began.Before(expiry(record.cleaned, r.KeepTombstones))
	items, tombstones := 0, false
	r.kept = r.kept[:0]
	for item, err := range r.items(record) {
		if err != nil {
			return err
		}
		items++
		expires := (item.Transient || item.Tombstone && item.Key != nil) && item.Position+1 < r.end
		switch {
		case item.Position < start || r.keys.replaces(item):
		case expires && expired:
			r.purged = item.Position + 1
		default:
			r.kept, tombstones = append(r.kept, item.Position), tombstones || expires
		}
	}
	if err := r.worked(record); err != nil || len(r.kept) == 0 {
		r.out.reclaimed += int64(size)
		return err
	}
	if len(r.kept) < items {
		var err error
		record.Data, err = r.format.Keep(record, func(position uint64) bool {
			_, found := slices.BinarySearch(r.kept, position)
			return found
		})
		if err != nil {
			return err
		}
		r.out.reclaimed += int64(max(0, size-len(record.Data)))
	}
	if tombstones {
		r.out.noteTombstone(record.cleaned)
	}
	return r.out.add(record)
}

func (r *round) items(record Record) iter.Seq2[Item, error] {
	if record.void {
		return func(func(Item, error) bool) {}
	}
	return r.format.Items(record)
}

func (r *round) worked(record Record) error {
	r.done.Add(int64(len(record.Data)))
	return r.rest()
}

// begin makes sure that there is an output. A new one begins at position first.
func (r *round) begin(first uint64) {
	if r.out == nil {
		r.out = newOutput(r, first)
	}
}

// finish commits the output, which ends at position end. The tail is then needed from LSN keep on.
// If a run goes on at end, rest describes its remaining part.
func (r *round) finish(end uint64, keep wal.LSN, rest Run) error {
	var added *run
	var reclaimed int64
	if r.out != nil {
		var err error
		if added, err = r.out.close(end); err != nil {
			return err
		}
		added.rest = rest
		reclaimed, r.out = r.out.reclaimed, nil
	}
	err := r.commit(added, func(m *Manifest) {
		m.Start, m.Tail, m.Seen = max(m.Start, r.Start), max(m.Tail, keep), max(m.Seen, r.before-1)
		m.Purged = new(max(m.PurgedBelow(), r.purged))
	}, func() { r.rest() })
	if err == nil {
		r.reclaimed.Add(reclaimed)
	}
	return err
}
