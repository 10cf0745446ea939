package fuzz

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// writing is an append of one of several goroutines.
type writing struct {
	op       oracle.Op
	placed   wal.Pending // once it returned
	returned bool
}

// writers is a run in which several goroutines append. Their order is known when
// all have returned: by LSN.
type writers struct {
	*Run
	all   []*writing   // in the order in which they were called
	marks []pointInRun // one for each point
}

// pointInRun is what was known at a point.
type pointInRun struct {
	called   int    // of all, this many
	returned []bool // by index in all
}

// runWriters has n goroutines append, while another one rotates and syncs.
func runWriters(s Script, n, each int) ([]Point, error) {
	w := &writers{Run: NewRun(s, memfs.NewCrash(s.Unit), oracle.NewHistory(oracle.View{First: 1}))}
	w.taken = func() {
		p := pointInRun{called: len(w.all)}
		for _, a := range w.all {
			p.returned = append(p.returned, a.returned)
		}
		w.marks = append(w.marks, p)
	}
	if err := w.Open(); err != nil {
		return nil, err
	}
	errs := make(chan error)
	for g := range n {
		go func() { errs <- w.write(g, each) }()
	}
	go func() {
		pass(1500 * time.Microsecond)
		if err := w.Log.Sync(); err != nil {
			errs <- err
			return
		}
		errs <- w.Log.Rotate()
	}()
	for range n + 1 {
		if err := <-errs; err != nil {
			return nil, err
		}
	}
	w.End()
	return w.Points, w.resolve()
}

// write appends again and again, and waits in each way in turn.
func (w *writers) write(g, each int) error {
	kinds := append([]oracle.Kind{oracle.AppendBatch}, oracle.MixedWaits...)
	for i := range each {
		pass(time.Duration(g*131+i*17) * time.Microsecond)
		kind := kinds[(2*g+i)%len(kinds)]
		a := &writing{op: kind.Of(fmt.Sprintf("g%d.%d %0*d", g, i, 50+g*i*90, 7))}
		if kind == oracle.AppendBatch {
			a.op.Data = append(a.op.Data, fmt.Sprintf("g%d.%d, the second of a batch", g, i))
		}
		w.mu.Lock()
		w.all = append(w.all, a)
		w.mu.Unlock()
		placed, err := a.op.Call(w.Log)
		if err != nil {
			return err
		}
		w.mu.Lock()
		a.placed = placed
		a.returned = true
		w.mu.Unlock()
	}
	return nil
}

// resolve finds out what a crash could leave at each point.
func (w *writers) resolve() error {
	var raced []oracle.Raced
	for _, a := range w.all {
		raced = append(raced, oracle.Raced{Op: a.op, Placed: a.placed})
	}
	if err := w.driver.JudgeRace(raced); err != nil {
		return err
	}
	order := slices.Clone(w.all)
	slices.SortFunc(order, func(a, b *writing) int { return cmp.Compare(a.placed.First, b.placed.First) })
	for i, at := range w.marks {
		history := oracle.NewHistory(oracle.View{First: 1})
		for n, a := range order {
			called := slices.Index(w.all, a)
			if called >= at.called {
				continue
			}
			if history.Newest() == n { // all earlier appends were called too
				history.Begin(a.op)
			}
			if !at.returned[called] {
				continue
			}
			if history.Newest() <= n {
				return fmt.Errorf("at point %d an append returned, and one before it was not called yet", i)
			}
			history.Returned(n+1, w.Script.Options.Sync)
		}
		w.Points[i].Bounds = history.Bounds()
	}
	return nil
}

func TestConcurrentAppendsSurviveEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 4, 24, 24, 200))
	for n := range scale.Pick(t, 3, 12, 12, 100) {
		s := Script{Ops: fmt.Sprintf("writers %d", n), Unit: []int{512, 4096}[n%2], Lazy: n%4 > 1, Seed: uint64(n)}
		s.Options = wal.Options{SegmentSize: 8 << 10, Sync: wal.SyncPolicy(n % 3), SyncEvery: time.Millisecond}
		var points []Point
		execute(t, func() (err error) {
			points, err = runWriters(s, 2+n%5, 3+n/3%3)
			return err
		})
		e.add(s, points)
		e.check(t)
	}
	e.report(t)
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 100, 1_500, 1_500, 20_000))
}
