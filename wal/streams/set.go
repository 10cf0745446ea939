package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/spin"
	"github.com/tidemark/tidemark/wal"
)

// LSN is the number of a record in its stream.
type LSN = wal.LSN

// Set is an open directory of streams. Its methods are safe for concurrent use.
type Set struct {
	// Set by Open, then read-only.
	log      *wal.Log
	lent     *wal.Log // log, for callers
	dir      string
	options  Options
	sizes    sizes
	codec    *codec.Codec // may be nil
	relaxed  bool         // an append returns before it is durable
	readOnly bool
	logger   *slog.Logger
	barrier  wal.Batch // empty
	close    func() error

	// A goroutine holds order while it hands ops to the log, or reads them in a read-only set. The
	// log may make it wait. It takes order before mu.
	order struct {
		spin.Mutex
		queue
		view
	}

	// orderGate holds one while a goroutine waits for order on behalf of a caller with a context. So
	// cancelled calls do not pile up goroutines while the disk hangs.
	orderGate chan struct{}

	// No goroutine calls the file system while it holds mu.
	mu struct {
		spin.Mutex
		table
		due      due
		givenUp  []located // their segments are gone, or about to go; by position; some may be live no more
		stuck    stuck
		watcher  *watcher // nil: no loop over Follow runs
		viewErr  error    // why the table cannot follow the log. In a writer it stays
		cleanErr error    // why the last background work has failed
	}

	journal *journal // of a writer; set by Open

	broken   atomic.Bool   // a writer has a viewErr
	closed   atomic.Bool   // set under order and mu
	losses   atomic.Uint64 // counts the times that the log has lost ops; set under order
	cleaner  cleaner
	demands  detach.Group // of Reclaim and Rewrite
	marks    marks
	watchers sync.WaitGroup
}

// lock locks mu, and brings the table up to the last visible record of the log. So no append
// has to apply its op.
func (s *Set) lock() {
	s.mu.Lock()
	if s.readOnly || s.mu.viewErr != nil {
		return
	}
	if last := s.log.LastLSN(); last > s.mu.applied {
		err := s.journal.apply(&s.mu.table, last)
		if err == nil && s.mu.applied < last {
			err = errors.New("the log has a record that the set did not append")
		}
		if err != nil {
			s.mu.viewErr = fmt.Errorf("%w: %w", wal.ErrFailed, err)
			s.broken.Store(true)
		}
		if s.mu.due.reached(&s.mu.table) {
			s.cleaner.kick()
		}
	}
}

// catchUp applies the visible ops, and returns why it cannot.
func (s *Set) catchUp() error {
	s.lock()
	defer s.mu.Unlock()
	return s.mu.viewErr
}

// look is lock for a caller that must see the newest state, also in a read-only set.
func (s *Set) look() {
	if s.readOnly {
		s.refresh()
	}
	s.lock()
}

// Create creates an empty stream, and returns once that is durable. Its first record gets the LSN
// first, from 1 to [wal.MaxFirstLSN]. The name is any string of 1 to 255 bytes. To create many
// streams with one sync, use [Batch.Create].
//
// If a stream has that name, the error is fs.ErrExist. The other errors are those of
// [Stream.Append].
func (s *Set) Create(name string, first LSN) (*Stream, error) {
	p := Part{name: name, creates: true, start: first}
	if err := s.change(&p); err != nil {
		return nil, err
	}
	s.lock()
	defer s.mu.Unlock()
	if st := s.mu.byID[p.id]; st != nil {
		return st, nil
	}
	return nil, named(name, ErrDeleted)
}

// Stream returns the stream with that name. All calls return the same pointer, until the stream is
// deleted. If there is none, the error is fs.ErrNotExist. The other errors are [wal.ErrClosed] and,
// in a read-only set, that of [Set.Err].
func (s *Set) Stream(name string) (*Stream, error) {
	s.look()
	defer s.mu.Unlock()
	switch st := s.mu.byName[name]; {
	case s.closed.Load():
		return nil, wal.ErrClosed
	case st == nil:
		return nil, named(name, cmp.Or(s.mu.viewErr, fs.ErrNotExist))
	default:
		return st, nil
	}
}

// OpenOrCreate returns the stream with that name. If there is none, it creates one as [Set.Create]
// does, and its first record gets the LSN first. It never changes an existing stream. Under any
// policy, it returns once the creation of the stream is durable.
//
// Concurrent callers get the same stream. If an earlier call is still creating or deleting a stream of
// that name, OpenOrCreate waits for the outcome. A concurrent Delete may delete the stream that it returns.
//
// The errors are those of Create, but a name that is taken or deleted causes none. An existing stream
// opens on a full disk too. If its creation is durable, it also opens after the log has failed. A
// read-only set creates nothing and waits for nothing: it answers as [Set.Stream] does.
func (s *Set) OpenOrCreate(name string, first LSN) (*Stream, error) {
	p := Part{name: name, creates: true, start: first}
	if err := p.check(s.sizes); err != nil {
		return nil, p.fail(err)
	}
	if s.readOnly {
		return s.Stream(name)
	}
	for {
		st, changing, err := s.lookUp(name)
		switch {
		case err != nil:
			return nil, err
		case changing:
			s.settle(s.newest())
		case st != nil:
			return s.onceDurable(st)
		default:
			st, err = s.Create(name, first)
			if !errors.Is(err, errNameTaken) && !errors.Is(err, ErrDeleted) {
				return st, err
			}
		}
	}
}

// lookUp returns the visible stream with that name, or nil. changing says that the log has accepted a
// creation or a deletion for that name, which is not visible yet.
func (s *Set) lookUp(name string) (st *Stream, changing bool, err error) {
	s.order.Lock()
	defer s.order.Unlock()
	s.lock()
	defer s.mu.Unlock()
	if s.closed.Load() {
		return nil, false, wal.ErrClosed
	}
	st = s.mu.byName[name]
	creating := s.order.creating[name] > s.mu.applied
	deleting := st != nil && st.accepted().deleted
	return st, creating || deleting, s.mu.viewErr
}

// onceDurable returns st once its creation is durable. A relaxed log shows a stream before that.
func (s *Set) onceDurable(st *Stream) (*Stream, error) {
	if st.createdAt <= s.log.DurableLSN() {
		return st, nil
	}
	if err := s.log.WaitDurable(context.Background(), st.createdAt); err != nil {
		return nil, st.fail(err)
	}
	return st, nil
}

// Streams returns all streams, sorted by name.
func (s *Set) Streams() []*Stream {
	s.look()
	list := slices.DeleteFunc(slices.Clone(s.mu.all), func(st *Stream) bool { return st.deleted })
	s.mu.Unlock()
	slices.SortFunc(list, func(a, b *Stream) int { return cmp.Compare(a.name, b.name) })
	return list
}

// Sync returns once all earlier appends to all streams are durable. If the log has lost an append
// that nobody has waited for, Sync returns its error, once: see [Stream.Sync].
func (s *Set) Sync() error { return s.sync(nil) }

// Err returns nil while the set takes appends, and otherwise why not, as [wal.Log.Err] does. In a
// read-only set it returns why the set cannot follow the writer.
func (s *Set) Err() error {
	s.look()
	err := s.mu.viewErr
	s.mu.Unlock()
	return cmp.Or(s.log.Err(), err)
}

// Options returns the options that Open got. SegmentSize, MaxRecordSize and KeepFree have the values
// that the set uses. It may keep more free than that.
func (s *Set) Options() Options { return s.options }

// Log returns the log of the set, for its Stats, Segments, Recovery and holds, and for an archive. Its
// appends and truncations return [wal.ErrOwned]. Leave its Close to the set.
//
// After Open, make your holds again before the first change or Reclaim. The set drops no segment until then.
func (s *Set) Log() *wal.Log { return s.lent }

// Checkpoint copies the set to dir, where it may be opened as a set. It is [wal.Log.Checkpoint],
// with the same promises and errors. The copy has all streams as they were at one moment. If a machine of the
// set has a store, the error is [wal.ErrOwned]: call the machine's Checkpoint.
//
// While a stream has a damaged record that the set has given up, the error is [wal.ErrCorrupt]. An
// earlier checkpoint then stays as it is, since it may have that record. See Usage.Lost.
func (s *Set) Checkpoint(dir string) error {
	if !s.readOnly {
		s.declareIfWhole()
	} else if s.findGivenUp(s.log.FirstLSN()) > 0 { // the root of an older release does not say so
		return streamop.ErrLost
	}
	_, err := s.log.Checkpoint(dir)
	if errors.Is(err, wal.ErrUnreadable) {
		return fmt.Errorf("%w. If no stream needs a record there, Set.Rewrite drops that file", err)
	}
	return err
}

func (s *Set) streamMetas() (metas [][]byte) {
	for _, st := range s.Streams() {
		metas = append(metas, st.Meta())
	}
	return metas
}

// Close makes all earlier appends durable, and unlocks the directory. It works like
// [wal.Log.Close]. If much has changed, it first writes an index, so that the next Open is quick.
func (s *Set) Close() error { return s.close() }

func (s *Set) shutDown() error {
	s.order.Lock()
	s.mu.Lock()
	s.closed.Store(true)
	s.mu.Unlock()
	s.order.Unlock()
	var lost error
	if !s.readOnly {
		s.cleaner.stop()
		s.demands.Wait()
		_ = s.finish(context.Background()) // Open can do without, and the log reports its own failure
		lost = s.takeLoss(nil)
	}
	err := s.log.Close()
	s.watchers.Wait()
	return cmp.Or(err, lost)
}
