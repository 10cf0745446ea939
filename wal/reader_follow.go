package wal

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file lets a reader wait for new records.

// Wait waits until there is a next record, and then returns nil. The errors are those of ctx and of
// [Reader.Next]. If the log has failed, and the reader has read all visible records, the error is
// [ErrFailed]. If a read-only log cannot be read, the error is that of [Log.Err].
//
// In a read-only log, Wait makes the reader a follower. From then on Wait and Next stop at [Log.DurableLSN], unless
// Options.ShowUnsynced is set. So a follower calls Wait before its first Next.
func (r *Reader) Wait(ctx context.Context) error {
	for {
		if r.err != nil {
			return r.err
		}
		if r.log == nil {
			return ErrClosed
		}
		r.becomeFollower(ctx)
		news := r.log.chain.News.Arm()
		hidden, err := r.log.lookForNews(ctx)
		if r.hasNext() {
			return nil
		}
		r.err = cmp.Or(r.err, hidden)
		if r.err != nil || err != nil {
			return cmp.Or(r.err, err)
		}
		if err := r.log.awaitNews(ctx, news); err != nil {
			return err
		}
	}
}

func (r *Reader) becomeFollower(ctx context.Context) {
	r.onlyDurable = inner.Of(r.log).FollowsOnlyDurable(ctx)
	r.waits = true
}

// lookForNews returns why no record may follow the visible ones. hidden is the result of hiddenEnd. err is the failure of the
// log, or the error of ctx.
func (l *Log) lookForNews(ctx context.Context) (hidden, err error) {
	if l.viewer == nil {
		return nil, l.failure()
	}
	var hole, failure error
	err = l.viewer.Until(ctx, func() error {
		l.look()
		hole = l.hiddenEnd()
		failure = l.failure()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return hole, failure
}

// newFollower is NewReader for Follow.
func (l *Log) newFollower(ctx context.Context, from LSN) (*follower, error) {
	var r *Reader
	begin := func() (err error) {
		r, err = l.NewReader(from)
		return err
	}
	var err error
	if l.viewer == nil {
		err = begin()
	} else {
		err = l.viewer.Until(ctx, begin)
	}
	if err != nil {
		return nil, err
	}
	r.becomeFollower(ctx)
	return &follower{Reader: r}, nil
}

// Follow is like [Log.Records], and waits for new records at the end of the log. The loop ends with
// an error: that of ctx, or one of [Log.NewReader], [Reader.Next] or [Reader.Wait].
//
// In a read-only log, Follow yields only durable records: see Options.ShowUnsynced.
func (l *Log) Follow(ctx context.Context, from LSN) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		f, err := l.newFollower(ctx, from)
		for err == nil {
			var found bool
			found, err = f.advance(ctx)
			switch {
			case err != nil:
			case !found:
				err = f.Wait(ctx)
			case !yield(f.rec, nil):
				return
			default:
				err = ctx.Err()
			}
		}
		yield(Record{}, err)
	}
}

// follower is the reader of one loop over Follow.
type follower struct {
	*Reader
	buffered int // records that Next reads without the file system
}

// advance is Next, but leaves the look for news to Wait. If ctx ends a read, that goes on, and f must not be used again.
func (f *follower) advance(ctx context.Context) (bool, error) {
	if !f.hasNext() {
		return false, nil
	}
	if ctx.Done() == nil || f.buffered > 0 && f.at != nil {
		f.buffered--
		return f.Next(), nil
	}
	var found bool
	err := inner.Of(f.log).Reads.Do(ctx, func() error {
		found = f.Next()
		f.buffered = f.Buffered()
		return nil
	})
	return err == nil && found, err
}

// awaitNews returns when the log may have changed, or the error of ctx.
func (l *Log) awaitNews(ctx context.Context, news <-chan struct{}) error {
	var tick <-chan time.Time
	if l.viewer != nil {
		timer := time.NewTimer(inner.FollowEvery)
		defer timer.Stop()
		tick = timer.C
	}
	select {
	case <-news:
	case <-tick:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
