package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	mainLog  = "main"
	patience = 4 * time.Second // longer than an engine waits for a majority
	window   = 5               // batches of a producer that a partition remembers
)

// batch is what a client appends. The value of each record begins with the number of its batch.
type batch struct {
	engine.Conditions
	number   int
	stream   stream
	records  []*pb.Record
	packed   entry.Batch
	attempts []*attempt
	acked    bool

	transaction *transaction // or nil
}

func (s *sim) newBatch(id stream, c engine.Conditions) *batch {
	b := &batch{Conditions: c, number: len(s.ledger.batches), stream: id}
	for i := range 1 + s.IntN(3) {
		value := append(fmt.Appendf(nil, "%d.%d", b.number, i), bytes.Repeat([]byte("~"), s.IntN(s.plan.padding))...)
		b.records = append(b.records, &pb.Record{Key: []byte{byte('a' + s.IntN(12))}, Value: value})
	}
	s.pack(b)
	s.ledger.batches = append(s.ledger.batches, b)
	return b
}

func (s *sim) pack(b *batch) {
	var err error
	b.packed, err = entry.Pack(b.records, entry.None)
	s.check(err == nil, "Pack fails: %v", err)
}

func (s *sim) startClients() {
	if s.plan.transactors > 0 {
		s.startTransactors()
		return
	}
	for range s.plan.producers {
		s.spawn(produce)
	}
	s.repeat(3*s.plan.think, appendIf)
	s.repeat(2*s.plan.think, readSome)
	s.repeat(2*s.plan.think, func(a *actor) { a.readFresh(a.anyProcess()) })
	if s.plan.shifts {
		s.repeat(time.Second/2, func(a *actor) { a.auditStatus(a.anyProcess()) })
	}
	if s.plan.trims {
		s.repeat(600*time.Millisecond, trim)
	}
	if s.plan.compacts {
		s.repeat(time.Second, compact)
	}
	for range s.plan.groups {
		s.spawn(consume)
	}
	if s.plan.meta {
		s.repeat(time.Second, useAnotherLog)
		s.repeat(2*s.plan.think, commitOffset)
		s.repeat(2*s.plan.think, checkOffset)
	}
}

// repeat runs a client again and again, until the faults end.
func (s *sim) repeat(pause time.Duration, client func(*actor)) {
	s.spawn(func(a *actor) {
		for a.sleep(a.about(pause)); !a.calm; a.sleep(a.about(pause)) {
			client(a)
		}
	})
}

func (s *sim) anyStream() stream { return stream{mainLog, s.Uint32N(s.plan.partitions)} }

// leaderOf usually returns a member that believes that it leads. It returns nil if it finds none.
func (s *sim) leaderOf(id stream) *view {
	var views []*view
	anyone := !s.calm && s.oneIn(10)
	for _, p := range s.up() {
		if v := p.view(id); v != nil && (v.leads || anyone) && (!p.paused() || s.oneIn(4)) {
			views = append(views, v)
		}
	}
	if len(views) == 0 {
		return nil
	}
	return oneOf(s, views...)
}

// send appends a batch, and does not wait for its ticket.
func (a *actor) send(v *view, b *batch) *attempt {
	t := &attempt{view: v, batch: b}
	b.attempts = append(b.attempts, t)
	a.logf("%v gets batch %d with %d records, %+v", v, b.number, len(b.records), b.Producer)
	err := a.call(v.process, patience, func(ctx context.Context) (err error) {
		if t.ticket, err = v.append(ctx, b); err == nil && v.process.alone {
			t.ticket.Wait(ctx) // or a compaction might commit the batch, before anyone has read it
			a.post(v.process, "step", v.process.step)
		}
		return err
	})
	if err != nil {
		t.finish(err)
	} else {
		v.process.tickets = append(v.process.tickets, t)
		v.process.stepSoon()
	}
	return t
}

// await reports whether the attempt succeeds within limit. Its ticket is checked even after that.
func (a *actor) await(t *attempt, limit time.Duration) bool {
	if !t.done {
		a.wait(limit, func(wake func()) { t.wake = wake })
	}
	return t.done && t.err == nil
}

// producer is an idempotent producer.
type producer struct {
	entry.Producer
	stream stream
	recent []*batch // the last ones, oldest first
	eras   []*era   // in which it has sent batches
}

// produce runs one producer after the other. A producer ends if a forced promotion has lost its
// records. After the faults it repeats a batch once more.
func produce(a *actor) {
	for !a.calm {
		p := &producer{Producer: entry.Producer{ID: 1 + a.Uint64()>>2}, stream: a.anyStream()}
		for goOn := true; goOn; goOn = p.round(a) {
			if a.sleep(a.about(a.plan.think)); a.oneIn(30) { // a trim may pass its batches meanwhile
				a.sleep(a.about(2 * time.Second))
			}
		}
	}
}

// round sends the batches without an ack again, and some new ones. It reports whether to go on.
func (p *producer) round(a *actor) bool {
	v := a.leaderOf(p.stream)
	if v == nil {
		return true
	} else if !slices.Contains(p.eras, v.era) {
		p.eras = append(p.eras, v.era)
	}
	var due []*batch
	if len(p.recent) > 0 && (a.calm || a.oneIn(4)) { // as if an ack had been lost
		if b := oneOf(a.sim, p.recent...); b.acked {
			due = append(due, b)
		}
	}
	for n := oneOf(a.sim, 1, 1, 2, 4); len(due) == 0 && n > 0 && (len(p.recent) < window || p.recent[0].acked); n-- {
		b := a.newBatch(p.stream, engine.Conditions{Producer: p.Producer})
		p.Sequence += uint32(len(b.records))
		p.recent = append(p.recent[max(0, len(p.recent)+1-window):], b)
	}
	for _, b := range p.recent {
		if !b.acked {
			due = append(due, b)
		}
	}
	var last *attempt
	for i, b := range due {
		if last = a.send(v, b); i == 0 && reason.Of(last.err) == reason.SequenceGap {
			a.check(len(p.eras) > 1, "forgotten producer: %v refuses batch %d: %v", v, b.number, last.err)
			return false
		} else if last.err != nil && !a.oneIn(4) {
			break
		}
	}
	return !a.await(last, a.about(oneOf(a.sim, 10*time.Millisecond, time.Second))) || !a.calm
}

// appendIf appends once, without a producer. Usually it expects an offset.
func appendIf(a *actor) {
	v := a.leaderOf(a.anyStream())
	if v == nil {
		return
	}
	var c engine.Conditions
	if !a.oneIn(4) {
		c.Expect = new(oneOf(a.sim, v.end(), v.end(), v.bounds.Next, v.end()/2))
	}
	floor := v.end()
	t := a.send(v, a.newBatch(v.stream, c))
	if a.await(t, time.Second); reason.Of(t.err) == reason.Conflict {
		a.counts["conflicts"]++
		next := reason.InfoOf(t.err).Actual
		a.check(next >= floor && next != *c.Expect, "stale refusal: %v says %v, and %d records were committed", v, t.err, floor)
	}
}

// readSome reads on any member.
func readSome(a *actor) {
	v := a.anyProcess().view(a.anyStream())
	if v == nil || v.process.paused() || a.ledger.rolledBack {
		return
	}
	if b, err := v.Bounds(); err == nil {
		v.update(b)
		from := b.Start + a.Uint64N(b.HighWatermark-b.Start+1)
		v.read(from, min(from+8, b.HighWatermark))
	}
}

// readFresh checks that a linearizable read on a member sees all that any member had shown before.
func (a *actor) readFresh(p *process) {
	v := p.view(a.anyStream())
	if v == nil {
		return
	}
	end, start := v.end(), v.trimmed
	if a.oneIn(4) {
		err := a.call(p, patience, func(context.Context) error {
			cursor, err := v.Cursor(end)
			if err == nil {
				cursor.Close()
			}
			return err
		})
		a.check(reason.Of(err) != reason.BeyondEnd, "stale read: %v says %v, and %d records were committed", v, err, end)
		return
	}
	var b engine.Bounds
	err := a.call(p, a.about(time.Second), func(ctx context.Context) (err error) {
		if err = v.ReadBarrier(ctx); err == nil {
			b, err = v.Bounds()
		}
		return err
	})
	if err == nil {
		a.note("linearizable reads", v, b)
		a.check(b.HighWatermark >= end && b.Start >= start, "stale read: %v has %+v, want at least %d to %d", v, b, start, end)
	}
}

func trim(a *actor) {
	v := a.leaderOf(a.anyStream())
	if v == nil {
		return
	}
	before, start := v.end()-min(v.end(), a.Uint64N(6)), uint64(0)
	a.ledger.trims[v.stream] = max(a.ledger.trims[v.stream], before)
	err := a.call(v.process, time.Second, func(ctx context.Context) (err error) {
		start, err = v.Trim(ctx, before)
		return err
	})
	a.check(reason.Of(err) != reason.BeyondEnd, "stale refusal: a trim of %v before %d says %v", v, before, err)
	if err == nil {
		a.note("trims", v, before, start)
		a.check(start >= before, "wrong offsets: a trim of %v before %d returns %d", v, before, start)
		v.trimmed = max(v.trimmed, start)
	}
}

func compact(a *actor) {
	p := a.anyProcess()
	if a.call(p, patience, func(ctx context.Context) error { return p.engine.CompactLog(ctx, mainLog) }) == nil {
		a.note("compactions", p)
	}
}
