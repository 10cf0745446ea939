package raft

import (
	"context"
	"encoding/binary"
	"slices"

	etcd "go.etcd.io/raft/v3"
)

const (
	readRetryTicks = 4  // raft may drop a request silently
	readTicks      = 60 // until a barrier fails
)

// read is one ReadIndex request. The barriers that begin before the loop sends it share it.
type read struct {
	id       [16]byte
	began    int // a tick
	answered bool
	index    uint64

	done chan struct{}
	err  error // written before done
}

// Barrier returns once the machine has applied all entries that were committed before the call. A
// majority confirms the leader for each call, so no clock is trusted.
func (g *Group) Barrier(ctx context.Context) error {
	g.mu.Lock()
	if g.mu.stopped {
		g.mu.Unlock()
		return ErrStopped
	}
	if g.mu.nextRead == nil {
		count := g.mu.readID[8:]
		binary.LittleEndian.PutUint64(count, binary.LittleEndian.Uint64(count)+1)
		g.mu.nextRead = &read{id: g.mu.readID, done: make(chan struct{})}
		g.loop.schedule(g)
	}
	r := g.mu.nextRead
	g.mu.Unlock()

	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *Group) takeRead() *read {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.mu.nextRead
	if g.mu.nextRead = nil; r != nil {
		r.began, g.reads = g.ticks, append(g.reads, r)
	}
	return r
}

func (g *Group) beginRead() {
	if r := g.takeRead(); r != nil {
		g.ask(r)
	}
}

func (g *Group) ask(r *read) {
	if !r.answered && g.mayRead() {
		g.node.ReadIndex(r.id[:])
	}
}

// mayRead reports whether it is safe to pass a ReadIndex request to raft. With only one voter, raft
// answers at once, even if a crash has lowered the commit index.
func (g *Group) mayRead() bool {
	status := g.node.BasicStatus()
	return status.RaftState != etcd.StateLeader || g.applied.term == status.GetTerm()
}

func (g *Group) noteReads(states []etcd.ReadState) {
	for _, s := range states {
		for _, r := range g.reads {
			if !r.answered && string(r.id[:]) == string(s.RequestCtx) {
				r.answered, r.index = true, s.Index
			}
		}
	}
}

func (g *Group) retryReads() {
	for _, r := range g.reads {
		if (g.ticks-r.began)%readRetryTicks == 0 {
			g.ask(r)
		}
	}
}

func (g *Group) finishReads() {
	g.reads = slices.DeleteFunc(g.reads, func(r *read) bool {
		switch {
		case r.answered && r.index <= g.shown:
		case g.ticks-r.began >= readTicks:
			r.err = ErrNoMajority
		default:
			return false
		}
		close(r.done)
		return true
	})
}

func (g *Group) failReads() {
	g.takeRead()
	for _, r := range g.reads {
		r.err = ErrStopped
		close(r.done)
	}
	g.reads = nil
}
