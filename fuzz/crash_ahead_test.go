package fuzz

import (
	"fmt"
	"iter"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// ahead writes segments that run ahead of their syncs, as package wal does unless the
// policy is SyncAlways, in orders that its goroutines seldom meet in. A sync of a segment
// comes after those of all before it.
// The operations:
//
//	g  a group of two records
//	n  the next segment, with two records
//	o  a sync of the oldest segment that is not synced
//	s  syncs of all
//	l  the seals of those that may have one
type ahead struct {
	disk     *memfs.Crash
	fs       vfs.FS
	history  *oracle.History
	points   []Point
	pending  *Point
	segments []*segment.Writer
	newest   []int // number of the last operation in each segment
	sealed   int
	synced   int // of segments, with all that they hold
	count    int
	op       byte
	silent   bool // takes no points
}

func newAhead(unit int) (*ahead, error) {
	a := &ahead{disk: memfs.NewCrash(unit), history: oracle.NewHistory(oracle.View{First: 1})}
	a.fs = vfs.Wrap(a.disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if !c.Op.Mutates() {
			return do(int(c.Size))
		}
		a.flush()
		n, err := do(int(c.Size))
		a.pending = &Point{State: a.disk.State(), Op: a.op, After: c.Op, Number: len(a.points)}
		return n, err
	})
	if err := a.fs.Mkdir(dir); err != nil {
		return nil, err
	}
	if err := a.fs.SyncDir("."); err != nil {
		return nil, err
	}
	front := frontfile.Front{Log: segment.LogID{7}, First: 1, Oldest: 1}
	return a, frontfile.Create(a.fs, dir, filepath.Join(dir, segment.FrontName), front)
}

func (a *ahead) flush() {
	if a.pending != nil && !a.silent {
		a.pending.Bounds = a.history.Bounds()
		a.points = append(a.points, *a.pending)
	}
	a.pending = nil
}

// records returns drafts of two records, and notes that they are on their way.
func (a *ahead) records() []byte {
	drafts := make([]byte, segment.GroupHeaderSize)
	for range 2 {
		a.count++
		data := fmt.Sprintf("ahead %0*d", a.count%2*700+20, a.count)
		drafts = segment.AppendDraft(drafts, segment.TypeRecord, false, []byte(data))
		a.history.Begin(oracle.Append.Of(data))
	}
	return drafts
}

func (a *ahead) do(op byte) error {
	a.op = op
	switch op {
	case 'g':
		w, drafts := a.segments[len(a.segments)-1], a.records()
		a.newest[len(a.newest)-1] = a.history.Newest()
		a.synced = min(a.synced, len(a.segments)-1)
		return w.Write(drafts)
	case 'n':
		return a.next()
	case 'o':
		if a.synced == len(a.segments) {
			return nil
		}
		if err := a.segments[a.synced].Sync(); err != nil {
			return err
		}
		a.history.Durable(a.newest[a.synced])
		a.synced++
	case 's':
		for a.synced < len(a.segments) {
			if err := a.do('o'); err != nil {
				return err
			}
		}
	case 'l':
		for ; a.sealed+1 < a.synced; a.sealed++ {
			next := a.segments[a.sealed+1].End()
			if err := a.segments[a.sealed].Seal(next, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// next opens another segment.
func (a *ahead) next() error {
	id := uint64(len(a.segments) + 1)
	w, err := segment.Create(a.fs, dir, segment.Header{Log: segment.LogID{7}, ID: id, Salt: id * 0x1234567, Unit: 8}, 8<<10, nil)
	if err != nil {
		return err
	}
	opening := segment.Opening{Irregular: 1}
	if id > 1 {
		opening.Prev = a.segments[id-2].End()
	}
	drafts, base := a.records(), a.history.Now().Last()-1
	a.segments = append(a.segments, w)
	a.newest = append(a.newest, a.history.Newest())
	return w.Open(opening, nil, 0, base, drafts, false)
}

// aheadScripts returns all sequences of up to that many operations. Each begins with
// a segment.
func aheadScripts(length int) []string {
	list := []string{"n"}
	for from := 0; len(list[from]) < length; from++ {
		for _, op := range "gnosl" {
			list = append(list, list[from]+string(op))
		}
	}
	return list
}

// runAhead checks all points of these scripts.
func (e *enumeration) runAhead(t *testing.T, scripts []string) {
	t.Helper()
	for _, ops := range scripts {
		s := Script{Ops: ops, Unit: 512, Options: wal.Options{SegmentSize: 8 << 10}}
		var a *ahead
		synctest.Test(t, func(t *testing.T) {
			var err error
			a, err = newAhead(s.Unit)
			require.NoError(t, err)
			for i, op := range []byte(ops) {
				a.flush()
				a.silent = i < len(ops)-1 // another script takes them
				require.NoError(t, a.do(op), "script %s, operation %c", ops, op)
			}
			a.flush()
		})
		e.add(s, a.points)
		e.check(t)
		if len(e.failed) > 20 {
			break
		}
	}
}

func TestSegmentsThatRanAheadOfTheirSyncsAreRecovered(t *testing.T) {
	e := newEnumeration(scale.Pick(t, 4, 6, 12, 200))
	e.runAhead(t, aheadScripts(scale.Pick(t, 4, 5, 5, 7)))
	e.report(t)
	e.reaches(t, "@G", "@H", "@I", "@K", "@L", "@M", "@O", "@P")
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 200, 700, 1_500, 20_000))
}

// TestLogThatRanAheadOutlivesItsProcessAndThenThePower: where appends do not wait for syncs
// a process may end with several segments that are only in the page cache. The next Open
// makes them durable, so no power loss after it may take anything.
func TestLogThatRanAheadOutlivesItsProcessAndThenThePower(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 4, 12, 24, 200))
	for length := range scale.Pick(t, 2, 3, 4, 5) {
		for _, policy := range []wal.SyncPolicy{wal.SyncInterval, wal.SyncNone} {
			for ops := range sequencesOf("Avyir", length) {
				s := Script{Ops: "AAA" + ops + "k", Unit: 512, From: len("AAA") + length + 1}
				s.Options.SegmentSize, s.Options.Sync = 8<<10, policy
				e.run(t, s)
			}
		}
	}
	e.check(t)
	e.report(t)
	e.reaches(t, "@F", "@G", "@K", "@L")
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 20, 100, 500, 2_000))
}

// sequencesOf returns all sequences of so many of the operations in kinds.
func sequencesOf(kinds string, length int) iter.Seq[string] {
	return func(yield func(string) bool) {
		if length == 0 {
			yield("")
			return
		}
		for before := range sequencesOf(kinds, length-1) {
			for _, op := range kinds {
				if !yield(before + string(op)) {
					return
				}
			}
		}
	}
}
