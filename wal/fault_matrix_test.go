package wal_test

import (
	"cmp"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// tally counts runs, by the call that failed first and by how.
type tally struct {
	sync.Mutex
	all    tallyRow
	byOp   map[vfs.Op]*tallyRow
	byErr  map[syscall.Errno]*tallyRow
	byPart map[part]*tallyRow
	byDisk map[string]*tallyRow
	cells  map[vfs.Op]map[syscall.Errno]int
	pairs  tallyRow
	missed int // runs in which no call could fail so
}

type tallyRow struct{ runs, unopened, ended, noSpace, told, images int }

func newTally() *tally {
	return &tally{byOp: map[vfs.Op]*tallyRow{}, byErr: map[syscall.Errno]*tallyRow{}, byPart: map[part]*tallyRow{},
		byDisk: map[string]*tallyRow{}, cells: map[vfs.Op]map[syscall.Errno]int{}}
}

func (c *tally) add(r *run) {
	c.Lock()
	defer c.Unlock()
	if !r.hit.ok {
		c.missed++
		return
	}
	if c.cells[r.hit.Op] == nil {
		c.cells[r.hit.Op] = map[syscall.Errno]int{}
	}
	c.cells[r.hit.Op][r.fault.err]++
	rows := []*tallyRow{&c.all, rowOf(c.byOp, r.hit.Op), rowOf(c.byErr, r.fault.err),
		rowOf(c.byPart, r.fault.part), rowOf(c.byDisk, r.disk)}
	if r.second {
		rows = append(rows, &c.pairs)
	}
	for _, row := range rows {
		row.add(r)
	}
}

func rowOf[K comparable](rows map[K]*tallyRow, key K) *tallyRow {
	if rows[key] == nil {
		rows[key] = new(tallyRow)
	}
	return rows[key]
}

func (row *tallyRow) add(r *run) {
	row.runs++
	row.images += r.images
	for _, f := range []struct {
		is bool
		n  *int
	}{{r.unopened, &row.unopened}, {r.ended, &row.ended}, {r.noSpace, &row.noSpace}, {r.told, &row.told}} {
		if f.is {
			*f.n++
		}
	}
}

// log prints the tables.
func (c *tally) log(t *testing.T) {
	line := func(what string, row *tallyRow) {
		if row != nil {
			t.Logf("%-24s %7d %9d %9d %9d %9d %8d", what, row.runs, row.unopened, row.ended, row.noSpace, row.runs-row.told, row.images)
		}
	}
	t.Logf("%-24s %7s %9s %9s %9s %9s %8s", "", "runs", "not open", "ended", "no space", "unnoticed", "images")
	for _, op := range allOps {
		line(op.String(), c.byOp[op])
	}
	for _, e := range errnos {
		line(e.err.Error(), c.byErr[e.err])
	}
	for _, p := range parts {
		line(string(p), c.byPart[p])
	}
	for _, d := range append([]disk{plain}, otherDisks...) {
		line(d.name, c.byDisk[d.name])
	}
	line("two calls", &c.pairs)
	line("all", &c.all)
	t.Logf("%d more in which no call could fail so", c.missed)
}

// TestEveryFailingCallIsSurvived fails every call of the file system in turn with
// every error that it can have: that call once, all of its kind from then on, or all
// that can; before or after its effect, or in the middle of a read or a write; and
// then closes the log under that, or uses it on. Two calls fail too, the second a few
// calls after the first. Whatever the log then says must be true, and documented of
// the error. All that wait are released. Nothing stays open or goes on. The log opens
// again with what it said that it has.
func TestEveryFailingCallIsSurvived(t *testing.T) {
	t.Parallel()
	c := newTally()
	t.Run("workload", func(t *testing.T) {
		for i, wl := range workloads {
			disks := otherDisks
			if scale.Of(t) == scale.Quick {
				disks = []disk{otherDisks[i%len(otherDisks)]}
			}
			t.Run(wl.name, func(t *testing.T) {
				t.Parallel()
				wl.failEveryCall(t, c, disks)
			})
		}
	})
	c.log(t)
	require.GreaterOrEqual(t, c.all.runs, scale.Pick(t, 100, 1_000, 13_000, 150_000))
	require.GreaterOrEqual(t, c.pairs.runs, scale.Pick(t, 25, 100, 2_000, 40_000))
	require.LessOrEqual(t, c.missed, c.all.runs/20)
	if scale.Of(t) == scale.Quick {
		return // not every call has its turn
	}
	for _, d := range otherDisks {
		require.GreaterOrEqual(t, c.byDisk[d.name].runs, c.all.runs/25, d.name)
	}
	cells := 0
	for _, e := range errnos {
		for _, op := range e.ops {
			cells++
			if op == vfs.Clear && scale.Of(t) == scale.Test {
				continue // there are few such calls, and another one may have had the number of each
			}
			require.NotZero(t, c.cells[op][e.err], "no %v failed with %v", op, e.err)
		}
	}
	require.Equal(t, 127, cells)
}

// failEveryCall runs the workload with every fault, and on the other disks with some of them.
func (wl workload) failEveryCall(t *testing.T, c *tally, disks []disk) {
	base, start := wl.begin(t)
	quiet := func(d disk) (r *run) {
		for _, closes := range []bool{false, true} {
			r = wl.run(t, base, start, d, injected{closes: closes}, (*run).judge)
			require.Empty(t, r.problems, "%s, without a fault:\n%v\n%s", d.name, r.history, r.trace())
		}
		return r
	}
	runs := 0
	try := func(d disk, f injected) *run {
		r := wl.run(t, base, start, d, f, (*run).judge)
		runs++
		c.add(r)
		require.Empty(t, r.problems, "%s, %s: %v of %s, %v:\n%v\n%s",
			wl.name, d.name, r.hit.Op, r.hit.Name, f, r.history, r.trace())
		return r
	}
	rare, common := scale.Pick(t, 6007, 797, 31, 1), scale.Pick(t, 1601, 211, 11, 1) // the latter of EIO and ENOSPC
	pairs, gaps := scale.Pick(t, 2399, 211, 17, 1), 8
	type cell struct {
		op  vfs.Op
		err syscall.Errno
	}
	seen := map[cell]bool{} // each has its turn
	quick := scale.Of(t) == scale.Quick
	for at, call := range quiet(plain).counts {
		for i, f := range faultsAt(at, call) {
			stride := rare
			if f.err == syscall.EIO || f.err == syscall.ENOSPC {
				stride = common
			}
			first := !seen[cell{call.Op, f.err}] && !quick
			if first || (at*31+i)%stride == 0 { // so that each way has its turn at some call
				seen[cell{try(plain, f).hit.Op, f.err}] = true // another call may have had its number
			}
		}
		for i, f := range pairsAt(at, call, gaps) {
			if (at*31+i)%pairs == 0 {
				try(plain, f)
			}
		}
	}
	share := runs / scale.Pick(t, 4, 16, 16, 16) // of each other disk
	for _, d := range disks {
		var ways [][]injected
		for at, call := range quiet(d).counts {
			ways = append(ways, faultsAt(at, call), pairsAt(at, call, gaps))
		}
		all := slices.Concat(ways...)
		// A Pool calls again after EMFILE, which is never returned after the effect of a call.
		// While no descriptor is left it sleeps with a mutex: then the clock of a bubble stands
		// still.
		all = slices.DeleteFunc(all, func(f injected) bool { return f.err == syscall.EMFILE })
		for i := range share {
			try(d, all[(2*i+1)*len(all)/(2*share)])
		}
	}
}

// begin returns what the workload begins on.
func (wl workload) begin(t *testing.T) (base *memfs.Mem, start oracle.View) {
	if wl.before == nil {
		return memfs.NewMem(), oracle.View{First: 1}
	}
	base = wl.before(t)
	synctest.Test(t, func(t *testing.T) {
		var err error
		start, err = oracle.ReadImage(base.Clone(), imageOptions(wl.opts.Recovery))
		require.NoError(t, err)
	})
	return base, start
}

// options returns those of the log that the workload runs on.
func (wl workload) options() wal.Options {
	o := wl.opts
	o.SegmentSize = cmp.Or(o.SegmentSize, faultOptions.SegmentSize)
	o.MaxRecordSize = faultOptions.MaxRecordSize
	o.ReuseLSNs = true
	return o
}

// hangs is how long a run may take in real time.
const hangs = time.Minute

// run runs the workload on the disk with the fault and judges what is left.
func (wl workload) run(t *testing.T, base *memfs.Mem, start oracle.View, d disk, f injected, judge func(*run)) *run {
	guard := time.AfterFunc(hangs, func() {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2)
		panic(fmt.Sprintf("%s, %s, with %v has not returned after %v", wl.name, d.name, f, hangs))
	})
	defer guard.Stop()
	r := newRun(base, start, wl.options(), f)
	if wl.opts.SegmentSize != 0 {
		r.crash.UseZeros()
	}
	r.t = t
	r.disk = d.name
	synctest.Test(t, func(*testing.T) {
		d.use(r)
		if r.openLog() {
			wl.do(r)
			r.rest()
			r.judgeLive()
		}
		judge(r)
	})
	return r
}
