package cluster_test

import (
	"context"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const simGroup = "readers"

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

// useAnotherLog creates a log, appends to it, and deletes it.
func useAnotherLog(a *actor) {
	name := fmt.Sprint("log", a.agenda.added)
	created, err := a.ask(a.anyProcess(), func(_ context.Context, e *engine.Engine) error {
		_, err := e.CreateLog(name, &pb.LogConfig{SegmentBytes: wal.MinSegmentSize})
		return err
	})
	a.logf("CreateLog %s: %v", name, err)
	a.check(reason.Of(err) != reason.LogExists, "duplicate: the first CreateLog of %s says %v", name, err)
	if err != nil {
		return
	}
	a.counts["logs created"]++
	a.checkLog(name, created, reason.None)
	if v := a.leaderOf(stream{name, 0}); v != nil {
		a.await(a.send(v, a.newBatch(v.stream, engine.Conditions{})), a.about(10*time.Millisecond))
	}
	if a.oneIn(4) {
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

// commitOffset commits ever higher offsets of one group.
func commitOffset(a *actor) {
	p := a.anyProcess()
	for _, other := range a.up() {
		if other.engine.Coordinator().Here && !a.oneIn(4) {
			p = other
		}
	}
	offsets := []*pb.GroupOffset{{Log: mainLog, Offset: uint64(a.agenda.added), Metadata: fmt.Sprintf("%*s", a.IntN(4000), "")}}
	era, err := a.ask(p, func(_ context.Context, e *engine.Engine) error { return e.CommitOffsets(simGroup, offsets) })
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
	if offsets := e.Group(simGroup).GetOffsets(); len(offsets) > 0 {
		return offsets[0].Offset
	}
	return 0
}
