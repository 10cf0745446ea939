package waltest

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// abort is a panic or a hang. No trouble of the disk excuses it.
type abort struct{ what, stack string }

func (a abort) Error() string { return a.what + "\n" + a.stack }

// boot returns a disk with a durable copy of m.
func (x *explorer[E]) boot(m *memfs.Mem) *Disk {
	core := memfs.NewCrashFrom(m, x.Sector)
	if x.Rules == Ext4 {
		core.OrderNames()
	}
	return newDisk(core, x.Sector)
}

// check recovers the engine from m, and checks it. If recovery is not nil, it gets the moments of Open.
func (x *explorer[E]) check(m *memfs.Mem, h History, recovery *timeline) error {
	d := x.boot(m)
	opened := func() {}
	if recovery != nil {
		opened = recovery.record(d, h.resume())
	}
	return x.process(d, "Check", func(engine E) error {
		opened()
		return x.Check(engine, h.clone())
	})
}

// process opens the engine, uses it and closes it. The error begins with the step that failed.
// After a hang it does nothing, since the user's functions must not overlap.
func (x *explorer[E]) process(d *Disk, name string, use func(E) error) error {
	if x.hung {
		return nil
	}
	var current atomic.Pointer[string]
	current.Store(&name)
	step := func(name string, fn func() error) error {
		current.Store(&name)
		if err := fn(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	ended, aborted := guard(func() error {
		var engine E
		err := step("Open", func() (err error) {
			engine, err = x.Open(d)
			return err
		})
		if err != nil {
			return err
		}
		err = step(name, func() error { return use(engine) })
		return cmp.Or(err, step("Close", engine.Close))
	})
	select {
	case err := <-ended:
		return err
	case a := <-aborted:
		return fmt.Errorf("%s: %w", *current.Load(), a)
	case <-time.After(x.Timeout):
		x.hung = true
		stacks := make([]byte, 64<<10)
		stacks = stacks[:runtime.Stack(stacks, true)]
		what := fmt.Sprintf("hangs for the Timeout of %v, so the test ends here", x.Timeout)
		return fmt.Errorf("%s: %w", *current.Load(), abort{what, string(stacks)})
	}
}

// guard starts fn on a goroutine. One of the channels tells how it ended.
func guard(fn func() error) (<-chan error, <-chan abort) {
	ended, aborted := make(chan error, 1), make(chan abort, 1)
	go func() {
		returned := false
		defer func() {
			if p := recover(); p != nil {
				aborted <- abort{fmt.Sprint("panic: ", p), string(debug.Stack())}
			} else if !returned {
				aborted <- abort{"ended its goroutine, as t.Fatal does; return an error instead", string(debug.Stack())}
			}
		}()
		ended <- fn()
		returned = true
	}()
	return ended, aborted
}

func isAbort(err error) bool { return errors.As(err, new(abort)) }
