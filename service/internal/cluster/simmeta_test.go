package cluster_test

import (
	"context"
	"fmt"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const mainGroup = "readers"

// ask is like call, and also returns the era of the answer. If the process changes its era
// meanwhile, the answer proves nothing, and the error is errNoAnswer.
func (a *actor) ask(p *process, f func(context.Context, *engine.Engine) error) (*era, error) {
	before := p.era()
	err := a.call(p, patience, func(ctx context.Context) error { return f(ctx, p.engine) })
	if p.ended() || p.era() != before {
		err = errNoAnswer
	}
	return before, err
}

// planWide has 10 partitions in the main log. Other logs with 40 more come and go.
func planWide(s *sim) {
	p := &s.plan
	p.servers, p.partitions, p.width, p.length, p.syncTime = 3, 10, 40, min(p.length, 2*time.Second), time.Millisecond/2
	p.meta, p.early = false, false
}

// useWideLogs begins a client that ends early, because each wide log takes long to simulate.
func useWideLogs(a *actor) {
	a.spawn(func(a *actor) {
		for n := oneOf(a.sim, 1, 1, 2); !a.calm && a.counts["logs created"] < n; a.sleep(100 * time.Millisecond) {
			useAnotherLog(a)
		}
	})
}

// createLog returns the era in which it has created a log.
func (a *actor) createLog(name string, config *pb.LogConfig) (*era, error) {
	created, err := a.ask(a.anyProcess(), func(_ context.Context, e *engine.Engine) error {
		_, err := e.CreateLog(name, config)
		return err
	})
	a.logf("CreateLog %s: %v", name, err)
	a.check(reason.Of(err) != reason.LogExists, "duplicate: the first CreateLog of %s says %v", name, err)
	if err == nil {
		a.counts["logs created"]++
	}
	return created, err
}

// useAnotherLog creates a log, appends to it, and deletes it.
func useAnotherLog(a *actor) {
	name, width := fmt.Sprint("log", a.agenda.added), max(a.plan.width, 1)
	config := &pb.LogConfig{Partitions: width, SegmentBytes: wal.MinSegmentSize}
	if width > 1 && a.oneIn(2) {
		config.Partitions = 1 + a.Uint32N(width-1)
	}
	created, err := a.createLog(name, config)
	if err != nil {
		return
	}
	a.checkLog(name, created, reason.None)
	if config.Partitions < width {
		_, err := a.ask(a.anyProcess(), func(_ context.Context, e *engine.Engine) error {
			_, err := e.UpdateLog(name, &pb.LogConfig{Partitions: width, SegmentBytes: wal.MinSegmentSize})
			return err
		})
		if a.logf("UpdateLog %s: %v", name, err); err == nil {
			a.counts["logs widened"]++
		}
	}
	for n := uint32(0); n < width; n += 7 {
		if v := a.leaderOf(stream{name, n}); v != nil {
			a.await(a.send(v, a.newBatch(v.stream, engine.Conditions{})), a.about(10*time.Millisecond))
		}
	}
	if width == 1 && a.oneIn(4) {
		return
	}
	deleted, err := a.ask(a.anyProcess(), func(_ context.Context, e *engine.Engine) error { return e.DeleteLog(name) })
	if a.logf("DeleteLog %s: %v", name, err); err == nil {
		a.counts["logs deleted"]++
		a.checkLog(name, deleted, reason.NoSuchLog)
	}
}

// checkLog looks for a log on any member, after a barrier.
func (a *actor) checkLog(name string, in *era, want reason.Reason) {
	p := a.anyProcess()
	var found error
	era, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error {
		err := e.Barrier(ctx)
		_, found = e.Log(name)
		return err
	})
	if err == nil && era == in {
		a.check(reason.Of(found) == want, "stale read: %v says %v about log %s, want %v", p, found, name, want)
	}
}

// anyCoordinator usually returns a process that believes that it leads the meta log.
func (a *actor) anyCoordinator() *process {
	p := a.anyProcess()
	for _, other := range a.up() {
		if other.engine.Coordinator().Here && !a.oneIn(4) {
			p = other
		}
	}
	return p
}

// commitOffset commits ever higher offsets of one group.
func commitOffset(a *actor) {
	p := a.anyCoordinator()
	offsets := []*pb.GroupOffset{{Log: mainLog, Offset: uint64(a.agenda.added), Metadata: fmt.Sprintf("%*s", a.IntN(4000), "")}}
	era, err := a.ask(p, func(_ context.Context, e *engine.Engine) error { return e.CommitOffsets(mainGroup, offsets) })
	if err == nil {
		a.note("offsets committed", p, offsets[0].Offset)
		era.committed = offsets[0].Offset
	}
}

func checkOffset(a *actor) {
	p := a.anyProcess()
	want, got := p.era().committed, uint64(0)
	_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error {
		err := e.Barrier(ctx)
		got = committedOffset(e)
		return err
	})
	if err == nil {
		a.check(got >= want, "stale read: %v has the group at offset %d, want at least %d", p, got, want)
	}
}

func committedOffset(e *engine.Engine) uint64 {
	if offsets := e.Group(mainGroup).GetOffsets(); len(offsets) > 0 {
		return offsets[0].Offset
	}
	return 0
}
