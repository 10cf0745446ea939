package raft

import (
	"bytes"
	"context"
	"encoding/binary"

	etcd "go.etcd.io/raft/v3"
)

const (
	readRetryTicks   = 4  // raft may drop a request silently
	readTimeoutTicks = 60 // until a barrier fails
)

// read is one ReadIndex request.
//
//	next      It is Group.mu.nextRead. Each new barrier joins it.
//	asked     The loop has taken it, and repeats the request until the leader answers.
//	answered  It has the leader's commit index, and waits until the machine is there.
//	done      The machine is there, the time is up, or the group has stopped.
//
// No barrier joins a read that the loop has taken. So the leader's answer is newer than the start of each of its barriers.
type read struct {
	id [16]byte

	// Guarded by Loop.stepMu.
	askedAt  int // a tick
	answered bool
	index    uint64

	done chan struct{}
	err  error // written before done is closed
}

func (r *read) finish(err error) {
	r.err = err
	close(r.done)
}

// readQueue has the reads that are asked or answered.
type readQueue []*read

func (q *readQueue) noteAnswers(states []etcd.ReadState) {
	for _, s := range states {
		for _, r := range *q {
			if !r.answered && bytes.Equal(r.id[:], s.RequestCtx) {
				r.answered = true
				r.index = s.Index
			}
		}
	}
}

// finish ends the reads that have succeeded or timed out.
func (q *readQueue) finish(machineIndex uint64, now int) {
	all := *q
	open := all[:0]
	for _, r := range all {
		switch {
		case r.answered && r.index <= machineIndex:
			r.finish(nil)
		case now-r.askedAt >= readTimeoutTicks:
			r.finish(ErrNoMajority)
		default:
			open = append(open, r)
		}
	}
	clear(all[len(open):])
	*q = open
}

func (q *readQueue) fail(err error) {
	for _, r := range *q {
		r.finish(err)
	}
	*q = nil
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

// takeNextRead moves the next read into g.reads, and returns it. It returns nil if there is none.
func (g *Group) takeNextRead() *read {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.mu.nextRead
	if r == nil {
		return nil
	}
	g.mu.nextRead = nil
	r.askedAt = g.clock.now
	g.reads = append(g.reads, r)
	return r
}

func (g *Group) beginRead() {
	r := g.takeNextRead()
	if r != nil {
		g.requestReadIndex(r)
	}
}

func (g *Group) retryReads() {
	for _, r := range g.reads {
		if (g.clock.now-r.askedAt)%readRetryTicks == 0 {
			g.requestReadIndex(r)
		}
	}
}

func (g *Group) requestReadIndex(r *read) {
	if !r.answered && g.mayRead() {
		g.node.ReadIndex(r.id[:])
	}
}

// mayRead reports whether it is safe to pass a ReadIndex request to raft. With only one voter, raft
// answers at once, even if a crash has lowered the commit index.
func (g *Group) mayRead() bool {
	status := g.node.BasicStatus()
	return status.RaftState != etcd.StateLeader || g.log.applied.term == status.GetTerm()
}
