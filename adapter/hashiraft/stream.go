package hashiraft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// StreamOptions are the options of [OpenStream]. The zero value and a nil pointer are safe defaults.
type StreamOptions struct {
	// MustExist makes OpenStream return fs.ErrNotExist instead of creating a store. Set it if the
	// group has run on this node before: an empty store has forgotten its vote.
	MustExist bool

	// AcceptRestored is Options.AcceptRestored for this stream alone.
	AcceptRestored bool
}

// OpenStream opens the store of one raft group in the named stream of set, or creates it. The stores
// of a set share its writes and syncs. snapshots is the snapshot store of that group, as in [Open].
//
// Concurrent calls that create stores share a sync. To reopen all groups, call OpenStream with
// MustExist for the name of each stream in [streams.Set.Streams]. Open refuses the directory of a set.
//
// Close the store before the set. To delete the group, close the store, call [streams.Stream.Delete],
// and remove its snapshots. The node must not join that group again under its old ID.
//
// The options of the set apply. MaxRecordSize limits an entry, by default to 16 MiB. OpenStream
// refuses a set with AcceptLoss, ReadOnly, PointInTime, or any policy other than SyncAlways.
//
// If another store has the stream open, the error is [wal.ErrLocked]. If the stream has the data of
// another program, it is [ErrForeign]. If the set is a copy, it is [wal.ErrRestored]. The other errors are fs.ErrNotExist, as
// in Open, and those of [streams.Set.Create].
//
// OpenStream creates no store while the set may have lost one. It returns [wal.ErrCorrupt] while the set has
// [streams.Set.Nameless] streams, and wal.ErrRestored until each raft stream of a copy is accepted or deleted.
func OpenStream(set *streams.Set, name string, snapshots raft.SnapshotStore, opts *StreamOptions) (_ *Store, err error) {
	defer wrap(&err, fmt.Sprintf("open stream %.255q", name))
	if set == nil {
		return nil, errors.New("the set is nil")
	}
	opts = cmp.Or(opts, &StreamOptions{})
	o, mustExist := set.Options(), opts.MustExist
	if o.AcceptLoss {
		return nil, errors.New("Options.AcceptLoss of the set gives up entries and votes that other nodes rely on")
	}
	if err := checkOptions(o.Log); err != nil {
		return nil, fmt.Errorf("the set: %w", err)
	}

	st := &stream{address: address{set, name}}
	if _, taken := inUse.LoadOrStore(st.address, nil); taken {
		return nil, fmt.Errorf("another store has it open: %w", wal.ErrLocked)
	}
	s := &Store{log: st, snapshots: snapshots, maxBatch: o.Log.MaxRecordSize}
	st.Stream, err = set.Stream(name)
	if err == nil {
		err = st.admitCopy(opts.AcceptRestored)
	} else if errors.Is(err, fs.ErrNotExist) && !mustExist {
		err = cmp.Or(s.checkNew(), st.admitNew(opts.AcceptRestored))
		if err == nil {
			st.Stream, err = st.create()
		}
	}
	if err == nil {
		s.show(s.stored())
		err = s.start(mustExist)
	}
	if err != nil {
		_ = st.Close()
		return nil, err
	}
	return s, nil
}

// admitCopy returns wal.ErrRestored if the stream is marked as a copy, unless the user accepts that.
func (st *stream) admitCopy(accepts bool) error {
	err := st.set.CheckRestored(st.Stream)
	if err == nil || !accepts {
		return err
	}
	warnOfCopy(st.set.Options().Log.Logger, slog.String("stream", st.name))
	return st.set.AcceptRestored(st.Stream)
}

// admitNew returns an error if the set may have lost the store of a stream that it lacks.
func (st *stream) admitNew(acceptsCopy bool) error {
	if lost := st.set.Nameless(); len(lost) > 0 {
		return fmt.Errorf("%w: the store may have been in the stream %q, which has lost its name. Delete each stream of "+
			"Set.Nameless, and join the group again as a new node", wal.ErrCorrupt, lost[0].Name())
	}
	if err := st.set.CheckRestored(); err != nil && !acceptsCopy {
		return fmt.Errorf("the group may have begun after the copy was made: %w", err)
	}
	return nil
}

// address names a stream, which may not exist yet.
type address struct {
	set  *streams.Set
	name string
}

// inUse has the address of each open store as a key. The lock of a set keeps out other processes.
var inUse sync.Map

// create creates the stream with the meta of an empty store, in one sync.
func (a address) create() (*streams.Stream, error) {
	var b streams.Batch
	b.Create(a.name, 1).SetMeta([]byte(metaHead))
	if err := a.set.AppendBatch(&b); err != nil {
		return nil, err
	}
	return a.set.Stream(a.name)
}

// stream is a storage in a set.
type stream struct {
	*streams.Stream
	address
	batch *streams.Batch // nil, or from batches
}

// batches lets idle groups hold no memory for their next append.
var batches = sync.Pool{New: func() any { return new(streams.Batch) }}

func (st *stream) Err() error {
	if st.Meta() == nil {
		return streams.ErrDeleted
	}
	return st.set.Err()
}

func (st *stream) Close() error {
	inUse.Delete(st.address)
	return nil
}

func (st *stream) walLog() *wal.Log { return owner.LendWithoutHolds(st.set.Log(), errHoldOnStream) }

var errHoldOnStream = fmt.Errorf("hashiraft: %w: no hold keeps the entries of a stream: raise raft's TrailingLogs instead", wal.ErrOwned)

func (st *stream) nextBatch() batch {
	if st.batch == nil {
		st.batch = batches.Get().(*streams.Batch)
	}
	return st.batch.Stream(st.Stream)
}

func (st *stream) appendBatch() error {
	b := st.batch
	err := st.set.AppendBatch(b)
	if st.batch = nil; b.Size() <= keptBatch {
		b.Reset()
		batches.Put(b)
	}
	return err
}

func (st *stream) dropAll() error { return st.TruncateFront(st.LastLSN() + 1) }

// dropOldMetas does nothing, since the set reclaims their space.
func (st *stream) dropOldMetas() {}
