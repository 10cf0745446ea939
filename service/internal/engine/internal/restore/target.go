package restore

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// firstLSN makes the partition look trimmed. So its first entry may have any offset, and the members
// that join it later get a snapshot with its producers.
const firstLSN = 2

const (
	maxBatch    = 256 << 10 // bytes of one append, unless its segments are smaller
	maxUnsynced = 32 << 20  // bytes of all appends that wait for the disk
)

// target is a partition that is being restored. All entries go into its write-ahead log, also the
// compacted ones. The server compacts them again, or fit does.
type target struct {
	storage.Location
	dir    *storage.Dir
	writes *writes
	log    *pb.LogCommand
	at     *pb.BackupPosition // in the point; nil: the partition is newer

	mayBeFileless bool // if it is empty

	wal           *wal.Log // nil before the first write
	lsn           wal.LSN  // of the next entry
	next          uint64   // offset
	restoredEnd   uint64   // next, before finish has added markers
	lastBase      uint64   // the first offset of the last entry
	time, maxTime int64
	oldest        int64 // the time of the first record, or 0
	newest        int64 // that of the last one

	producers dedup.Table
	covered   uint64 // producers has the entries below this offset

	transactions settling

	// A later series copies the partition again. The target takes new entries from that copy only after it
	// has seen its own last entry there. Otherwise the server may have gone back, and have another history.
	expectsCopy, awaitsMatch bool

	oversized bool   // retention by size will drop records
	stopped   bool   // it takes no more entries
	short     string // see Short.Why
}

func newTarget(dir *storage.Dir, w *writes, log *pb.LogCommand, n uint32, at *pb.BackupPosition, point transactors.Point) *target {
	return &target{
		Location: dir.Locate(log, int(n)), dir: dir, writes: w, log: log, at: at,
		lsn: firstLSN, next: at.GetStart(), maxTime: math.MinInt64, producers: dedup.Table{},
		transactions: newSettling(point, at),
	}
}

// needs reports whether the part in a piece up to the point belongs to the copy that the point has.
func (t *target) needs(piece uint64) bool { return t.at.GetSince() > 0 && piece >= t.at.Since }

func (t *target) stop(why string) {
	if !t.stopped {
		t.stopped, t.short = true, why
	}
}

// apply takes a part up to the point.
func (t *target) apply(part *pb.BackupPart) error {
	if s := part.State; s != nil {
		t.producers, t.covered = dedup.Decode(s.Producers), s.NextOffset
	}
	return t.add(part.Entries, func(entry.Entry) bool { return true })
}

// applyUntil takes a part after the point. A compaction may have dropped records from before that
// time, for newer ones. So the partition ends before the first compacted entry.
func (t *target) applyUntil(part *pb.BackupPart, ms int64) error {
	if part.First != nil {
		if *part.First > t.next || t.next > 0 && !t.expectsCopy {
			t.stop(overtaken)
		}
		t.expectsCopy = false
		t.awaitsMatch = t.next > t.at.GetStart() || *part.First < t.next
	}
	return t.add(t.skipKnown(part.Entries), func(e entry.Entry) bool {
		if e.Time > ms && !e.IsGap() { // a gap has no time of its own
			t.stop("")
		} else if e.Compacted || t.awaitsMatch {
			t.stop(overtaken)
		}
		return !t.stopped
	})
}

// skipKnown returns the entries of a second copy from the first one on that the target lacks.
func (t *target) skipKnown(entries [][]byte) [][]byte {
	for ; t.awaitsMatch && len(entries) > 0; entries = entries[1:] {
		e, err := entry.Decode(entries[0])
		if err == nil && e.Base < t.next && e.Time > t.time && !e.IsGap() {
			t.stop(overtaken)
		}
		if err != nil || e.Next() > t.next { // add reports the error
			break
		}
		t.awaitsMatch = e.Base != t.lastBase || e.Next() != t.next || e.Time != t.time || e.IsGap()
	}
	return entries
}

// add writes entries while they are wanted.
func (t *target) add(entries [][]byte, wanted func(entry.Entry) bool) error {
	limit := min(maxBatch, int(cmp.Or(t.log.Config.SegmentBytes/4, maxBatch)))
	for _, data := range entries {
		e, err := entry.Decode(data)
		if err != nil {
			return storage.Translate(t.Name, err)
		} else if !wanted(e) {
			break
		}
		counted := e.Header
		if e.Compacted { // its count no longer says how far the sequence has got
			counted.Producer = entry.Producer{}
		}
		if e.Transaction == 0 {
			e.Producer = counted.Producer
		}
		if e.Base >= t.covered {
			t.producers.Apply(counted, cmp.Or(t.time, e.Time))
		}
		if t.time = max(t.time, e.Time); e.Next() <= t.at.GetStart() {
			continue
		} else if isFirst := t.next == t.at.GetStart(); e.Count == 0 || e.Base > t.next || e.Base < t.next && !isFirst {
			return fmt.Errorf("%w: %s has %v at offset %d, want records at %d", entry.ErrMalformed, t.Name, e.Kind, e.Base, t.next)
		} else if e.Codec != entry.NoCodec {
			t.oldest = cmp.Or(t.oldest, t.time)
			t.newest = t.time
		}
		t.lastBase = e.Base
		t.next, t.maxTime = e.Next(), max(t.maxTime, e.MaxTime)
		t.stamp(&t.writes.batch, t.transactions.settle(t.lsn, e))
		if t.writes.batch.Size() >= limit {
			if err := t.flush(); err != nil {
				return err
			}
		}
	}
	return t.flush()
}

// stamp adds e to the batch, as a single server would have written it.
func (t *target) stamp(b *wal.Batch, e entry.Entry) {
	if t.lsn == firstLSN {
		b.TruncateAll(firstLSN)
		b.SetMeta([]byte(t.Owner))
	}
	if b.Len() == 0 {
		b.SetFirst(t.lsn) // no append succeeds after one that has failed
	}
	e.Term, e.Time, e.MaxTime = partition.LocalTerm, t.time, t.maxTime
	e.Append(b.Extend(e.Size())[:0])
	t.lsn++
}

func (t *target) flush() error {
	if t.writes.batch.Len() == 0 {
		return nil
	} else if err := t.open(); err != nil {
		return err
	}
	return storage.Translate(t.Name, t.writes.append(t.wal))
}

func (t *target) open() (err error) {
	if t.wal == nil {
		t.wal, err = t.dir.CreatePartition(t.Location, t.log.Config)
	}
	return err
}

// finish ends the open transactions, sets the start offset, and saves the producers. If the partition has no entry, its trim gets the time now.
func (t *target) finish(now int64) error {
	if t.staysFileless() {
		return nil
	}
	if err := t.open(); err != nil || t.next == 0 {
		return err
	}
	t.restoredEnd = t.next
	if err := t.endTransactions(); err != nil {
		return storage.Translate(t.Name, err)
	}
	if c := t.log.Config; c.Compact && partition.SizeLimit(c) > 0 { // so that fit can free the last segment
		if err := t.wal.Rotate(); err != nil {
			return storage.Translate(t.Name, err)
		}
	}
	var b wal.Batch
	trim := entry.Trim(t.at.GetStart())
	trim.Base, t.time = t.next, cmp.Or(t.time, now)
	t.stamp(&b, trim)
	lsn, err := t.wal.AppendBatch(&b)
	if err != nil {
		return storage.Translate(t.Name, err)
	}
	t.producers.ForgetFrom(t.restoredEnd)
	c := &pb.Checkpoint{
		Lsn: uint64(lsn), Term: partition.LocalTerm, StartOffset: trim.Start(), NextOffset: t.next,
		TimeMs: t.time, MaxTimeMs: t.maxTime, Producers: t.producers.Encode(),
	}
	t.transactions.state.Save(c)
	return storage.Translate(t.Name, t.dir.Replace(t.CheckpointFile(), committed.CheckpointFile(c, t.Owner)))
}

// endTransactions appends the markers that the backup lacks.
func (t *target) endTransactions() error {
	var b wal.Batch
	for _, open := range t.transactions.state.AllOpen() {
		t.stamp(&b, t.transactions.end(t.lsn, t.next, open))
		t.next++
	}
	if b.Len() == 0 {
		return nil
	}
	_, err := t.wal.AppendBatch(&b)
	return err
}

// fit brings a finished partition back to the size that it had on the old server.
func (t *target) fit(ctx context.Context, point time.Time) (err error) {
	if t.next > 0 {
		p := partition.Restored{Config: t.log.Config, Copied: t.at, Point: point, Aborts: t.transactions.state.Aborts}
		t.oversized, err = p.Fit(ctx, t.dir, t.Location, t.wal)
	}
	return err
}

func (t *target) close() error {
	if t.wal == nil {
		return nil
	}
	return storage.Translate(t.Name, t.wal.Close())
}

// writes are the appends of all targets. They share their syncs.
type writes struct {
	batch   wal.Batch
	pending []wal.Pending
	size    int // bytes
}

// append appends the batch, and empties it.
func (w *writes) append(log *wal.Log) error {
	p, err := log.AppendBatchAsync(&w.batch)
	w.size += w.batch.Size()
	if w.batch.Reset(); err != nil {
		return cmp.Or(w.wait(), err) // an earlier append may have the cause
	}
	if w.pending = append(w.pending, p); w.size < maxUnsynced {
		return nil
	}
	return w.wait()
}

func (w *writes) wait() (err error) {
	for _, p := range w.pending {
		err = cmp.Or(err, p.Wait(context.Background()))
	}
	w.pending, w.size = w.pending[:0], 0
	return err
}
