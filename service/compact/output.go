package compact

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal"
)

const (
	// An append to the tail may have to wait for one sync or one unlink of a compaction. These sizes
	// keep both short.
	syncSize       = 1 << 20  // bytes
	minSegmentSize = 16 << 20 // bytes; a large run has larger segments, and so needs fewer descriptors

	maxRecordSize = 1 << 30 // bytes: the most that package wal allows
	fresh         = math.MaxInt64
)

// output is a run that is being written.
type output struct {
	Run       // Run.Tombstone has the value fresh while all tombstones are from the tail
	round     *round
	reclaimed int64

	fs    wal.FS
	log   *wal.Log // nil before the first write
	batch wal.Batch
	last  Record // is written when its Next is known; End is 0 if there is none

	buffer []byte
}

func newOutput(r *round, first uint64) *output {
	// The name is random, so a run from another attempt or copy cannot be mistaken for this one.
	name := fmt.Sprintf("%020d-%.13s", first, strings.ToLower(rand.Text()))
	o := &output{Run: Run{Name: name, First: first}, round: r}
	o.batch.SetMeta([]byte(name))
	return o
}

// full reports whether to commit the run. It counts the dropped bytes too. Otherwise a log with few
// survivors would free no space before the end of the pass.
func (o *output) full() bool { return o != nil && o.Bytes+o.reclaimed >= o.round.RunSize }

func (o *output) noteTombstone(cleaned int64) {
	o.Tombstone = min(cmp.Or(o.Tombstone, fresh), cmp.Or(cleaned, fresh))
}

func (o *output) add(r Record) error {
	if r.First < max(o.last.End, o.First) {
		return damaged(o.round.dir, "a record of the tail has position %d, want at least %d", r.First, max(o.last.End, o.First))
	}
	o.addLast(r.First)
	r.Data = append(o.last.Data[:0], r.Data...)
	o.last, o.Bytes = r, o.Bytes+int64(len(r.Data))
	if o.batch.Size() < syncSize {
		return nil
	}
	return o.write()
}

func (o *output) addLast(next uint64) {
	if o.last.End > 0 {
		o.last.Next = next
		o.buffer = appendRecord(o.buffer[:0], o.last)
		o.batch.Add(o.buffer)
		o.Records++
	}
}

// write makes the batch durable.
func (o *output) write() (err error) {
	r := o.round
	if r.Room != nil {
		if err := r.Room(int64(o.batch.Size())); err != nil {
			return err
		}
	}
	if o.log == nil {
		if o.fs, err = r.store.newRun(o.Name); err != nil {
			return err
		}
		// Under SyncAlways the log might fill its segments with zeros first.
		options := &wal.Options{
			FS: o.fs, Codec: r.codec, Sync: wal.SyncNone, MaxRecordSize: maxRecordSize, SegmentSize: r.segmentSize(), Logger: noLogger,
		}
		if o.log, err = wal.Open(filepath.Join(r.dir, o.Name), options); err != nil {
			return err
		}
	}
	if _, err = o.log.AppendBatch(&o.batch); err != nil {
		return err
	}
	o.batch.Reset()
	return o.log.Sync()
}

// segmentSize returns that of a new run. A later pass may have room to copy only one segment at a time.
func (r *round) segmentSize() int64 {
	return min(max(minSegmentSize, r.RunSize/8), max(syncSize, r.step()/8), maxRecordSize)
}

// close ends the run at position end, and opens it for reading.
func (o *output) close(end uint64) (*run, error) {
	o.addLast(end)
	if err := o.write(); err != nil {
		return nil, err
	}
	o.End = end
	o.Bytes = sizeOf(o.log.Segments())
	// wal.Open reads the whole last segment, and fails if that is damaged. So leave an empty one.
	if err := cmp.Or(o.log.Rotate(), o.log.Close()); err != nil {
		return nil, err
	}
	o.Cleaned = time.Now().UnixMilli()
	if o.Tombstone == fresh {
		o.Tombstone = o.Cleaned
	}
	return openRun(o.round.dir, o.Run, o.fs, o.round.codec)
}

// discard removes a run that no manifest has named.
func (o *output) discard() {
	if o.log != nil {
		o.log.Close()
	}
	o.round.store.removeRun(o.Name, func() {}) // after an error, the next sweep removes it
}
