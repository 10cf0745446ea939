package streams

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// Follow is like [Stream.Records], and waits for new records at the end of the stream. Appends to
// other streams do not wake it. The loop ends with an error: that of ctx, one of Records, or
// [wal.ErrFailed] once it has read all visible records of a set that has failed.
//
// In a read-only set, Follow stops at [Stream.DurableLSN], unless Options.Log.ShowUnsynced is set.
func (st *Stream) Follow(ctx context.Context, from LSN) iter.Seq2[wal.Record, error] {
	return func(yield func(wal.Record, error) bool) {
		r, err := st.newFollower(ctx, from)
		if err != nil {
			yield(wal.Record{}, err)
			return
		}
		defer r.close()
		r.onlyDurable = inner.Of(st.set.log).FollowsOnlyDurable(ctx)
		w := st.set.watch(r)
		defer w.leave()
		for lsn := from; err == nil; {
			if err = r.wait(ctx, lsn, w); err != nil {
				break
			}
			var record wal.Record
			if record, err = r.record(ctx, lsn); errors.Is(err, wal.ErrNotFound) { // a truncation came between
				err = nil
			} else if err == nil {
				if !yield(record, nil) {
					return
				}
				lsn, err = lsn+1, ctx.Err()
			}
		}
		yield(wal.Record{}, err)
	}
}

// fetchUntil sets r.op to the op at p. If ctx ends a read of the file, that goes on in the background.
func (r *reader) fetchUntil(ctx context.Context, p place) error {
	f := &r.fetcher
	if ctx.Done() == nil {
		defer f.set.confirm()
		return f.fetch(p, &r.op)
	}
	if err := ctx.Err(); err != nil { // an earlier read may still use f
		return err
	}
	if f.next != 0 && f.next <= p.Pos && p.Pos < r.bufferEnd && f.readUpTo(p.Pos) {
		return f.set.decode(p.Pos, f.reader.Record().Data, &r.op)
	}
	return inner.Of(f.set.log).Reads.Do(ctx, func() error {
		defer f.set.confirm()
		err := f.fetch(p, &r.op)
		if f.next != 0 {
			r.bufferEnd = f.next + LSN(f.reader.Buffered())
		}
		return err
	})
}

// newFollower is newReader, but ctx ends the look of a read-only set.
func (st *Stream) newFollower(ctx context.Context, from LSN) (*reader, error) {
	if s := st.set; s.readOnly {
		err := s.lookUntil(ctx, s.refresh)
		if err != nil {
			return nil, err
		}
	}
	st.set.lock()
	defer st.set.mu.Unlock()
	return st.addReader(from)
}

// lookUntil calls look, which reads the directory. It returns the error of ctx if that ends first. look then goes on.
func (s *Set) lookUntil(ctx context.Context, look func()) error {
	return inner.Of(s.log).Reads.Do(ctx, func() error {
		look()
		return nil
	})
}

// isProved reports whether the files prove record lsn durable. It returns false once ctx has ended.
func (st *Stream) isProved(ctx context.Context, lsn LSN) bool {
	var durable LSN
	err := st.set.lookUntil(ctx, func() { durable = st.DurableLSN() })
	return err == nil && lsn <= durable
}

// wait returns nil once the stream has record lsn, and r may read it.
func (r *reader) wait(ctx context.Context, lsn LSN, w *watcher) error {
	st := r.stream
	for {
		ended := context.Cause(w.ctx)
		st.set.lock()
		err, has := st.reaches(lsn, r), lsn < st.next()
		unproved := r.lacksProof(lsn)
		st.set.mu.Unlock()
		if err == nil && has && (!unproved || st.isProved(ctx, lsn)) {
			return nil
		}
		if err = cmp.Or(err, ended); err != nil {
			return st.fail(err)
		}
		var lookAgain <-chan time.Time
		if has { // the proof is no op, so it wakes no loop
			lookAgain = time.After(inner.FollowEvery)
		}
		select {
		case <-r.news:
		case <-lookAgain:
		case <-w.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// lacksProof reports whether r must not read record lsn before the stream knows it to be durable. Requires mu.
func (r *reader) lacksProof(lsn LSN) bool { return r.onlyDurable && lsn > r.stream.proof.durable }

// wake wakes the loops that follow st. Requires mu.
func (st *Stream) wake() {
	for _, r := range st.readers {
		select {
		case r.news <- struct{}{}:
		default:
		}
	}
}

// watcher is the goroutine that applies new ops as long as a loop over Follow runs. Only it waits
// for the log, so a sync wakes no loop of another stream.
type watcher struct {
	set   *Set
	ctx   context.Context // its cause says why no more records come
	end   context.CancelCauseFunc
	loops int // under Set.mu
}

// watch lets r wait for news. The caller must call leave.
func (s *Set) watch(r *reader) *watcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.news = make(chan struct{}, 1)
	w := s.mu.watcher
	if w == nil || w.ctx.Err() != nil {
		w = &watcher{set: s}
		w.ctx, w.end = context.WithCancelCause(inner.ShowUnsynced(context.Background())) // each loop decides for itself
		s.mu.watcher = w
		if !s.closed.Load() { // otherwise the loop ends before it waits
			s.watchers.Go(func() { w.end(w.run()) })
		}
	}
	w.loops++
	return w
}

func (w *watcher) leave() {
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	if w.loops--; w.loops == 0 {
		w.end(nil)
	}
}

func (w *watcher) run() error {
	s := w.set
	for w.ctx.Err() == nil && !s.closed.Load() {
		s.look()
		next, err := s.mu.applied+1, s.mu.viewErr
		s.mu.Unlock()
		if err != nil {
			return err
		}
		r, err := s.log.NewReader(next)
		if err == nil {
			err = r.Wait(w.ctx)
		}
		if err != nil && !isOvertaken(err) {
			return err
		}
	}
	return wal.ErrClosed
}
