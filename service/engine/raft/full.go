package raft

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/wal"
)

// A write that finds no space or no descriptor stalls its group, and tries again. To raft that is a
// slow disk: the answers wait, and a leader hands over. A stall also holds up later votes, trims
// and snapshots. So a follower drops the records that would not fit, before raft sees them.

// Times, in ticks.
const (
	retryTicks     = 4  // between two attempts of a stalled write
	fullProbeTicks = 40 // between two attempts to send entries to a member in Policy.Full
)

// stall is the state of a write that waits.
type stall struct {
	cause atomic.Pointer[error] // nil: no write waits
	again chan struct{}         // ends the wait

	refused atomic.Int64 // the bytes for which a copy waits: see pausesCopy
	isCopy  bool         // the leader's last message has said so; guarded by Loop.turn
}

// IsShortage reports whether err says that space or descriptors are lacking.
func IsShortage(err error) bool {
	causes := []error{wal.ErrNoSpace, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE}
	return !errors.Is(err, wal.ErrFailed) && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// outlastShortages makes the storage that options will open retry its writes.
func (g *Group) outlastShortages(options *etcdraft.Options) {
	notify := options.Notify
	g.stall.again, options.Retry = make(chan struct{}, 1), g.retry
	options.Notify = func() {
		g.stall.cause.Store(nil)
		notify()
	}
}

// Ballast is space that can be given up.
type Ballast interface {
	// MakeRoom may free space after a write of a group has failed so often. It reports whether it has.
	MakeRoom(group uint64, cause error, attempts int) bool
}

// retry is etcdraft.Options.Retry. Only a running group waits, since no other gets ticks.
func (g *Group) retry(err error, attempts int) bool {
	if !IsShortage(err) {
		return false
	} else if g.Ballast != nil && g.Ballast.MakeRoom(g.ID, err, attempts) {
		return true
	}
	g.loop.turn.Lock()
	running := g.running
	g.loop.turn.Unlock()
	if !running {
		return false
	}
	cause := fmt.Errorf("%s waits to write: %w", g.Name, err)
	if g.stall.cause.Load() == nil {
		g.stall.cause.Store(&cause)
		g.loop.schedule(g) // it may sleep
		g.Logger.Warn("a write waits for space or for a descriptor", "error", err)
	}
	<-g.stall.again
	return true
}

func (s *stall) tryAgain() {
	select {
	case s.again <- struct{}{}:
	default:
	}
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
	l.turn.Lock()
	defer l.turn.Unlock()
	for _, g := range l.awake {
		if err := g.Stall(); err != nil && g.running {
			return err
		}
	}
	return nil
}

func (g *Group) isFull(id uint64) bool { return slices.Contains(g.loop.policy.Full, MemberOf(id)) }

func (g *Group) isShort(id uint64) bool { return slices.Contains(g.loop.policy.Short, MemberOf(id)) }

// lacksRoomToLead reports whether this member refuses appends that another leader would take.
func (g *Group) lacksRoomToLead() bool {
	if g.isFull(g.Self) {
		return true
	} else if g.ID == 0 || !g.isShort(g.Self) || g.loop.policy.Favorite != 0 { // commands may use the reserve
		return false
	}
	next := g.successor()
	return next != 0 && !g.isShort(next) && g.haveRoom(g.seats.Voters)
}

// haveRoom reports whether a majority of some voters is live, and has room for appends.
func (g *Group) haveRoom(voters []uint64) bool {
	roomy := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return g.isShort(id) || !g.isLive(id) })
	return 2*len(roomy) > len(voters)
}

// tickShortage retries a stalled write, and lets a member without room hand over.
func (g *Group) tickShortage() {
	if g.loop.policy.Favorite == 0 && g.lacksRoomToLead() {
		g.transfer(g.successor())
	}
	if g.Stall() == nil {
		return
	}
	for i := range g.writes { // they are slow, but the disk is not stuck
		g.writes[i].began = max(g.writes[i].began, g.ticks-slowTicks)
	}
	if g.ticks%retryTicks == 0 {
		g.stall.tryAgain()
	}
}

// lacksRoomFor reports whether to drop m because a disk is full. Raft repeats lost messages.
func (g *Group) lacksRoomFor(m *raftpb.Message) bool {
	l := g.loop
	switch m.GetType() {
	case raftpb.MsgHeartbeatResp: // it would make the leader read and send the same entries again
		return g.isFull(m.GetFrom()) && g.ID != 0 && g.ticks%fullProbeTicks >= heartbeatTicks &&
			g.progress(m.GetFrom()).State == tracker.StateProbe
	case raftpb.MsgHeartbeat:
		return g.pausesCopy(m, 0)
	case raftpb.MsgApp:
		room := l.policy.Room
		if g.ID == 0 {
			room = l.policy.CommandRoom
		}
		size := bulkOf(m.GetEntries())
		if g.pausesCopy(m, size) {
			return true
		}
		if g.Stall() != nil || size > 0 && room != 0 && l.taken+size > room { // in a stall, answers would pile up
			return true
		}
		l.taken += size
	}
	return false
}

// bulkOf returns the bytes of records and commands. Elections and trims need the other entries.
func bulkOf(entries []*raftpb.Entry) (size int64) {
	for _, e := range entries {
		if isOwn(e) {
			continue
		} else if decoded, err := entry.Decode(e.GetData()); err == nil && decoded.Kind != entry.KindTrim {
			size += int64(len(e.GetData()))
		}
	}
	return size
}
