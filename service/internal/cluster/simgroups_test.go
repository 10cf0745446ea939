package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// planGroups leaves out forced promotions, which may lose any change of a group.
func planGroups(s *sim) {
	p := &s.plan
	p.groups, p.producers, p.length = 3, 1, min(p.length, 4*time.Second)
	p.chores = slices.DeleteFunc(p.chores, func(chore string) bool { return chore == "force" })
}

// groupState is what a group has stored. Each change writes a new number, and 0 means none.
type groupState struct {
	main, own  uint64 // the offsets in the main log, and in a log of its own
	generation int32
}

// simGroup is a consumer group with one client.
type simGroup struct {
	name     string
	log      string              // its own; empty while it has none that surely exists
	possible map[groupState]bool // more than one after an unknown outcome
}

// consume changes a group in all ways, and reads it on any member.
func consume(a *actor) {
	g := &simGroup{name: fmt.Sprint("group", len(a.ledger.groups)), possible: map[groupState]bool{{}: true}}
	a.ledger.groups = append(a.ledger.groups, g)
	for a.sleep(a.about(a.plan.think)); !a.calm; a.sleep(a.about(a.plan.think / 2)) {
		oneOf(a.sim, g.commit, g.commit, g.commit, g.join, g.deleteOffset, g.delete, g.changeLog)(a)
		if a.oneIn(2) {
			g.read(a)
		}
	}
}

// change makes a call that turns each state into next(state), and returns its error.
func (g *simGroup) change(a *actor, kind string, next func(groupState) groupState, f func(*engine.Engine) error) error {
	before, after, idle := g.possible, map[groupState]bool{}, false
	for state := range before {
		after[next(state)], idle = true, idle || next(state) == state
	}
	g.possible = maps.Clone(before)
	maps.Copy(g.possible, after)
	p := a.anyCoordinator()
	err := a.call(p, patience, func(context.Context) error { return f(p.engine) })
	switch {
	case err == nil:
		a.note(kind, g.name, p, after)
		if !idle { // a call that finds nothing to change does not wait for earlier ones
			g.possible = after
		}
	case err == errNoAnswer || reason.Of(err) == reason.UnknownOutcome:
		a.note("unknown outcomes in groups", g.name, p, kind, err)
	default:
		a.logf("%s: %s on %v fails: %v", kind, g.name, p, err)
		g.possible = before
	}
	return err
}

func (g *simGroup) commit(a *actor) {
	n := uint64(a.agenda.added)
	offsets := []*pb.GroupOffset{{Log: mainLog, Offset: n}}
	if g.log != "" {
		offsets = append(offsets, &pb.GroupOffset{Log: g.log, Offset: n})
	}
	g.change(a, "offsets committed", func(s groupState) groupState {
		if s.main = n; g.log != "" {
			s.own = n
		}
		return s
	}, func(e *engine.Engine) error { return e.CommitOffsets(g.name, offsets) })
}

func (g *simGroup) join(a *actor) {
	m := &pb.Membership{Generation: int32(a.agenda.added), Members: []*pb.MemberState{{Assignment: make([]byte, a.IntN(500))}}}
	if a.oneIn(4) { // the last member leaves
		m = new(pb.Membership)
	}
	g.change(a, "memberships stored", func(s groupState) groupState { return groupState{s.main, s.own, m.Generation} },
		func(e *engine.Engine) error { return e.SetMembership(g.name, m) })
}

func (g *simGroup) deleteOffset(a *actor) {
	g.change(a, "offsets deleted", func(s groupState) groupState { return groupState{0, s.own, s.generation} },
		func(e *engine.Engine) error { return e.DeleteOffsets(g.name, []*pb.GroupOffset{{Log: mainLog}}) })
}

func (g *simGroup) delete(a *actor) {
	err := g.change(a, "groups deleted", func(groupState) groupState { return groupState{} },
		func(e *engine.Engine) error { return e.DeleteGroup(g.name) })
	a.check(reason.Of(err) != reason.NoSuchGroup || g.possible[groupState{}], "stale refusal: %v, and it has one of %v", err, g.possible)
}

// changeLog creates the log of the group, or deletes it. It never has offsets for two of them.
func (g *simGroup) changeLog(a *actor) {
	if name := g.log; name != "" {
		err := g.change(a, "offsets deleted with their log", func(s groupState) groupState { return groupState{s.main, 0, s.generation} },
			func(e *engine.Engine) error { return e.DeleteLog(name) })
		if err == nil || err == errNoAnswer || reason.Of(err) == reason.UnknownOutcome {
			g.log = ""
		}
	} else if !slices.ContainsFunc(slices.Collect(maps.Keys(g.possible)), func(s groupState) bool { return s.own != 0 }) {
		name = fmt.Sprint("log", a.agenda.added)
		if _, err := a.createLog(name, &pb.LogConfig{SegmentBytes: wal.MinSegmentSize}); err == nil {
			g.log = name
		}
	}
}

func (g *simGroup) read(a *actor) {
	p := a.anyProcess()
	if a.call(p, patience, func(ctx context.Context) error { return p.engine.Barrier(ctx) }) == nil {
		err := g.checkOn(p)
		a.check(err == nil, "wrong group: %v", err)
		a.counts["groups checked"]++
	}
}

// checkOn returns an error unless the changes so far can have left the group as the process has it.
func (g *simGroup) checkOn(p *process) error {
	stored := p.engine.Group(g.name)
	got := groupState{generation: stored.GetMembership().GetGeneration()}
	for _, o := range stored.GetOffsets() {
		if o.Log == mainLog {
			got.main = o.Offset
		} else {
			got.own = o.Offset
		}
	}
	if !g.possible[got] || (stored == nil) != (got == groupState{}) {
		return fmt.Errorf("%v has %s as %v, want one of %v", p, g.name, got, g.possible)
	}
	return nil
}
