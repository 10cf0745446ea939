package store

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
)

// Options are the options of [Open]. The zero value works.
type Options struct {
	FS          wal.FS
	Codec       *wal.Codec
	Logger      *slog.Logger
	Counters    *Counters
	MaxSize     int64 // bytes of keys and values; 0: no limit
	SegmentSize int64 // bytes; by default 16 MiB, or less for a small MaxSize
	SyncAll     bool  // each Batch returns only once its changes are durable. That makes the syncs of a queue faster
}

// Counters are the figures of a store. Any goroutine may read them.
type Counters struct {
	Size    atomic.Int64 // bytes of the live keys and values
	Syncs   atomic.Int64 // of segments
	Written atomic.Int64 // bytes written to segments
	Damaged atomic.Int64 // an upper bound of the values lost to damage; a lost end of the log counts as 1
	Refused atomic.Int64 // batches that exceeded MaxSize, or that could not be written

	unreadable atomic.Pointer[[]*Unreadable]
}

// Unreadable returns an error for each file with values that could not be read, and that are still stored.
func (c *Counters) Unreadable() []*Unreadable {
	if files := c.unreadable.Load(); files != nil {
		return *files
	}
	return nil
}

// Store is an open store. It is for one goroutine at a time, and writes only when it is called.
type Store struct {
	dir  string
	opts Options
	log  *wal.Log // closed, if it has failed and could not be opened again

	// The content is that of index, with pending on top.
	index        *index
	pending      changes // the log lacks these
	unsynced     changes // the log and index have these, but no sync has covered them
	batches      uint64  // calls of Batch
	indexIsAhead bool    // it has dropped values that no record deletes, so the log needs a snapshot
	unreadable   []*Unreadable

	// These only save reads.
	reader     *wal.Reader
	readerNext wal.LSN
	cursor     mark           // after the item that was found last
	gap        run            // the last stretch of keys that had no item
	found      map[uint64]run // the places of items that were read

	batch         wal.Batch
	untilSnapshot int64 // bytes to write before the next snapshot
	untilReclaim  int64 // bytes to delete or replace before the next search for dead segments
	counted       struct{ syncs, bytes uint64 }
	err           error
	warnedOfLimit time.Time
}

// Open opens the store in dir, or creates it. It passes damage, and reports it to the logger and the counters.
func Open(dir string, opts Options) (*Store, error) {
	if opts.SegmentSize == 0 && opts.MaxSize > 0 {
		opts.SegmentSize = min(max(opts.MaxSize/16, 256<<10), 16<<20)
	}
	opts.SegmentSize = cmp.Or(opts.SegmentSize, 16<<20)
	opts.Logger = warnings.OrDefault(opts.Logger)
	opts.Counters = cmp.Or(opts.Counters, new(Counters))

	log, err := wal.Open(dir, opts.forLog())
	if errors.Is(err, wal.ErrOwned) {
		return nil, fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if err != nil {
		return nil, err
	}
	s, err := load(dir, opts, log)
	if err != nil {
		return nil, err
	}
	// reclaim opens each segment, which would slow the start of a large backlog. Other logs must not wait: the run may be short.
	if n := int64(log.Stats().Segments); n > 32 && s.size() > n*opts.SegmentSize/4 {
		s.untilReclaim = opts.SegmentSize / 2
	}
	s.count()
	return s, nil
}

func (o Options) forLog() *wal.Options {
	log := &wal.Options{
		FS: o.FS, Codec: o.Codec, Logger: o.Logger, FilePerm: 0o600, PassDamage: true,
		SegmentSize: o.SegmentSize, MaxRecordSize: 1 << 30, KeepFree: o.SegmentSize / 8, IndexMemory: 1 << 20,
	}
	if !o.SyncAll {
		log.Sync = wal.SyncNone
	}
	owner.Grant(log, owner.Otel)
	return log
}

// Sync makes all changes durable, and frees space. It also opens the log again if that has failed.
// After an error the changes stay pending. Call it regularly.
func (s *Store) Sync() error {
	defer s.count()
	if err := s.revive(); err != nil {
		s.err = err
		return err
	}
	err := s.write(changes{}, keptSpace, atOnce)
	if err != nil {
		s.dropDeletedItems()
	}
	if len(s.unsynced.byKey) > 0 { // write has failed. The older values of these keys must stay until the new ones are durable
		if s.log.Sync() != nil {
			return err
		}
		s.unsynced = changes{}
	}
	s.dropDeadNotes()
	if s.untilReclaim <= 0 || errors.Is(s.err, wal.ErrNoSpace) {
		s.untilReclaim = s.opts.SegmentSize / 2
		if err := s.reclaim(); err != nil && s.err == nil {
			s.opts.Logger.Warn("cannot free the space of deleted values yet", "error", err)
		}
	}
	return err
}

// Err returns why the store cannot write, or nil once it can again.
func (s *Store) Err() error { return s.err }

// Close closes the log. It drops the pending changes: call Sync to keep them.
func (s *Store) Close() error {
	defer s.count()
	return s.log.Close()
}

func (s *Store) size() int64 { return int64(s.index.size) + s.pending.growth }

func (s *Store) count() {
	stats := s.log.Stats()
	s.opts.Counters.Size.Store(s.size())
	s.opts.Counters.Syncs.Add(int64(stats.Syncs - s.counted.syncs))
	s.opts.Counters.Written.Add(int64(stats.Bytes - s.counted.bytes))
	s.counted.syncs = stats.Syncs
	s.counted.bytes = stats.Bytes
}

// reportLoss reports up to n values in the records [from, to). A snapshot keeps the next Open from repeating that.
func (s *Store) reportLoss(n uint64, from, to wal.LSN) {
	s.indexIsAhead = true
	s.opts.Counters.Damaged.Add(int64(n))
	s.opts.Logger.Error("stored data is damaged and is skipped",
		"directory", s.dir, "first_lsn", uint64(from), "last_lsn", uint64(to-1), "values_lost_at_most", n)
}
