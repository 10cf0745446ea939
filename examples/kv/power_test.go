package main

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/wal"
)

// These tests put the snapshot and the log on one disk of waltest. They are a model for the
// tests of an engine: the power fails at any moment, the process ends at any call, and, in
// fault_test.go, any call fails.

// works returns all strings of up to n of the letters, the shortest first.
func works(letters string, n int) []string {
	all := []string{""}
	for from := 0; n > 0; n-- {
		longest := all[from:]
		from = len(all)
		for _, w := range longest {
			for _, l := range letters {
				all = append(all, w+string(l))
			}
		}
	}
	return all
}

// losses checks the images that power losses leave, on all processors.
type losses struct {
	perMoment int  // images at most
	all       bool // check also that the store goes on in each image, not only in every third

	moments, images atomic.Int64
	ahead, lost     atomic.Int64 // images whose snapshot was ahead of the log; that lost a durable op
	mu              sync.Mutex
	failed          []string
}

// check checks the moments of a work.
func (l *losses) check(work string, moments []moment) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(moments); i = int(next.Add(1)) - 1 {
				l.checkMoment(work, i, moments[i])
			}
		})
	}
	all.Wait()
}

func (l *losses) checkMoment(work string, i int, m moment) {
	l.moments.Add(1)
	for img := range m.state.Images(l.perMoment, uint64(i)) {
		var err error
		if n := l.images.Add(1); l.all || n%3 == 0 {
			var ahead bool
			if ahead, err = m.goesOn(img.Disk()); ahead {
				l.ahead.Add(1)
			}
		} else {
			err = m.reopens(img.Disk())
		}
		if errors.Is(err, errLost) {
			l.lost.Add(1)
		}
		if err != nil {
			l.fail("%q, moment %d, before %s: %v\n%v", work, i, m.call, err, img)
		}
	}
}

func (l *losses) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = append(l.failed, fmt.Sprintf(format, args...))
}

// report fails t with the shortest errors first.
func (l *losses) report(t *testing.T) {
	t.Helper()
	t.Logf("%d moments, %d images; in %d the snapshot was ahead of the log; %d have lost writes",
		l.moments.Load(), l.images.Load(), l.ahead.Load(), l.lost.Load())
	slices.SortFunc(l.failed, func(a, b string) int { return len(a) - len(b) })
	for i, f := range l.failed {
		if i == 3 {
			t.Errorf("… and %d more", len(l.failed)-i)
			break
		}
		t.Error(f)
	}
}

// rareGC makes the garbage collector run less often, since these tests make much garbage.
func rareGC(t *testing.T) {
	percent := debug.SetGCPercent(400)
	t.Cleanup(func() { debug.SetGCPercent(percent) })
}

func TestStoreSurvivesPowerLossAtEveryMoment(t *testing.T) {
	rareGC(t)
	l := &losses{perMoment: scale.Pick(t, 3, 8, 12, 100)}
	all := works("pdasrk", scale.Pick(t, 2, 3, 4, 5))
	for i, work := range all {
		r := newPowerRun([]int{512, 4096}[i%2], engine{})
		require.NoError(t, r.all(work, r.look), work)
		r.take("the end")
		r.end()
		l.check(work, r.taken)
	}
	t.Logf("%d works", len(all))
	l.report(t)
	require.GreaterOrEqual(t, l.moments.Load(), int64(scale.Pick(t, 150, 1_800, 11_000, 55_000)))
	require.GreaterOrEqual(t, l.images.Load(), int64(scale.Pick(t, 400, 5_000, 35_000, 300_000)))
}

// outrun makes snapshots while appends are not durable, and loses power at every moment. No writer
// waits for an append 'a', so the log syncs it some milliseconds later. Works have up to n letters.
func outrun(t *testing.T, e engine, n int) *losses {
	rareGC(t)
	l := &losses{perMoment: scale.Pick(t, 2, 4, 6, 40), all: true}
	for i, work := range works("afps", n) {
		if a := strings.IndexByte(work, 'a'); a < 0 || strings.LastIndexAny(work, "fs") < a {
			continue
		}
		var r *powerRun
		synctest.Test(t, func(t *testing.T) { // on a busy machine, real time would let that sync come first
			r = newPowerRun([]int{512, 4096}[i%2], e)
			require.NoError(t, r.all(work, r.look), work)
			r.take("the end")
			r.end()
		})
		l.check(work, r.taken)
	}
	return l
}

func TestSnapshotMayBeAheadOfTheLog(t *testing.T) {
	l := outrun(t, engine{}, scale.Pick(t, 2, 3, 5, 6))
	l.report(t)
	require.GreaterOrEqual(t, l.images.Load(), int64(scale.Pick(t, 20, 300, 10_000, 60_000)))
	require.GreaterOrEqual(t, l.ahead.Load(), l.images.Load()/10)
}

func TestDurableReadsKeepTheSnapshotBehindTheLog(t *testing.T) {
	l := outrun(t, engine{durableReads: true}, scale.Pick(t, 2, 3, 5, 6))
	l.report(t)
	require.Zero(t, l.ahead.Load())
}

// Without CoveredLSN the log gives new records LSNs that the snapshot covers. The next replay skips
// them.
func TestLossIsFoundWithoutCoveredLSN(t *testing.T) {
	l := outrun(t, engine{forgets: true, blind: true}, scale.Pick(t, 2, 3, 3, 4))
	t.Logf("%d of %d images have lost writes", l.lost.Load(), l.images.Load())
	require.Equal(t, l.ahead.Load(), l.lost.Load())
	require.GreaterOrEqual(t, l.lost.Load(), l.images.Load()/10)
}

// The disk is full for one append, which the map already has. The store must not go on: the next
// record would get the same LSN, and a snapshot would cover it without having it.
func TestStoreDoesNotGoOnAfterALostAppend(t *testing.T) {
	for _, e := range []engine{{}, {durableReads: true}, {blind: true}} {
		r := newPowerRun(512, e)
		require.NoError(t, r.open())
		require.NoError(t, r.do('p'))
		r.disk.SetLimit(1)
		large, err := r.engine.write(r.store, op{kind: opPut, key: "large", value: strings.Repeat("x", 1<<20)})
		require.NoError(t, err)
		require.ErrorIs(t, r.wait(r.store, large), wal.ErrNoSpace)
		r.disk.SetLimit(0)
		for _, letter := range []byte("fp") {
			err := r.do(letter)
			require.Equal(t, e.blind, err == nil, "%+v, %c: %v", e, letter, err)
		}
		err = r.reopens(r.disk.State().Oldest().Disk())
		require.Equal(t, e.blind, err != nil, "%+v: %v", e, err) // the put was durable, and is gone
		r.end()
	}
}

// After each kill, the next process continues with files that the one before did not sync. In
// some of the runs the power fails at every moment of that process, in the others only at its
// end.
func TestStoreSurvivesTheEndOfTheProcessAtEveryCall(t *testing.T) {
	rareGC(t)
	l := &losses{perMoment: scale.Pick(t, 2, 2, 8, 40)}
	killed := 0
	for _, work := range works("pasr", scale.Pick(t, 2, 3, 3, 4)) {
		for n := 0; ; n += scale.Pick(t, 2, 1, 1, 1) {
			r := newPowerRun(512, engine{})
			if err := r.all(work, func() { r.disk.KillAt(n) }); err == nil {
				r.end()
				break // there is no call n
			}
			killed++
			r.kill()
			if killed%scale.Pick(t, 8, 4, 1, 1) == 0 {
				r.look()
			}
			require.NoError(t, r.open(), "%q, killed at call %d", work, n)
			require.NoError(t, r.do('s'), "%q, killed at call %d", work, n)
			r.take("the end")
			r.end()
			l.check(fmt.Sprintf("%s, killed at call %d", work, n), r.taken)
		}
	}
	t.Logf("%d processes killed", killed)
	l.report(t)
	require.GreaterOrEqual(t, killed, scale.Pick(t, 30, 300, 500, 1_500))
	require.GreaterOrEqual(t, l.images.Load(), int64(scale.Pick(t, 100, 3_000, 25_000, 100_000)))
}

// The writers share a few keys. Only the LSNs say in which order they wrote.
func TestWritersBesideSnapshotsSurvivePowerLoss(t *testing.T) {
	rareGC(t)
	l := &losses{perMoment: scale.Pick(t, 2, 8, 12, 100)}
	rounds := scale.Pick(t, 2, 4, 20, 400)
	for round := range rounds {
		r := newPowerRun([]int{512, 4096}[round%2], engine{durableReads: round/2%2 == 1})
		require.NoError(t, r.open())
		r.look()
		const each = 6
		writers := 2 + round%4
		ops := make([]op, writers*each) // ops[i] has LSN i+1
		var all sync.WaitGroup
		errs := make(chan error, writers)
		for w := range writers {
			all.Go(func() { errs <- r.writeBeside(w, each, ops) })
		}
		all.Wait()
		for range writers {
			require.NoError(t, <-errs)
		}
		r.take("the end")
		r.end()
		for i := range r.taken {
			r.taken[i].ops = ops
		}
		l.check(fmt.Sprintf("%d writers", writers), r.taken)
	}
	l.report(t)
	require.GreaterOrEqual(t, l.images.Load(), int64(scale.Pick(t, 50, 800, 5_000, 100_000)))
}

// writeBeside is writer w. It stores each of its ops in ops by LSN.
func (r *powerRun) writeBeside(w, each int, ops []op) error {
	for i := range each {
		o := op{kind: opPut, key: fmt.Sprint("k", i%4), value: fmt.Sprintf("%d.%d%*s", w, i, 300*i, "")}
		if (w+i)%5 == 4 {
			o.kind, o.value = opDelete, ""
		}
		p, err := r.store.write(o)
		if err == nil {
			err = r.store.wait(p)
		}
		if err != nil {
			return err
		}
		ops[p.First-1] = o
		r.acknowledge(int(p.First))
		if i == 3 {
			if _, err := r.store.snapshot(); err != nil {
				return err
			}
		}
	}
	return nil
}
