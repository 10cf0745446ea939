package compact

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// This file lets a pass replace a run gradually, if the disk has no room for a second copy of it.
//
// The pass commits a new run that ends within the old one, at the first record of a segment. The same manifest says that
// the old run begins there. Only then does the pass delete the earlier segments of the old run.

// A piece is a part of a run whose space can come back by itself.
type piece struct {
	rest    Run     // the run without the earlier pieces
	end     uint64  // the position after the piece
	lastLSN wal.LSN // of its last record
	size    int64   // bytes
}

// pieces returns one piece for each segment, if the run has more than limit bytes. Otherwise it returns one for the whole run.
func (r *run) pieces(limit int64) []piece {
	all := []piece{{rest: r.Run, end: r.End, lastLSN: r.Records, size: r.Bytes}}
	if r.Bytes <= limit {
		return all
	}
	read, segments := r.reader(), r.log.Segments()
	for i, s := range segments {
		last := &all[len(all)-1]
		if s.First <= last.rest.firstLSN() || s.First > r.Records {
			continue
		}
		record, err := read(s.First)
		if err != nil { // the copy of the earlier piece meets the error too
			continue
		}
		rest := r.Run
		rest.First = record.First
		rest.Replaced = s.First - 1
		rest.Bytes = sizeOf(segments[i:])
		last.end = rest.First
		last.lastLSN = rest.Replaced
		last.size -= rest.Bytes
		all = append(all, piece{rest: rest, end: r.End, lastLSN: r.Records, size: rest.Bytes})
	}
	return all
}

func sizeOf(segments []wal.SegmentInfo) (size int64) {
	for _, s := range segments {
		size += s.Size
	}
	return size
}

// runNamed returns nil if the log has no such run any more.
func (l *Log) runNamed(name string) *run {
	open := l.current.Load().open
	if i := slices.IndexFunc(open, func(r *run) bool { return r.Name == name }); i >= 0 {
		return open[i]
	}
	return nil
}

// dropReplaced deletes the segments that have only replaced records. The caller holds commits and compacting. An
// error does not end the pass: the segments go with their run, if the disk has room until then.
func (l *Log) dropReplaced() {
	l.dropErr = nil
	for i, r := range l.current.Load().open {
		if r.Replaced > 0 {
			l.dropErr = cmp.Or(l.dropErr, l.truncateRun(i))
		}
	}
}

// explain adds to the error of a pass why its steps have freed no space.
func (l *Log) explain(err error) error {
	if err == nil || l.dropErr == nil {
		return err
	}
	return fmt.Errorf("%w; replaced records still take space: %v", err, l.dropErr)
}

func (l *Log) truncateRun(i int) error {
	next := *l.current.Load()
	// The descriptors of the old log would keep the space. Its readers go on in the new layout.
	old := next.open[i]
	reopened, err := openRun(l.dir, old.Run, old.fs, l.codec)
	if err != nil {
		return err
	}
	next.open = slices.Clone(next.open)
	next.open[i] = reopened
	l.current.Store(&next)
	old.log.Close()

	options := &wal.Options{FS: old.fs, Codec: l.codec, MustExist: true, Sync: wal.SyncNone, MaxRecordSize: maxRecordSize, Logger: noLogger}
	log, err := wal.Open(old.dir, options)
	if err != nil {
		return err
	}
	return cmp.Or(log.TruncateFront(old.firstLSN()), log.Close())
}
