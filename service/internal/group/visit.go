package group

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// errReplaced says that a group has changed its type, or was loaded again, between two steps of a request.
var errReplaced = errors.New("the group has changed during the request")

// A visit is a request that may change the partitions of a modern group.
//
// It has three steps. It changes the group under mu. It computes the targets without mu, if they are out of date.
// It then reconciles its member under mu, and waits until that is saved.
type visit struct {
	g          *group
	mg         *modernGroup
	memberID   string
	needsPlan  bool // the targets may be out of date
	awaitsPlan bool // they lack the member's own subscription
}

// visit must follow the first step of a request at once.
func (g *group) visit(memberID string, logs *outline.Logs) visit {
	return visit{g, g.modern, memberID, g.modern.NeedsPlan(logs, time.Now()), g.modern.AwaitsPlan(memberID)}
}

// locked runs a step under mu, unless the group is no longer the one that the request has begun with.
func (v visit) locked(step func() error) error {
	c := v.g.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return kerr.NotCoordinator
	}
	if v.g.modern != v.mg {
		return errReplaced
	}
	defer v.g.advance()
	return step()
}

// finish brings the targets up to date, and runs the last step. It returns once the revision of that step is durable.
func (v visit) finish(ctx context.Context, last func() (modern.Revision, error)) error {
	if v.needsPlan {
		if err := v.plan(ctx); err != nil {
			return err
		}
	}
	var saved <-chan error
	err := v.locked(func() error {
		revision, err := last()
		if err == nil {
			saved = v.mg.waitFor(revision, v.memberID)
		}
		return err
	})
	if err != nil {
		return err
	}
	return await(ctx, saved)
}

// takeTurn reports whether v may plan now. While another request plans, only a member without a target waits.
// The others go on, so that a slow plan cannot end their sessions.
func (v visit) takeTurn(ctx context.Context) (bool, error) {
	select {
	case v.mg.planning <- struct{}{}:
		return true, nil
	default:
	}
	if !v.awaitsPlan {
		return false, nil
	}
	select {
	case v.mg.planning <- struct{}{}:
		return true, nil
	case <-ctx.Done():
		return false, kerr.NotCoordinator
	}
}

// plan computes the targets without mu. The requests that wait meanwhile share the next plan.
func (v visit) plan(ctx context.Context) error {
	if hasTurn, err := v.takeTurn(ctx); !hasTurn {
		return err
	}
	defer func() { <-v.mg.planning }()
	c := v.g.c
	logs := c.store.Outline()
	var plan *modern.Plan
	err := v.locked(func() error {
		if now := time.Now(); v.mg.NeedsPlan(logs, now) {
			plan = v.mg.Plan(logs, now)
		}
		return nil
	})
	if plan == nil {
		return err
	}
	plan.Run(c.mayRead)
	return v.locked(func() error { return v.install(plan) })
}

// install gives the members their targets. It returns an error if the group has no room for the member of v.
func (v visit) install(plan *modern.Plan) error {
	g, mg := v.g, v.mg
	changed, refused, refusal := mg.Install(plan, g.roomFor(g.principal))
	if changed {
		g.c.logger.Info("a group has a new assignment", "group", g.name, "epoch", mg.Epoch(), "members", mg.Members())
	}
	g.noteRemoved(refused, "no room")
	if slices.Contains(refused, v.memberID) {
		return refusal
	}
	return nil
}
