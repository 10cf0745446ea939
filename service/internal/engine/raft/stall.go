package raft

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// stallRetryTicks is the time between two attempts of a stalled write.
const stallRetryTicks = 4

// stall lets a write outlast a shortage of space or descriptors. The storage's writer and the loop share it.
//
//	writing  cause is nil.
//	stalled  The writer has set cause, and waits for retry. The group stays awake, and its ticks signal retry.
//
// A stall ends when the write does. If the group stops, the write gets a last attempt. To raft a stall is a slow
// disk: the answers wait, and a leader hands over. But it never counts as a stuck disk, which would stop the server.
type stall struct {
	cause atomic.Pointer[error]
	retry chan struct{}
}

// Ballast is a reserve of disk space that can be given up.
type Ballast interface {
	// MakeRoom may free space after a write of a group has failed so often. It reports whether it has.
	MakeRoom(group uint64, cause error, attempts int) bool
}

// IsShortage reports whether err says that space or descriptors are lacking.
func IsShortage(err error) bool {
	if errors.Is(err, wal.ErrFailed) {
		return false
	}
	causes := []error{wal.ErrNoSpace, syscall.EMFILE, syscall.ENFILE}
	return vfs.IsFull(err) || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// Stall returns an error while a write waits for space or for a descriptor. Calls that write to the
// storage wait as long, or until the group stops.
func (g *Group) Stall() error {
	if cause := g.stall.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

// Stall returns the first error of [Group.Stall].
func (l *Loop) Stall() error {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	for _, g := range l.awake {
		if err := g.Stall(); err != nil && g.running {
			return err
		}
	}
	return nil
}

// waitToRetry is etcdraft.Options.Retry, and runs outside the loop. Only a running group waits, since no other gets ticks.
func (g *Group) waitToRetry(err error, attempts int) bool {
	if !IsShortage(err) {
		return false
	}
	if g.Ballast != nil {
		freed := g.Ballast.MakeRoom(g.ID, err, attempts)
		if freed {
			return true
		}
	}
	g.loop.stepMu.Lock()
	running := g.running
	g.loop.stepMu.Unlock()
	if !running {
		return false
	}
	cause := fmt.Errorf("%s waits to write: %w", g.Name, err)
	if g.stall.cause.Load() == nil {
		g.stall.cause.Store(&cause)
		g.loop.schedule(g) // it may sleep
		g.Logger.Warn("a write waits for space or for a descriptor", "error", err)
	}
	<-g.stall.retry
	return true
}

func (g *Group) tickStall() {
	if g.Stall() == nil {
		return
	}
	g.writes.limitAge(slowTicks, g.clock.now)
	if g.clock.now%stallRetryTicks == 0 {
		signal(g.stall.retry)
	}
}
