package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

// Point is a point that can be restored.
type Point struct {
	Cursor *pb.BackupCursor
	series *series
	older  []*series
	newer  []*series
	at     time.Time // zero: no record after the point is wanted
}

// Find returns the newest point that is not after the time at. If at is zero, it returns the newest one.
// If at is the [Result].AsOf of a run, it returns the point of that run, although that has ended later.
func Find(ctx context.Context, store archive.Store, at time.Time) (*Point, error) {
	all, err := list(ctx, archive.Patient(store), "")
	if err != nil {
		return nil, err
	} else if len(all) == 0 {
		return nil, reason.New(reason.Invalid, "there is no backup: no object has a name like %s; check the path", new(series{id: 1}).name(1))
	}
	var unsure error // a damaged piece may hide a better point
	for i, s := range slices.Backward(all) {
		if c, err := s.runOf(ctx, at); err != nil {
			return nil, err
		} else if c != nil {
			return &Point{Cursor: c, series: s, older: all[:i]}, nil
		}
		c, damage, err := s.search(ctx, func(c *pb.BackupCursor) bool { return at.IsZero() || c.TimeMs <= at.UnixMilli() })
		if at.IsZero() && damage != nil { // the caller must choose an earlier point
			return nil, withEarlier(damage, c)
		}
		if err == nil && c.GetPoint() != 0 && !IsPoint(c) {
			var p Piece
			p, err = s.get(ctx, c.Point)
			c = p.Cursor
		}
		switch {
		case err != nil:
			return nil, err
		case !IsPoint(c):
			unsure = errors.Join(unsure, damage)
		case unsure != nil && at.UnixMilli() > c.TimeMs && c.Number == s.last:
			return nil, withEarlier(unsure, c)
		default:
			return &Point{c, s, all[:i], all[i+1:], at}, nil
		}
	}
	if unsure != nil {
		return nil, unsure
	} else if at.IsZero() {
		return nil, reason.New(reason.Invalid, "no run of the backup has ended yet")
	}
	return nil, reason.New(reason.Invalid, "the backup has no point at or before %s%s", formatTime(at.UnixMilli()), oldest(ctx, all))
}

// oldest names the time of the oldest whole point, if it finds one.
func oldest(ctx context.Context, all []*series) string {
	for _, s := range all {
		if p, err := s.get(ctx, s.last); err == nil && p.Cursor.FirstWholeMs != 0 {
			return "; its oldest one is at " + formatTime(p.Cursor.FirstWholeMs)
		}
	}
	return ""
}

// runOf returns the point of the run that began exactly at the time at, or nil.
func (s *series) runOf(ctx context.Context, at time.Time) (*pb.BackupCursor, error) {
	ms := at.UnixMilli()
	if at.IsZero() || !at.Equal(time.UnixMilli(ms)) {
		return nil, nil
	}
	c, _, err := s.search(ctx, func(c *pb.BackupCursor) bool { return c.BeganMs <= ms })
	if !IsPoint(c) || c.BeganMs != ms {
		return nil, err
	}
	return c, nil
}

// search returns the cursor of the last piece that is early enough, or nil. It counts a
// damaged piece as a later one, and returns the damage.
func (s *series) search(ctx context.Context, isEarly func(*pb.BackupCursor) bool) (found *pb.BackupCursor, damage, err error) {
	low, high := uint64(1), s.last
	for probe := high; low <= high; probe = (low + high) / 2 {
		switch p, err := s.get(ctx, probe); {
		case reason.Of(err) == reason.Corrupt:
			high, damage = probe-1, err
		case err != nil:
			return nil, nil, err
		case isEarly(p.Cursor):
			low, found = probe+1, p.Cursor
		default:
			high = probe - 1
		}
	}
	return found, damage, nil
}

// withEarlier adds the time of a point that a restore may still reach.
func withEarlier(err error, c *pb.BackupCursor) error {
	if reason.Of(err) != reason.Corrupt {
		return err
	} else if !IsPoint(c) {
		return fmt.Errorf("%w; --at may reach an earlier point", err)
	}
	return fmt.Errorf("%w; for an earlier point, use --at %s", err, formatTime(c.TimeMs))
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// Series returns the number of the series.
func (p *Point) Series() uint64 { return p.series.id }

// Older returns the end of an older series that has had a whole point, if this series has had none. That
// series may have the records that have been damaged since. The time is zero if Older finds none.
func (p *Point) Older(ctx context.Context) time.Time {
	if p.Cursor.FirstWholeMs != 0 {
		return time.Time{}
	}
	for _, s := range slices.Backward(p.older) {
		last, err := s.get(ctx, s.last)
		if c := last.Cursor; err == nil && c.ClusterId == p.Cursor.ClusterId && c.FirstWholeMs != 0 {
			return time.UnixMilli(c.TimeMs).UTC()
		}
	}
	return time.Time{}
}

// Catalog returns the piece with the catalog of the point.
func (p *Point) Catalog(ctx context.Context) (Piece, error) {
	return p.series.get(ctx, p.Cursor.Catalog)
}

// Pieces yields the pieces of the series up to the point. If the time of Find is after the point, it goes
// on until a run has copied all records before that time. That run may begin a later series of the cluster.
func (p *Point) Pieces(ctx context.Context) iter.Seq2[Piece, error] {
	return func(yield func(Piece, error) bool) {
		var reached *pb.BackupCursor // the last point up to p
		at := p.at.UnixMilli()
		for _, s := range append([]*series{p.series}, p.newer...) {
			var previous uint64
			for number := uint64(1); number <= s.last; number++ {
				piece, err := s.get(ctx, number)
				c := piece.Cursor
				if err == nil && c.Previous != previous {
					err = Damaged(piece.Name, "it does not continue the piece before it")
				}
				if err != nil {
					yield(piece, withEarlier(err, reached))
					return
				}
				if s != p.series && c.ClusterId != p.Cursor.ClusterId {
					break
				}
				previous = Link(piece.Stored.Cursor)
				piece.Late = s != p.series || number > p.Cursor.Number
				switch {
				case !yield(piece, nil):
					return
				case piece.Late:
					if IsPoint(c) && at < c.BeganMs {
						return
					}
				case number == p.Cursor.Number && at <= c.TimeMs:
					return
				case IsPoint(c):
					reached = c
				}
			}
		}
	}
}
