package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// This file finds a point by its time.
//
// The times of the pieces rise, except where the writer's clock has gone back. There a new era begins.
// The clock was wrong on one side of that step, and nothing says on which.

// clockSlack is how far a clock may go back within an era.
const clockSlack = time.Minute

// era is the pieces from first to last. Their times never fall.
type era struct{ first, last uint64 }

// eras returns the eras of the kept points, oldest first.
func (c catalog) eras(ctx context.Context) (list []era, _ error) {
	e := era{c.head.Era, c.head.Last}
	for e.first > c.head.Oldest {
		list = append(list, e)
		e = era{last: e.first - 1}
		for n := e.last; n >= c.head.Oldest; n-- { // any sound piece names its era
			p, err := c.piece(ctx, n)
			if err == nil {
				e = era{p.Era, n}
				break
			}
			if !errors.Is(err, wal.ErrCorrupt) {
				return nil, err
			}
			e.last = n - 1
		}
	}
	list = append(list, era{c.head.Oldest, e.last})
	slices.Reverse(list)
	return list, nil
}

// firstAfter returns the first piece of e that is later than t, or the one after e.
func (c catalog) firstAfter(ctx context.Context, e era, t time.Time) (uint64, error) {
	return c.search(ctx, e.first, e.last, func(p piece) bool { return p.Time.After(t) })
}

// at returns the number of the newest point that is not later than t, or one below Oldest. If several eras
// have one, it takes that with the latest time.
func (c catalog) at(ctx context.Context, t time.Time) (uint64, error) {
	eras, err := c.eras(ctx)
	if err != nil {
		return 0, err
	}
	best := piece{N: c.head.Oldest - 1}
	for _, e := range eras {
		after, err := c.firstAfter(ctx, e, t)
		if err != nil {
			return 0, err
		}
		if after == e.first {
			continue
		}
		p, err := c.piece(ctx, after-1)
		if err != nil {
			return 0, err
		}
		if !p.Time.Before(best.Time) || p.N == c.head.Last && time.Since(t) < clockSlack { // the present has the newest point
			best = p
		}
	}
	return c.upTo(ctx, best.N)
}

// longestSilence tells a log that was idle from a clock that has jumped ahead.
const longestSilence = 30 * 24 * time.Hour

// oldestToKeep returns the number of the point that has the log as it was at t, or an earlier one.
//
// It stops at the first piece that is later than t, in any era. The exception is a time that has not come
// yet, since that would stop retention until then. But the present clock may be the wrong one. It may have
// begun in 1970, and have jumped to a date that is still too early. So a point that is long before t does
// not let such pieces expire.
func (c catalog) oldestToKeep(ctx context.Context, t time.Time) (uint64, error) {
	eras, err := c.eras(ctx)
	if err != nil {
		return 0, err
	}
	found, passesFuture := c.head.Oldest-1, false
	for _, e := range eras {
		after, err := c.firstAfter(ctx, e, t)
		if err != nil {
			return 0, err
		}
		if after > e.first {
			p, err := c.piece(ctx, after-1)
			if err != nil {
				return 0, err
			}
			if !passesFuture || t.Sub(p.Time) <= longestSilence {
				found = p.N
			}
		}
		if after > e.last || e.last == c.head.Last {
			continue
		}
		later, err := c.piece(ctx, after)
		if err != nil {
			return 0, err
		}
		if !later.Time.After(time.Now()) {
			break
		}
		passesFuture = true
	}
	return c.upTo(ctx, found)
}
