package streams_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file plays random calls and faults on a set. It notes what the calls return, and each state
// of the disk. One goroutine makes the calls, while the background work of the set goes on.

// life is the time of one process, from Open to Close.
type life struct {
	*history
	client
	disk   *waltest.Disk
	viewer *streams.Set // nil: not opened yet
	start  picture
	opened tick
	guess  picture // after all calls that are not known to have failed
	hurt   bool    // the disk has had a fault or a limit

	calls      []*call
	unwaited   []*call
	assurances []assurance
	warnings   []tick
	barriers   []barrier
	sights     []sight

	// For the goroutines of the set too.
	running atomic.Pointer[streams.Set]
	limited atomic.Bool
	full    atomic.Bool // the log has met the limit
	failed  atomic.Bool // a call of the file system has failed

	// Owned by OnChange.
	moments []moment
	front   wal.LSN // of the log
	moved   uint64  // records, when the log got that front
}

// barrier is a call that has made all earlier calls durable, unless they have failed.
type barrier struct{ began, ended tick }

// moment is the disk at one time.
type moment struct {
	state                *waltest.State
	at                   tick
	moving, full, failed bool
}

// sight is what a reader has seen.
type sight struct {
	picture
	at  tick
	who string
}

// noteMoment is called before each change of the disk. A move lasts from its first copy until the log
// has dropped the old one.
func (l *life) noteMoment() {
	m := moment{state: l.disk.State(), at: l.clock.Load(), full: l.full.Load(), failed: l.hasFailed()}
	if set := l.running.Load(); set != nil {
		if front := set.Log().FirstLSN(); front != l.front {
			l.front, l.moved = front, set.Moved()
		}
		m.moving = set.Moved() > l.moved
	}
	l.moments = append(l.moments, m)
}

func (l *life) hasFailed() bool {
	if l.disk.Failed() > 0 {
		l.failed.Store(true)
	}
	return l.failed.Load()
}

// yielding lets other goroutines run during calls of the file system, as a real disk does.
func yielding(fsys wal.FS) wal.FS {
	var calls atomic.Int32
	return vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		for range calls.Add(1) % 5 {
			runtime.Gosched()
		}
		return do(int(c.Size))
	})
}

// live opens the set, plays some steps, and closes it.
func (l *life) live() error {
	l.disk.OnChange(func(waltest.Call) { l.noteMoment() })
	if err := l.open(); err != nil {
		return err
	}
	var err error
	for steps := 10 + l.IntN(60); err == nil && steps > 0; steps-- {
		if err = l.step(); errors.Is(l.set.Err(), wal.ErrFailed) {
			steps = min(steps, 3)
		}
	}
	if l.oneIn(4) {
		l.hurt = true
		l.disk.KillAt(l.IntN(3))
		l.note("kill", nil, nil)
	}
	err = errors.Join(err, l.sync("Close", "", l.set.Close))
	for len(l.unwaited) > 0 {
		err = errors.Join(err, l.wait(0))
	}
	if l.viewer != nil {
		err = errors.Join(err, l.excuse(l.viewer.Close()))
	}
	l.disk.OnChange(nil)
	l.noteMoment()
	return err
}

// open opens the set, sometimes after an attempt with a fault.
func (l *life) open() (err error) {
	o := l.options
	o.Log.FS = yielding(l.disk.FS())
	o.Log.Hooks.NoSpace = func(error) { l.full.Store(l.limited.Load()) }
	if l.oneIn(5) {
		l.fault()
	}
	if l.set, err = streams.Open("set", &o); err != nil && l.hurt {
		l.note("Open", nil, err)
		l.heal()
		l.set, err = streams.Open("set", &o)
	}
	if l.opened = l.note("Open", nil, err); err != nil {
		return err
	}
	l.running.Store(l.set)
	if l.start, err = pictureOf(l.set); err != nil && l.hurt {
		l.heal()
		l.start, err = pictureOf(l.set)
	}
	if l.guess = l.start; err != nil {
		return errors.Join(err, l.set.Close())
	}
	return nil
}

func (l *life) step() error {
	switch n := l.IntN(100); {
	case len(l.unwaited) > 5 || n < 8 && len(l.unwaited) > 0:
		return l.wait(l.IntN(len(l.unwaited)))
	case n < 73:
		return l.change()
	case n < 75:
		return l.sync("Set.Sync", "", l.set.Sync)
	case n < 78:
		if st, err := l.set.Stream(l.name()); err == nil {
			return l.sync("Stream.Sync", st.Name(), st.Sync)
		}
	case n < 81:
		return l.reclaim()
	case n < 82:
		return l.checkpoint()
	case n < 86:
		return l.look()
	case n < 90:
		time.Sleep(time.Duration(l.IntN(30)) * time.Millisecond)
	case n < 92:
		l.heal()
	case n < 95:
		l.fault()
	default:
		for range l.IntN(50) {
			runtime.Gosched()
		}
	}
	return nil
}

// excuse returns err, unless the disk may have caused it.
func (l *life) excuse(err error) error {
	if l.hurt && !errors.Is(err, wal.ErrCorrupt) {
		return nil
	}
	return err
}

// fault fills the disk, or makes a later call fail.
func (l *life) fault() {
	if l.hurt = true; l.oneIn(2) {
		free := l.Int64N(max(l.options.Log.KeepFree, 0) + 8<<10)
		l.limited.Store(true)
		l.disk.SetLimit(l.disk.Used() + free + 1)
		l.note("limit", free, nil)
		return
	}
	f := waltest.Fault{At: l.IntN(30), Sticky: l.oneIn(4), After: l.oneIn(3), Short: l.IntN(2) * l.IntN(1500), Err: syscall.EIO}
	kind := []waltest.Op{"any", "change", waltest.Read, waltest.Write, waltest.Write, waltest.Sync}[l.IntN(6)]
	f.Match = func(c waltest.Call) bool { return kind == "any" || kind == "change" && c.Changes() || kind == c.Op }
	if kind == waltest.Write && !l.oneIn(4) {
		f.Err = syscall.ENOSPC
	}
	l.hasFailed()
	l.disk.Fail(f)
	l.note("fail "+string(kind), f, nil)
}

func (l *life) heal() {
	l.hasFailed()
	l.disk.Heal()
	l.disk.SetLimit(0)
	l.limited.Store(false)
	l.full.Store(false)
	l.note("heal", nil, nil)
}

func (l *life) change() error {
	c := &call{request: l.draw(l.guess), ended: notYet, written: notYet, durable: notYet}
	if !l.knows(c.request) {
		return nil
	}
	c.began, l.calls = l.clock.Add(1), append(l.calls, c)
	c.pending, c.err = l.send(c.request)
	l.noteAt(c.began, c.method, c.edits, c.err)
	now := l.clock.Add(1)
	switch {
	case c.err != nil:
		if c.ended, c.refused = now, c.isAsync(); breaksARule(c.err) {
			return nil
		}
		return l.excuse(c.err)
	case c.isAsync():
		l.unwaited = append(l.unwaited, c)
	case l.options.Log.Sync != wal.SyncAlways && (c.method == "Append" || c.method == "AppendBatch"):
		c.ended, c.written = now, now
	default:
		c.ended, c.written, c.durable = now, now, now
	}
	l.expect(c)
	return nil
}

func (l *life) expect(c *call) {
	if p := l.guess.after(c.edits); p != nil {
		l.guess = p
	}
}

func (l *life) wait(i int) error {
	c := l.unwaited[i]
	l.unwaited = slices.Delete(l.unwaited, i, i+1)
	c.err = c.pending.Wait(context.Background())
	if c.ended = l.note("Wait for", c.began, c.err); c.err == nil {
		c.written, c.durable = c.ended, c.ended
		return nil
	}
	l.warnings, l.guess = append(l.warnings, c.ended), l.start
	for _, other := range l.calls {
		if other.err == nil {
			l.expect(other)
		}
	}
	return l.excuse(c.err)
}

// sync calls do, which makes all earlier calls durable and reports the losses of that stream.
func (l *life) sync(method, name string, do func() error) error {
	began := l.clock.Add(1)
	err := do()
	if now := l.note(method, name, err); err != nil {
		l.warnings = append(l.warnings, now)
	} else {
		l.barriers, l.assurances = append(l.barriers, barrier{began, now}), append(l.assurances, assurance{now, name})
	}
	return l.excuse(err)
}

// reclaim makes changes while Reclaim runs.
func (l *life) reclaim() (err error) {
	if l.oneIn(4) {
		l.fault()
	}
	done := make(chan error)
	go func() { done <- l.set.Reclaim(context.Background()) }()
	for range l.IntN(5) {
		for range l.IntN(30) {
			runtime.Gosched()
		}
		err = errors.Join(err, l.change())
	}
	failed := <-done
	l.note("Reclaim", nil, failed)
	return errors.Join(err, l.excuse(failed))
}

// checkpoint makes a copy, and reads it after a power loss.
func (l *life) checkpoint() error {
	began := l.clock.Add(1)
	dir := "copy" + strconv.FormatInt(began, 10)
	defer l.disk.RemoveAll(dir) // it may fail, and then the copy only takes space
	err := l.set.Checkpoint(dir)
	now := l.note("Checkpoint", nil, err)
	if err != nil {
		return l.excuse(err)
	}
	p, err := recovered(l.disk.State().Oldest().Disk(), dir, l.options)
	l.barriers, l.sights = append(l.barriers, barrier{began, now}), append(l.sights, sight{p, now, "the checkpoint"})
	return err
}

// look reads the set, or a read-only one beside it.
func (l *life) look() (err error) {
	set, who := l.set, "the writer"
	if l.oneIn(2) {
		if o := l.options; l.viewer == nil {
			o.Log.FS, o.Log.ReadOnly = l.disk.FS(), true
			if l.viewer, err = streams.Open("set", &o); err != nil {
				return l.excuse(err)
			}
		}
		set, who = l.viewer, "a read-only set"
		time.Sleep(time.Second) // it may be behind
	}
	synctest.Wait()
	p, err := pictureOf(set)
	if now := l.note("look at", who, err); err == nil && (set == l.set || !l.hasFailed()) {
		l.sights = append(l.sights, sight{p, now, who})
	}
	return l.excuse(err)
}

// judge checks the answers of the set, and returns the versions for the moments.
func (l *life) judge() (versions, error) {
	for _, c := range l.calls {
		if c.err != nil {
			continue
		}
		if i := slices.IndexFunc(l.barriers, func(b barrier) bool { return b.began > c.began }); i >= 0 {
			c.written, c.durable = min(c.written, l.barriers[i].ended), min(c.durable, l.barriers[i].ended)
		}
		for _, e := range c.edits {
			if e.create == 0 {
				l.assurances = append(l.assurances, assurance{c.began, e.name})
			}
		}
	}
	all, err := versionsOf(l.start, l.opened, l.calls)
	if err != nil {
		return nil, err
	}
	for _, s := range l.sights {
		if err := s.isOneOf(all.at(s.at, ofKill)); err != nil {
			return nil, fmt.Errorf("%s at %d: %w", s.who, s.at, err)
		}
	}
	return all, silentLoss(l.calls, l.assurances, l.warnings)
}
