package wal

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// hookRunner calls the hooks and the handler of the Logger on a goroutine of its own. So a slow one
// delays no commit, and each may use the log. The goroutine runs only while there are calls.
type hookRunner struct {
	hooks Hooks

	mu struct {
		sync.Mutex
		calls   []func() // not begun, oldest first
		running bool     // the goroutine runs
		dropped uint64   // calls
	}
	idle sync.Cond // on mu: the goroutine has ended
}

// These many calls may wait while one of them is slow or hangs.
const (
	maxCalls   = 1 << 10 // if all is well
	maxReports = 1 << 11 // if the call reports an error or a warning
)

func newHookRunner(hooks Hooks) *hookRunner {
	h := &hookRunner{hooks: hooks}
	h.idle.L = &h.mu
	return h
}

// call queues f after all earlier calls, or drops it if too many wait. It never blocks.
func (h *hookRunner) call(f func()) { h.callWithin(maxCalls, f) }

// report is call for errors and warnings, which are dropped last.
func (h *hookRunner) report(f func()) { h.callWithin(maxReports, f) }

func (h *hookRunner) callWithin(most int, f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.calls) >= most {
		h.mu.dropped++
		return
	}
	h.mu.calls = append(h.mu.calls, f)
	if !h.mu.running {
		h.mu.running = true
		go h.run()
	}
}

func (h *hookRunner) droppedCalls() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.dropped
}

func (h *hookRunner) run() {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer func() {
		if len(h.mu.calls) > 0 { // a hook has ended this goroutine, as t.FailNow does in a test
			go h.run()
			return
		}
		h.mu.running = false
		h.idle.Broadcast()
	}()
	for len(h.mu.calls) > 0 {
		f := h.mu.calls[0]
		h.mu.calls = h.mu.calls[1:]
		h.unlocked(f)
	}
}

// unlocked releases mu while it calls f. Requires mu.
func (h *hookRunner) unlocked(f func()) {
	h.mu.Unlock()
	defer h.mu.Lock()
	f()
}

// wait returns when all hooks have been called.
func (h *hookRunner) wait() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.mu.running {
		h.idle.Wait()
	}
}

func (h *hookRunner) rotated(s *chain.Segment) {
	if f := h.hooks.Rotated; f != nil {
		info := infoOf(s)
		h.call(func() { f(info) })
	}
}

func (h *hookRunner) truncated(first, last LSN) {
	if f := h.hooks.Truncated; f != nil {
		h.call(func() { f(first, last) })
	}
}

func (h *hookRunner) damaged(err error) {
	if f := h.hooks.Damaged; f != nil {
		h.report(func() { f(err) })
	}
}

func (h *hookRunner) noSpace(err error) {
	if f := h.hooks.NoSpace; f != nil {
		h.report(func() { f(err) })
	}
}

func (h *hookRunner) failed(err error) {
	if f := h.hooks.Failed; f != nil {
		h.callWithin(math.MaxInt, func() { f(err) })
	}
}

// watch makes l report the calls of disk that have run for after.
func (l *Log) watch(disk *vfs.Watched, after time.Duration) {
	l.disk, l.stuck = disk, newHookRunner(Hooks{})
	disk.Notify(after, func(c vfs.Call, age time.Duration) {
		l.logger.Error("wal: the disk does not answer", "call", c.Op.String(), "path", c.Name, "age", age)
		if f := l.hooks.hooks.Stuck; f != nil {
			l.stuck.call(func() { f(age) })
		}
	})
}

// laterHandler passes log lines to the handler of the caller's Logger through the hookRunner.
type laterHandler struct {
	slog.Handler
	hooks *hookRunner
}

// Enabled does not ask the caller's handler. Handle does that later, on the goroutine of the hooks: its
// Enabled may wait for a lock that its Handle holds while it appends to the log.
func (h laterHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return !warnings.Drops(ctx, h.Handler, level)
}

// Handle never blocks, and always returns nil.
func (h laterHandler) Handle(_ context.Context, r slog.Record) error {
	call := h.hooks.call
	if r.Level >= slog.LevelWarn {
		call = h.hooks.report
	}
	call(func() {
		if h.Handler.Enabled(context.Background(), r.Level) {
			_ = h.Handler.Handle(context.Background(), r)
		}
	})
	return nil
}

func (h laterHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return laterHandler{h.Handler.WithAttrs(attrs), h.hooks}
}

func (h laterHandler) WithGroup(name string) slog.Handler {
	return laterHandler{h.Handler.WithGroup(name), h.hooks}
}
