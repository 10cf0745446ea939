package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// Options are the options of [Open]. The zero value and a nil pointer are safe defaults: every
// append is durable when it returns.
type Options struct {
	// Log has the options of the log. They hold for all streams. LSNs in its hooks are positions.
	// Open refuses FirstLSN, ExpectLSN and CoveredLSN, since each stream has its own LSNs. It ignores
	// VisibleMeta: a Codec encrypts the names and the metas of all streams.
	//
	// KeepFree is the least number of bytes that appends leave free, for truncations and metas. The default
	// is 1/16 of SegmentSize, and at least 64 KiB. The set raises it by itself, so that it can move the records
	// of its largest segment. A negative value keeps nothing free, and a full disk may then stay full.
	Log wal.Options

	// AcceptLoss lets Open go on if it can read no copy of a change. Any stream may then lack
	// records or its newest meta, or have records that were truncated. A deleted stream may be
	// back. A batch may be there in part. A stream may lose its name, or be gone: see [Set.Nameless].
	// Stats.LostChanges counts such changes. Set it for one Open: later ones do not need it. By default
	// Open returns a wal.CorruptError for such a set.
	//
	// AcceptLoss also lets the set drop a segment in which more than 256 live records are damaged. And
	// it accepts the loss of the records that the set has given up so far, so that copies succeed again.
	//
	// With AcceptLoss, Open gives up the changes in a bad sector, and Reclaim and Rewrite give up the records there,
	// although the disk may return them later. The background work does not. Nothing is given up for a missing key.
	//
	// A raft node refuses its stream after that: see [Set.CheckRestored].
	AcceptLoss bool
}

// sizes has the limits of a set, in bytes.
type sizes struct {
	record, batch, segment, keepFree int64

	spare int64 // that stays free besides the room for a relief: for metas, truncations and the caller's files
}

const logRecordSize = 1 << 30 // the most that a log accepts

// Open opens the set in dir. If there is none, it creates the set, and dir too. After a crash it
// recovers the set. It reads the index and the recaps, and about 1 MiB of records. A nil opts means
// the zero Options.
//
// The errors are those of [wal.Open], and:
//   - [ErrForeign]: dir has another log.
//   - [wal.CorruptError]: Open can read no copy of a change. Run walctl repair, restore a copy, or
//     set Options.AcceptLoss.
//   - [wal.UnreadableError]: a bad sector hides the only copy of a change. The remedies are the same.
//   - [wal.ErrVersion]: a newer version of this package has written the set.
//   - [wal.ErrNoSpace]: a new set, or one with AcceptLoss, needs space.
func Open(dir string, opts *Options) (*Set, error) {
	s, err := open(dir, *cmp.Or(opts, &Options{}))
	if err != nil {
		return nil, fmt.Errorf("streams: open %s: %w", dir, err)
	}
	return s, nil
}

func open(dir string, o Options) (s *Set, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	if err := vfs.CheckKeepFree(o.Log.FS, dir, o.Log.KeepFree); err != nil {
		return nil, err
	}
	s = &Set{dir: dir, sizes: o.sizes(), relaxed: o.Log.Sync != wal.SyncAlways, readOnly: o.Log.ReadOnly, options: o, codec: o.codec(),
		logger: warnings.OrDefault(o.Log.Logger).With("set", cmp.Or(o.Log.Name, dir))}
	s.options.Log.SegmentSize, s.options.Log.MaxRecordSize, s.options.Log.KeepFree = s.sizes.segment, int(s.sizes.record), s.sizes.keepFree
	s.close = sync.OnceValue(s.shutDown)
	s.orderGate = make(chan struct{}, 1)
	s.cleaner.init()

	// The set checks the sizes itself. It must be able to move a record that an earlier run accepted.
	o.Log.MaxRecordSize, o.Log.KeepFree = logRecordSize, s.sizes.keepFree
	o.Log.Codec = (*wal.Codec)(s.codec.ForSet())
	o.Log.VisibleMeta = visibleMeta
	o.Log.Hooks = s.cleaner.hooks(o.Log.Hooks)
	owner.Grant(&o.Log, owner.Sets|owner.Granted(&o.Log)&owner.Tool)
	s.log, err = wal.Open(dir, &o.Log)
	if errors.Is(err, wal.ErrOwned) {
		return nil, fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if errors.Is(err, wal.ErrCorrupt) {
		return nil, fmt.Errorf("%w. Run walctl verify, which names the repair, or restore a copy", err)
	}
	if err != nil {
		return nil, err
	}
	s.lent = owner.Lend(s.log, fmt.Errorf("streams: %w: append to a Stream, and truncate that", wal.ErrOwned))
	inner.Of(s.log).ShowMetas(s.streamMetas)
	if s.readOnly {
		err = s.reload(false)
	} else {
		err = s.begin()
	}
	if err != nil {
		_ = s.log.Close() // err is the one to report
		return nil, err
	}
	return s, nil
}

// visibleMeta leaves the root visible. It has only positions, and tells walctl that the log is a set.
func visibleMeta(meta []byte) int {
	if streamop.IsRoot(meta) {
		return len(meta)
	}
	return 0
}

func (o *Options) check() error {
	switch l := &o.Log; {
	case l.FirstLSN > 1 || l.ExpectLSN != 0 || l.CoveredLSN != 0:
		return errors.New("leave FirstLSN, ExpectLSN and CoveredLSN of Options.Log unset: each stream has its own LSNs")
	case l.MaxRecordSize < 0 || l.MaxRecordSize > logRecordSize:
		return fmt.Errorf("the option MaxRecordSize is %d, want 1 to %d", l.MaxRecordSize, logRecordSize)
	}
	return nil
}

func (o *Options) codec() *codec.Codec { return (*codec.Codec)(o.Log.Codec) }

func (o *Options) sizes() sizes {
	record := int64(min(cmp.Or(o.Log.MaxRecordSize, wal.DefaultMaxRecordSize), logRecordSize-streamop.MaxHeader-o.codec().Overhead()))
	segment := cmp.Or(o.Log.SegmentSize, wal.DefaultSegmentSize)
	usual := max(segment/16, 64<<10)
	return sizes{record: record, batch: max(record, segment), segment: segment,
		keepFree: max(0, cmp.Or(o.Log.KeepFree, usual)), spare: max(0, cmp.Or(o.Log.KeepFree, usual/2))}
}

// begin loads a set that is open for writing, and starts its background work.
func (s *Set) begin() error {
	l, err := s.load()
	if err != nil {
		return err
	}
	s.mu.table, s.journal, s.cleaner.root, s.cleaner.fragile = l.table, l.journal, l.root, l.fragile
	s.order.next, s.order.nextID = l.applied+1, l.nextID
	s.order.keptMetas = l.metas // or each restart on a full disk would give them another share
	if s.log.Meta() == nil {
		var b wal.Batch
		b.SetMeta(l.root.Append(nil))
		if _, err := s.log.AppendBatch(&b); err != nil {
			return err
		}
	}
	if err := s.markStreams(l.lost > 0); err != nil {
		return err
	}
	if s.options.Log.RefuseRestored {
		if err := s.CheckRestored(); err != nil {
			return err
		}
	}
	if n := s.findGivenUp(s.log.FirstLSN()); n > 0 {
		s.logger.Error("streams: damaged records are lost with their segment; walctl verify lists them", "records", n)
	}
	if s.options.AcceptLoss {
		s.acceptGivenUp()
		if err := s.saveIndex(context.Background(), false); err != nil {
			return err
		}
	}
	if l.lost > 0 {
		s.logger.Error("streams: changes are lost: any stream may lack records, or have truncated ones", "changes", l.lost)
	}
	_ = s.declareGivenUp(context.Background()) // the background work tries again
	s.keepRoom()
	s.cleaner.start(s)
	return nil
}
