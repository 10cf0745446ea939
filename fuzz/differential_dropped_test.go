package fuzz_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// A recovery passes damage to dropped records, and the second decoder stops at it. So that decoder gets the log once more,
// with the sound bytes in the places that the recovery has passed. If those had only dropped records, both must then agree.

// mend returns d without the harmless damage. The error says why some of that is not harmless.
func (w *damageWorker) mend(d damaged, harmless []*segment.CorruptError) (damaged, error) {
	first := w.firstLive(d)
	mended := damaged{what: d.what, files: maps.Clone(d.files)}
	for _, e := range harmless {
		name := filepath.Base(e.Path)
		file, l := slices.Clone(mended.files[name]), w.c.layouts[name]
		if file == nil {
			return d, fmt.Errorf("recovery finds %v in a sound file", e)
		}
		if e.Next > first {
			return d, fmt.Errorf("recovery passes %v up to record %d, in a log that begins with %d", e, e.Next, first)
		}
		end := min(l.offsetOf(e.Next), int64(len(file)))
		if e.Offset < end {
			copy(file[e.Offset:end], w.c.files[name][e.Offset:])
		}
		mended.files[name] = file
	}
	return mended, nil
}

// unmendable returns why the sound bytes would not fit into the places of that damage, or "". For summed, see forge.
func (w *damageWorker) unmendable(harmless []*segment.CorruptError, summed []string) string {
	for _, e := range harmless {
		switch name := filepath.Base(e.Path); {
		case e.Offset >= w.c.layouts[name].end:
			return "FRONT drops the records of a torn tail"
		case slices.Contains(summed, name):
			return "forged checksums cover dropped records"
		}
	}
	return ""
}

// offsetOf returns where record lsn begins, or the end of the groups if the segment has no such record.
func (l *layout) offsetOf(lsn wal.LSN) int64 {
	if at := slices.IndexFunc(l.pieces, func(p piece) bool { return p.record && p.next >= lsn }); at >= 0 {
		return l.pieces[at].from
	}
	return l.end
}

// isNewerPastDropped reports whether err is of a newer version that the second decoder has not come to, since it has
// stopped at a dropped record before.
func (w *damageWorker) isNewerPastDropped(d damaged, err error) bool {
	var newer *segment.VersionError
	if !errors.As(err, &newer) {
		return false
	}
	id, _ := segment.ParseName(filepath.Base(newer.Path))
	s := w.segments[id]
	return s != nil && s.Open == refdecoder.Valid && s.Scan.X < newer.Offset && w.lsnAt(id, s.Scan.X) < w.firstLive(d)
}

func (w *damageWorker) firstLive(d damaged) wal.LSN {
	front, _, _ := refdecoder.DecodeFront(w.front(d))
	return wal.LSN(front.First)
}
