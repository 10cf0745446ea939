package combined

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file lets the calls of machines race with each other, with saves, with copies, and with a crash.

// racer is a call that the model does not have yet.
type racer struct {
	log    int
	op     oracle.Op
	result oracle.View
	err    error
	seen   oracle.View // by a view after the call
}

// starter starts the goroutines of a race.
type starter struct {
	sync.WaitGroup
	random *rand.Rand
}

func (s *starter) soon(do func()) {
	turns := s.random.IntN(1 << s.random.IntN(7))
	s.Go(func() {
		for range turns {
			runtime.Gosched()
		}
		do()
	})
}

// race makes concurrent calls and saves, and runs beside meanwhile. It cancels some calls, and the saves may fail.
// The next judge takes the calls into the model.
func (h *history) race(beside func()) {
	p, fails := h.program.(*machines), h.oneIn(3)
	p.saves.fail.Store(fails)
	h.disk.OnChange(func(waltest.Call) { runtime.Gosched() })
	all := starter{random: h.random}
	for range 2 + h.random.IntN(8) {
		r := &racer{log: h.random.IntN(len(p.all)), op: oracle.Draw(h.random, oracle.AppendBatch, emptyView)}
		h.racers = append(h.racers, r)
		ctx, cancel := context.WithCancel(h.t.Context())
		defer cancel()
		all.soon(func() {
			r.result, r.err = p.call(ctx, r.log, r.op)
			r.seen, _ = p.Read(r.log) // no state has had the view of an error
		})
		if h.oneIn(3) {
			all.soon(cancel)
		}
	}
	saveErrs := make([]error, h.random.IntN(3))
	for i := range saveErrs {
		m := pick(h, p.all...)
		all.soon(func() { saveErrs[i] = m.Save(h.t.Context()) })
	}
	all.soon(beside)
	all.Wait()
	for _, m := range p.all {
		err := m.Sync(h.t.Context())
		h.require(err == nil || h.disk.Killed(), "Sync: %v", err)
	}
	time.Sleep(10 * time.Millisecond) // a save in the background may wait for others to share its sync
	h.disk.OnChange(nil)
	p.saves.fail.Store(false)

	h.say("saves fail: %t: %v", fails, saveErrs)
	h.countIf(p.saves.interleaved.Swap(false), "call between chunks")
	for _, err := range saveErrs {
		inBackup := p.copyStore != nil && errors.Is(err, wal.ErrNotReady)
		h.require(fails && errors.Is(err, errSave) || !fails && err == nil || inBackup || h.isOfDisk(err), "Save: %v", err)
		h.countIf(fails, "failed save")
	}
	for _, r := range h.racers {
		h.say("log %d: racing %v: %v", r.log, r.op, r.err)
		cancelled := errors.Is(r.err, context.Canceled)
		h.require(r.err == nil || cancelled || errors.Is(r.err, machine.ErrBehind) || h.isOfDisk(r.err), "a call: %v", r.err)
		h.countIf(cancelled && errors.Is(r.err, wal.ErrUnknownOutcome), "cancelled call")
	}
}

// isOfDisk reports whether a trouble of the disk explains err.
func (h *history) isOfDisk(err error) bool {
	return err != nil && h.disk.Killed() || h.isFull && errors.Is(err, wal.ErrNoSpace)
}

func (h *history) countIf(happened bool, check string) {
	if happened {
		h.checks[check]++
	}
}

// settleRace takes the racers of a log into its model, in the order that they have in v.
func (h *history) settleRace(log int, v oracle.View) {
	model := h.logs[log]
	place := func(r *racer) int { return slices.Index(v.Records, r.op.Data[0]) }
	racers := slices.DeleteFunc(slices.Clone(h.racers), func(r *racer) bool { return r.log != log })
	slices.SortFunc(racers, func(a, b *racer) int { return place(a) - place(b) })
	for _, r := range racers {
		if r.err == nil || errors.Is(r.err, wal.ErrUnknownOutcome) && place(r) >= 0 {
			model.Durable(h.begin(log, r.op))
		}
		if r.err == nil {
			h.require(r.result.Equal(model.Now()), "%v has returned\n%v, want\n%v", r.op, r.result, model.Now())
			h.require(r.seen.Last() >= r.result.Last(), "a view after %v has only %v", r.op, r.seen)
		}
	}
	for _, r := range racers {
		h.require(h.had[r.seen.Digest()], "a view has shown a part of a batch, or a change that was not durable: %v", r.seen)
	}
}

func (h *history) raceCalls() {
	h.race(func() {})
	h.judge()
}

// raceOnFullDisk ends once the machines have repeated the saves that failed on purpose. Only a save frees space.
func (h *history) raceOnFullDisk() {
	h.isFull = true
	h.raceCalls()
	h.isFull = false
	for _, m := range h.program.(*machines).all {
		for began := time.Now(); errors.Is(m.Stats().SaveErr, errSave) && time.Since(began) <= 5*time.Minute; {
			time.Sleep(time.Second)
		}
	}
}

func (h *history) raceCrash() {
	h.disk.KillAt(h.random.IntN(60))
	h.race(func() {})
	h.countIf(h.disk.Killed(), "crash in a race")
	h.killAndStart()
}

// raceCopy makes a copy during a race. Its states must lie between those before and after.
func (h *history) raceCopy(take func() error, read func() []oracle.View) {
	before := h.views()
	var err error
	h.race(func() { err = take() })
	h.judge()
	h.must(err)
	for log, v := range read() {
		h.require(h.had[v.Digest()] && v.Last() >= before[log].Last(), "the copy has\n%v, want a state since\n%v", v, before[log])
	}
}

func (h *history) raceBackup() {
	h.must(h.disk.RemoveAll(backupDir))
	h.raceCopy(func() error { return h.program.Checkpoint(backupDir) }, func() []oracle.View {
		h.backup.views = h.readCopy("backup in a race", h.disk, backupDir, h.codecFrom(0))
		return h.backup.views
	})
}

func (h *history) raceUpload() {
	a := h.synced()
	h.raceCopy(func() error { return a.archiver.Sync(h.t.Context()) }, func() []oracle.View {
		disk, _, err := h.restore(archive.RestoreOptions{})
		h.must(err)
		return h.readCopy("point in a race", disk, logDir, h.codecFrom(0))
	})
}
