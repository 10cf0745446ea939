package machine

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// This file ends the waits of a nested call: one that a State, a Store or a view makes. Saves and reliefs wait for that code
// of the user. If it waited for them without a limit, a program that works with free space would hang on a full disk.

// patience is how long a call waits for work that may be waiting for that call.
const patience = 3 * time.Second

var errNested = fmt.Errorf("%w: a State, a Store or a view has called a machine, which must save first. Make that call outside of it", wal.ErrNotReady)

// limitNested returns ctx, unless the call is nested. Then the result also ends after patience, with errNested as its error.
// It reads the stack, so call it only before a wait.
func limitNested(ctx context.Context) (context.Context, context.CancelFunc) {
	if !isNested() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errNested)
	return nestedContext{ctx}, cancel
}

// waitLimit is limitNested for a call that may wait several times, or not at all.
type waitLimit struct {
	ctx    context.Context
	cancel context.CancelFunc // nil: the call has not waited
}

func (l *waitLimit) context() context.Context {
	if l.cancel == nil {
		l.ctx, l.cancel = limitNested(l.ctx)
	}
	return l.ctx
}

func (l *waitLimit) release() {
	if l.cancel != nil {
		l.cancel()
	}
}

type nestedContext struct{ context.Context }

func (c nestedContext) Err() error {
	if context.Cause(c.Context) == errNested {
		return errNested
	}
	return c.Context.Err()
}

// lockToOpen locks mu for the Open of m.
func (d *disk) lockToOpen(m *core) error {
	var limit <-chan time.Time
	if m.nested {
		limit = time.After(patience)
	}
	select {
	case d.mu <- struct{}{}:
		return nil
	case <-limit:
		return errNested
	}
}

// isNested reports whether this goroutine runs code of the user for a machine. All such code runs below catching or View.
func isNested() bool {
	var callers [256]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	own, more := frames.Next()
	prefix := strings.TrimSuffix(own.Function, "isNested")
	for more {
		var f runtime.Frame
		f, more = frames.Next()
		if name, ours := strings.CutPrefix(f.Function, prefix); ours && (name == "catching" || strings.HasSuffix(name, ").View")) {
			return true
		}
	}
	return false
}
