package waltest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// explorer is one execution of a Test. It first records a run of the work, and then cuts the power
// at the recorded moments. So the engine's goroutines need not repeat their order.
type explorer[E io.Closer] struct {
	Test[E]
	initial *memfs.Mem // the files of From
	rand    *rand.Rand
	hung    bool

	verdicts map[trial]bool // of the present run: true if the engine passed

	report   Report
	kinds    map[string]int // indexes of report.Failures, by error and cause
	symptoms map[string]int // the same, by error and lost parts: only the first of each is explained
}

// trial identifies an image and a history within one run.
type trial struct {
	hash          uint64
	acked, unsure int
}

func (m moment) trial(picks []int) trial {
	return trial{m.state.Hash(picks), len(m.history.Acked), len(m.history.Unsure)}
}

func (x *explorer[E]) explore() error {
	calm, ok := x.start(plan{Mishap: watchedSaves})
	if !ok {
		return nil
	}
	if err := x.canFail(calm); err != nil {
		return err
	}
	if run := calm.saves.result(); run.batches > 0 {
		if x.findSharing(run) {
			return nil
		}
		calm, ok = x.start(plan{}) // now saves may run beside Apply
		if !ok {
			return nil
		}
	}
	x.cutAll(calm)
	var plans []plan
	add := func(wanted bool, m mishap) {
		if !wanted {
			return
		}
		targets := calm.trouble.targetsFor(m)
		for _, i := range x.sample(len(targets)) {
			plans = append(plans, plan{m, targets[i], x.rand.Uint64()})
		}
	}
	add(x.Resume, powerLoss)
	add(x.Kill, killed)
	add(x.FillDisk, fullDisk)
	x.restart(calm) // adds the calls of a recovery to the targets
	add(x.FailCalls, failedCall)
	for _, p := range plans {
		x.suffer(p)
	}
	return nil
}

// sample returns the numbers below n, or Sample of them, in ascending order.
func (x *explorer[E]) sample(n int) []int {
	chosen := x.rand.Perm(n)
	if x.Sample > 0 {
		chosen = chosen[:min(n, x.Sample)]
	}
	slices.Sort(chosen)
	return chosen
}

// canFail returns ErrChecksNothing unless the test would notice the loss of all writes.
func (x *explorer[E]) canFail(calm *timeline) error {
	if len(calm.moments) == 1 {
		return fmt.Errorf("%w: the engine did not change the disk; Open must use d, and d.FS() for the log", ErrChecksNothing)
	}
	if h := calm.moments[calm.last()].history; len(h.Acked) == 0 {
		return fmt.Errorf("%w: Work began %d writes, and acknowledged none by w.Do or w.Ack", ErrChecksNothing, len(h.Unsure))
	}
	for _, m := range slices.Backward(calm.moments) { // the last writes may have deleted everything
		err := x.check(x.initial, m.history, nil)
		if x.hung {
			return fmt.Errorf("waltest: on the initial disk: %w", err)
		}
		if err != nil {
			return nil
		}
	}
	return fmt.Errorf("%w: Check accepts the initial disk after acknowledged writes", ErrChecksNothing)
}

// suffer runs the work with a trouble, and restarts the engine.
func (x *explorer[E]) suffer(p plan) {
	if p.Mishap == lateSave {
		x.saveLate(p.Target.Nth)
		return
	}
	tl, ok := x.start(p)
	if !ok {
		return
	}
	if p.Mishap == powerLoss {
		x.reboot(tl)
	} else {
		x.restart(tl)
	}
	if tl.trouble.hit() {
		x.report.Troubles++
	}
}

// start runs the work on the initial disk, and reports whether the test can go on with this run.
func (x *explorer[E]) start(p plan) (*timeline, bool) {
	x.verdicts = map[trial]bool{}
	tl := &timeline{disk: x.boot(x.initial), trouble: &trouble{plan: p, counts: map[target]int{}}}
	return tl, x.live(tl, History{}, x.Work)
}

// restart runs a second process on the disk that the first has left, with its unsynced bytes.
func (x *explorer[E]) restart(tl *timeline) {
	end := tl.moments[tl.last()]
	if !x.try(tl, tl.last(), end.state.Newest()) {
		return
	}
	work := func(E, *Writes) error { return nil }
	if tl.trouble.hit() && (x.Resume || tl.trouble.Mishap == killed) {
		work = x.Work
	}
	tl.disk = tl.disk.Kill()
	tl.disk.SetLimit(0)
	x.live(tl, end.history, work)
}

// reboot runs the work again on an image of the moment at which the trouble hit.
func (x *explorer[E]) reboot(tl *timeline) {
	if !tl.trouble.hit() {
		return
	}
	i := tl.trouble.moment - 1
	m := tl.moments[i]
	picks := (&State{vfs: m.state}).Draw(tl.trouble.Seed).picks
	if x.try(tl, i, picks) {
		tl.trouble.moment = 0
		x.live(&timeline{disk: x.boot(m.state.Image(picks)), trouble: tl.trouble}, m.history, x.Work)
	}
}

// live records one process, and reports whether it ended well. After a trouble it cuts the power.
func (x *explorer[E]) live(tl *timeline, h History, work func(E, *Writes) error) bool {
	t, w := tl.trouble, h.resume()
	first, hitEarlier := len(tl.moments), t.hit()
	t.arm(tl.disk, w, first)
	if t.Mishap == watchedSaves && first == 0 {
		tl.saves = watchSaves(tl.disk, w, t.plan)
	}
	stop := tl.record(tl.disk, w)
	err := x.process(tl.disk, "Work", func(engine E) error { return work(engine, w) })
	tl.disk.Heal()
	stop()
	excused := t.hit() && !hitEarlier && t.Mishap != powerLoss
	if isAbort(err) || err != nil && !excused {
		f := Failure{Err: err, When: t.String(), History: w.history(), plan: t.plan}
		if first > 0 || hitEarlier {
			f.When += ", and the engine was opened a second time"
		}
		x.count(x.kind(f, "no power cut"))
		return false
	}
	if excused || hitEarlier {
		x.cutSome(tl, min(max(first, t.moment), tl.last()))
	}
	return !x.hung
}
