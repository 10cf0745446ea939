package cluster

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// A queue takes a packet while it is below both limits. So a packet of any size fits in an empty
// one.
const (
	maxQueuedBytes   = 64 << 20
	maxQueuedPackets = 16_384
)

// lane is one of the two connections to a member.
type lane int

const (
	urgent lane = iota
	bulk
	lanes
)

// laneOf lets a heartbeat overtake entries. That is safe, since a leader puts no commit index in it
// beyond the entries that the follower has confirmed.
func laneOf(m engine.Message) lane {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgForgetLeader, // the last one asks for a heartbeat
		raftpb.MsgPreVote, raftpb.MsgPreVoteResp, raftpb.MsgVote, raftpb.MsgVoteResp:
		return urgent
	}
	return bulk
}

type route struct {
	name, address string
	lane          lane
}

// sender sends the messages of one route.
type sender struct {
	// Set by Send.
	transport *Transport
	route
	wake chan struct{}

	// Under transport.mu.
	queue  []engine.Packet // may also have messages of the other lane
	queued int             // bytes
	pushed bool            // a packet has come since the last call of retire

	held atomic.Int64 // bytes that run has taken from the queue, and has not written

	// Owned by run.
	spare   []engine.Packet
	warned  time.Time
	down    bool // the last log line said "cannot reach"
	refused bool // the last warning was about more than a hang-up
}

func (s *sender) push(p engine.Packet) {
	s.pushed = true
	if s.queued >= maxQueuedBytes || len(s.queue) >= maxQueuedPackets {
		return
	}
	s.queue = append(s.queue, p)
	for _, m := range p.Messages {
		if laneOf(m) == s.lane {
			s.queued += sizeOf(m)
		}
	}
	s.signal()
}

func (s *sender) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// sizeOf returns about the memory that m holds, in bytes.
func sizeOf(m engine.Message) int {
	size := 200 + len(m.GetSnapshot().GetData())
	for _, e := range m.Entries {
		size += 100 + len(e.GetData())
	}
	return size
}

// take empties the queue. The result is valid until the next call.
func (s *sender) take() []engine.Packet {
	s.transport.mu.Lock()
	defer s.transport.mu.Unlock()
	s.held.Add(int64(s.queued))
	s.queue, s.spare, s.queued = s.spare[:0], s.queue, 0
	return s.spare
}

// retire removes the sender if it got no packet since the last call, and has written all.
func (s *sender) retire() bool {
	s.transport.mu.Lock()
	defer s.transport.mu.Unlock()
	idle := !s.pushed && s.held.Load() == 0
	if s.pushed = false; idle {
		delete(s.transport.mu.senders, s.route)
	}
	return idle
}

func (s *sender) run() {
	ctx := s.transport.ctx
	idle := time.NewTicker(idleAfter / 2)
	defer idle.Stop()
	for s.wait(ctx, idle.C) {
		began := time.Now()
		err := s.connect(idle.C)
		if err == nil || ctx.Err() != nil {
			return
		}
		s.report(err)
		pause := redialEvery
		if !isHangUp(err) {
			pause = time.Second // a refusal needs an operator, and a handshake is expensive
		}
		clear(s.take()) // stale
		s.held.Store(0)
		sleep(ctx, pause-time.Since(began))
	}
}

// wait returns true when there may be packets. It returns false if ctx ends or the sender retires.
func (s *sender) wait(ctx context.Context, idle <-chan time.Time) bool {
	for {
		select {
		case <-s.wake:
			return true
		case <-ctx.Done():
			return false
		case <-idle:
			if s.retire() {
				return false
			}
		}
	}
}

// connect sends packets over one connection until it fails. It returns nil if the sender has
// retired.
func (s *sender) connect(idle <-chan time.Time) error {
	t := s.transport
	raw, err := t.dial(t.ctx, s.address)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(t.ctx)
	defer fail(nil)
	defer closeWith(ctx, raw)()
	conn, err := t.greet(raw, s.name)
	if err != nil {
		return err
	}
	out := &outlet{frames: packetWriter{to: conn, lane: s.lane}}
	t.working.Go(func() { fail(s.watch(conn, &out.window)) })

	for began := time.Now(); ; {
		packets := s.take()
		more, err := out.send(packets)
		clear(packets)
		if err != nil {
			fail(err)
			return context.Cause(ctx)
		}
		s.held.Store(int64(out.backlog.held))
		if more {
			s.signal()
		}
		if s.down && time.Since(began) > pulseEvery && ctx.Err() == nil {
			// A refusal would have come by now.
			s.down = false
			t.config.Logger.Info("reached a member again", "member", s.name, "address", s.address)
		}
		if !s.wait(ctx, idle) {
			return context.Cause(ctx)
		}
	}
}

// watch passes the acceptor's bytes to w. It returns when they stop, or when the certificate is no longer valid.
func (s *sender) watch(conn net.Conn, w *window) error {
	var verified time.Time
	for buffer := make([]byte, 64); ; {
		conn.SetReadDeadline(time.Now().Add(patience))
		n, err := conn.Read(buffer)
		if err != nil {
			return fmt.Errorf("the connection is lost: %w", err)
		}
		for _, b := range buffer[:n] {
			w.hear(b, time.Now())
		}
		if s.held.Load() > 0 {
			s.signal()
		}
		if time.Since(verified) < pulseEvery/2 { // receipts may come by the thousand
			continue
		}
		verified = time.Now()
		if err := s.transport.verify(conn, s.name); err != nil {
			return err
		}
	}
}

// report logs for the urgent lane only. That lane is always busy, and the other one fails with it.
// A refusal after a hang-up is logged at once: the member has come back with wrong settings.
func (s *sender) report(err error) {
	refused := !isHangUp(err)
	if s.lane == urgent && (time.Since(s.warned) >= quietFor || refused && !s.refused) {
		s.warned, s.down, s.refused = time.Now(), true, refused
		s.transport.config.Logger.Warn("cannot reach a member", "member", s.name, "address", s.address, "error", err)
	}
}
