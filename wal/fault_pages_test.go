package wal_test

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// pages is what the system does with pages that a sync could not write.
type pages string

const (
	kept     pages = "kept, and clean"    // ext4, XFS
	reverted pages = "read from the disk" // btrfs
	late     pages = "told at the next sync of the file"
)

// eviction is when the system drops clean pages that the disk lacks, so that they
// are read from it.
type eviction string

const (
	never     eviction = "never"
	atOnce    eviction = "before the log is opened again"
	meanwhile eviction = "while the log is opened again"
	behind    eviction = "when the log is open again"
)

// lostSync is what becomes of a sync that fails, and of what it was for.
type lostSync struct {
	name  string
	pages pages
	lasts lasting // forGood: the process dies before the sync, and no call reports it
	evict eviction
}

var lostSyncs = []lostSync{
	{"kept", kept, once, never},
	{"kept, evicted before Open", kept, once, atOnce},
	{"kept, evicted during Open", kept, once, meanwhile},
	{"kept, evicted behind Open", kept, once, behind},
	{"reverted", reverted, once, never},
	{"told to a descriptor that is gone", kept, forGood, never},
	{"the same, evicted before Open", kept, forGood, atOnce},
	{"the same, evicted during Open", kept, forGood, meanwhile},
	{"told at the next sync", late, once, never},
	{"told late, evicted before Open", late, once, atOnce},
}

// TestWhatOpenHandsOutIsDurableWhateverASyncLost fails each sync in each way that
// systems have: what it was for stays in the page cache, on pages that are clean, and
// may be evicted from there at any time; or is read from the disk again, or is told to
// nobody, or with the next sync. The log is opened again in the same boot, and then the
// power fails: what Open handed out is there.
func TestWhatOpenHandsOutIsDurableWhateverASyncLost(t *testing.T) {
	var mu sync.Mutex
	var images, refused int
	runs := map[string]int{}
	t.Run("workload", func(t *testing.T) {
		for _, wl := range workloads {
			t.Run(wl.name, func(t *testing.T) {
				if wl.name != "together" {
					t.Parallel()
				}
				wl.loseEverySync(t, func(v lostSync, r *run) {
					mu.Lock()
					defer mu.Unlock()
					runs[v.name]++
					images += r.images
					if r.corrupt {
						refused++
					}
				})
			})
		}
	})
	all := 0
	for _, v := range lostSyncs {
		t.Logf("%-36s %6d", v.name, runs[v.name])
		require.GreaterOrEqual(t, runs[v.name], scale.Pick(t, 3, 20, 150, 150), v.name)
		all += runs[v.name]
	}
	t.Logf("%-36s %6d, %d images", "all", all, images)
	t.Logf("after a sync that lied, Open found corruption %d times", refused)
	require.GreaterOrEqual(t, all, scale.Pick(t, 60, 300, 4_000, 10_000))
}

// loseEverySync runs the workload with each sync lost in each way.
func (wl workload) loseEverySync(t *testing.T, count func(lostSync, *run)) {
	base, start := wl.begin(t)
	quiet := wl.run(t, base, start, plain, injected{closes: true}, (*run).judge)
	every, moments := scale.Pick(t, 19, 7, 1, 1), scale.Pick(t, 1, 2, 7, 0)
	n := 0
	for at, c := range quiet.counts {
		if c.Op != vfs.Sync {
			continue
		}
		for _, v := range lostSyncs {
			n++
			if n%every != 0 {
				continue
			}
			d := plain
			if turn := n / every; turn%3 == 0 {
				d = otherDisks[turn/3%len(otherDisks)]
			}
			calls := 1 // of Open, at which pages are evicted
			for call := 0; call < calls; call++ {
				f := injected{at: at, err: syscall.EIO, part: before, lasts: v.lasts, syncs: true, closes: true}
				var open int
				losing := disk{d.name, func(r *run) {
					d.use(r)
					r.pages = v.pages
				}}
				r := wl.run(t, base, start, losing, f, func(r *run) { open = r.judgeLost(v, call) })
				require.Empty(t, r.problems, "%s, %s: sync of %s, %v, %s, at call %d of Open:\n%v\n%s",
					wl.name, d.name, r.hit.Name, f, v.name, call, r.history, r.trace())
				if r.hit.ok {
					count(v, r)
				}
				if v.evict == meanwhile {
					calls = open
				}
				if moments > 0 { // only some of them
					call += open / moments
				}
			}
		}
	}
}

// judgeLost opens the log in the same boot, lets the power fail, and returns how many
// calls Open made. Pages are evicted at the call with the number moment, if they are during Open.
func (r *run) judgeLost(v lostSync, moment int) (opened int) {
	r.pause()
	r.judgeLeaks()
	if v.lasts == forGood { // the pages were written, and that failed, after the process had died
		names, err := r.crash.List("log")
		r.check("List", err)
		for _, name := range names {
			_ = r.crash.FailSync(filepath.Join("log", name))
		}
	}
	dice := rand.New(rand.NewPCG(uint64(r.fault.at), uint64(moment)))
	if v.evict == atOnce {
		r.evict(dice)
	}
	o := r.opts
	o.Sync = wal.SyncAlways
	var made atomic.Int64
	o.FS = wal.Intercept(r.crash, func(vfs.Call) error {
		n := int(made.Add(1)) - 1
		if v.evict == meanwhile && n == moment {
			r.evict(dice)
		}
		return nil
	})
	l, err := wal.Open("log", &o)
	opened = int(made.Load())
	if v.evict == behind {
		r.evict(dice)
	}
	r.images++
	switch {
	case v.pages == late:
		r.judgeLie(l, err, moment)
	case err != nil:
		r.problem("Open: %v", err)
	case v.evict != never || v.pages == reverted:
		r.judgeHandedOut(l, r.history.Bounds().AfterPowerLoss(), moment)
	default:
		r.judgeHandedOut(l, r.history.Bounds().AfterKill(), moment)
	}
	return opened
}

// evict drops some of the clean pages, so that they are read from the disk.
func (r *run) evict(dice *rand.Rand) {
	someStay := dice.IntN(4) > 0
	r.crash.Evict(func(_ string, _ int64, n int) int {
		if someStay && dice.IntN(3) == 0 {
			return -1
		}
		return dice.IntN(n) * dice.IntN(2)
	})
}

// judgeHandedOut requires that the log that Open returned is allowed, that it is the same after
// a power loss, and that it goes on.
func (r *run) judgeHandedOut(l *wal.Log, allowed oracle.Allowed, moment int) {
	v, err := oracle.CheckOpened(l, allowed)
	r.check("Open after the fault", err)
	for _, err := range r.checkCrashes(oracle.Only(v), moment) {
		r.check("after that Open", err)
	}
	v = r.appendAgain(l, v)
	r.judgeDurable("after another append", v)
	r.check("Close after the fault", l.Close())
}

// judgeLie judges a log after a sync that succeeded and did nothing. It may find corruption, at any
// time. Else it is one that a power loss at the time of that sync could have left.
func (r *run) judgeLie(l *wal.Log, openErr error, moment int) {
	errs := []error{openErr}
	if openErr == nil {
		allowed := r.history.AfterLie(r.liedAt)
		_, err := oracle.CheckOpened(l, allowed)
		errs = append(r.checkCrashes(allowed, moment), err)
		_ = l.Close()
	}
	for _, err := range errs {
		if errors.Is(err, wal.ErrCorrupt) {
			r.corrupt = true
		} else {
			r.check("after a sync that lied", err)
		}
	}
}

// checkCrashes returns the oracle's answers for some of the crashes that may happen now.
func (r *run) checkCrashes(allowed oracle.Allowed, seed int) (errs []error) {
	state := r.crash.State()
	state.Each(scale.Pick(r.t, 2, 3, 4, 8), uint64(seed), func(picks []int) bool {
		errs = append(errs, r.checkImage(state, picks, allowed))
		return true
	})
	return errs
}
