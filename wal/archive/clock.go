package archive

import (
	"context"
	"slices"
	"time"
)

// This file finds a point by its time.
//
// The times of the pieces rise, except where the writer's clock has gone back. There a new era begins.
// The clock was wrong on one side of that step, and nothing says on which. But a time that has not come
// yet is wrong. So such pieces hide no later ones, and all other pieces do.

// clockSlack is how far a clock may go back within an era.
const clockSlack = time.Minute

// era is the pieces from first to last. Their times never fall.
type era struct{ first, last uint64 }

// eras returns the eras of the kept points, oldest first.
func (c catalog) eras(ctx context.Context) (list []era, _ error) {
	e := era{c.head.Era, c.head.Last}
	for e.first > c.head.Oldest {
		list = append(list, e)
		before, err := c.piece(ctx, e.first-1)
		if err != nil {
			return nil, err
		}
		e = era{before.Era, before.N}
	}
	list = append(list, era{c.head.Oldest, e.last})
	slices.Reverse(list)
	return list, nil
}

// at returns the number of the newest point that is not later than t, or one below Oldest.
func (c catalog) at(ctx context.Context, t time.Time) (uint64, error) {
	eras, err := c.eras(ctx)
	if err != nil {
		return 0, err
	}
	found := c.head.Oldest - 1
	for _, e := range eras {
		after, err := c.search(ctx, e.first, e.last, func(p piece) bool { return p.Time.After(t) })
		if err != nil {
			return 0, err
		}
		if after > e.first {
			found = after - 1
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
	}
	return c.upTo(ctx, found)
}

// longestSilence tells a log that was idle from a clock that was not set.
const longestSilence = 365 * 24 * time.Hour

// oldestToKeep is at for retention. A clock may begin in 1970, and then jump to a date that is still too
// early. All true points are then in its future, and must not expire because of the point from 1970.
func (c catalog) oldestToKeep(ctx context.Context, t time.Time) (uint64, error) {
	n, err := c.at(ctx, t)
	if err != nil || n <= c.head.Oldest || c.head.Era <= c.head.Oldest {
		return n, err
	}
	p, err := c.piece(ctx, n)
	if err == nil && t.Sub(p.Time) > longestSilence {
		n = c.head.Oldest
	}
	return n, err
}
