package streams

import (
	"context"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// Stream is one log in a [Set]. Its methods work like those of [wal.Log] with the same names, and
// are safe for concurrent use. It needs no Close. Once it is deleted, it is empty, and its methods
// return [ErrDeleted].
//
// If package machine keeps its state in the stream, all changes except for Delete return [wal.ErrOwned].
type Stream struct {
	// Set when the stream is created, then read-only.
	set       *Set
	id        uint64
	name      string
	createdAt LSN // the position of the describe that has put it into the table

	// Under set.mu.
	state
	readers []*reader // the loops over Records and Follow that run

	// Under set.order.
	queued bool   // the log has accepted a change, since Open or the last rollback
	ahead  bounds // after the newest one
}

// bounds is what the rules for the next change of a stream need to know.
type bounds struct {
	first, next LSN
	rewinds     uint64
	deleted     bool
	owned       bool // the meta is the root of a machine
}

// accepted returns the bounds of st after all ops that the log has accepted. Requires order, but
// not mu: the table changes the bounds of a stream only after it is queued.
func (st *Stream) accepted() bounds {
	if st.queued {
		return st.ahead
	}
	return bounds{st.first, st.next(), st.rewinds, st.deleted, machinefmt.IsRoot(st.meta)}
}

// Name returns the name of the stream.
func (st *Stream) Name() string { return st.name }

// Bounds returns FirstLSN and LastLSN at one moment.
func (st *Stream) Bounds() (first, last LSN) {
	st.set.look()
	defer st.set.mu.Unlock()
	return st.first, st.next() - 1
}

// FirstLSN returns the LSN of the oldest record. If the stream is empty, it returns LastLSN()+1.
func (st *Stream) FirstLSN() LSN {
	first, _ := st.Bounds()
	return first
}

// LastLSN returns the LSN of the newest visible record. Under SyncAlways that record is durable,
// except in a read-only set. If the stream is empty, LastLSN returns FirstLSN()-1.
func (st *Stream) LastLSN() LSN {
	_, last := st.Bounds()
	return last
}

// Meta returns the newest visible meta, or nil if it is empty. No truncation changes it. The caller
// must not change the result.
func (st *Stream) Meta() []byte {
	st.set.look()
	defer st.set.mu.Unlock()
	st.metaLent = true
	return st.meta
}

// Append appends a record and returns its LSN. Under SyncAlways it returns once the record is
// durable, and otherwise once the operating system has it. Concurrent appends to all streams of the
// set share one write and one sync.
//
// The errors are those of [wal.Log.Append], and [ErrDeleted]. After [wal.ErrUnknownOutcome] the
// record may be in the stream. After any other error it is certainly not.
func (st *Stream) Append(data []byte) (LSN, error) {
	p, err := st.append(context.Background(), 0, data, waiting)
	if err == nil {
		err = p.waitVisible()
	}
	if err != nil {
		return 0, err
	}
	return p.First, nil
}

// AppendAsync gives the record its place after all earlier appends, and returns before it is
// written. It copies data. [Pending.Wait] waits until the record is durable.
//
// If a full disk loses the record, further changes of this stream fail until a Wait on it or a Sync
// has returned the error. Other streams go on.
func (st *Stream) AppendAsync(data []byte) (Pending, error) {
	return st.append(context.Background(), 0, data, async)
}

// AppendAt is [Stream.AppendAsync] for a record that must get that LSN. If it would get another
// one, the error is a [wal.ConflictError], and the stream is as it was.
func (st *Stream) AppendAt(lsn LSN, data []byte) (Pending, error) {
	if lsn == 0 {
		return Pending{}, st.fail(errors.New("AppendAt LSN 0, want 1 or higher"))
	}
	return st.append(context.Background(), lsn, data, async)
}

// AppendContext is [Stream.AppendAt] with a context. If lsn is 0, the record may get any LSN. If ctx has
// ended, or ends while the append waits, the error is that of ctx. The record is then certainly not in
// the stream: see [wal.Log.AppendContext]. The record is the concatenation of parts.
func (st *Stream) AppendContext(ctx context.Context, lsn LSN, parts ...[]byte) (Pending, error) {
	if len(parts) == 1 {
		return st.append(ctx, lsn, parts[0], async)
	}
	return st.append(ctx, lsn, slices.Concat(parts...), async)
}

func (st *Stream) append(ctx context.Context, want LSN, data []byte, by sender) (Pending, error) {
	if err := tooLarge("a record", int64(len(data)), st.set.sizes.record); err != nil {
		return Pending{}, st.fail(err)
	}
	record := body{data: data}
	if st.set.codec.Compresses() {
		buf := codec.Borrow()
		defer buf.Return()
		record = st.set.compress(buf, data)
	}
	var lsn LSN
	p, err := st.set.submit(ctx, by, func(d *draft) error {
		b, err := st.admit(0)
		if err != nil {
			return st.fail(err)
		}
		if lsn = b.next; want != 0 && want != lsn {
			return st.fail(&wal.ConflictError{Want: want, Next: lsn})
		}
		b.next++
		d.ops = append(d.ops, op{Kind: streamop.Append, Stream: st.id, LSN: lsn, Body: record.data, Method: record.method})
		d.changes = append(d.changes, change{st, b})
		return nil
	})
	if err == nil {
		p.First, p.Last, p.stream = lsn, lsn, st
	}
	return p, err
}

// admit returns the accepted bounds of st, or why it takes no change from a caller with that grant.
// Requires order.
func (st *Stream) admit(granted owner.Kinds) (bounds, error) {
	b := st.accepted()
	if b.deleted {
		return b, ErrDeleted
	}
	if b.owned && (granted|owner.Granted(&st.set.options.Log))&owner.Machines == 0 {
		return b, errOwned
	}
	return b, st.set.order.refusal(st)
}

// SetMeta replaces the meta with a copy of meta, and returns once that is durable. The meta has at
// most [wal.MaxMetaSize] bytes. The errors are those of [Stream.Append].
func (st *Stream) SetMeta(meta []byte) error {
	return st.set.change(&Part{stream: st, meta: meta, hasMeta: true})
}

// TruncateFront drops all records below first, and returns once that is durable. To drop all
// records, pass LastLSN()+1. If first is below FirstLSN(), it does nothing. Their space comes back
// in the background.
//
// If first is above the LSN that the next append gets, the error is [wal.ErrNotFound]. The other
// errors are those of [Stream.Append].
func (st *Stream) TruncateFront(first LSN) error {
	return st.set.change(&Part{stream: st, front: first})
}

// TruncateBack drops all records above last, and returns once that is durable. The next append gets
// the LSN last+1. If last is at or above LastLSN(), it does nothing. It costs as much as an append.
//
// If last is below FirstLSN()-1, the error is [wal.ErrTruncated]. The other errors are those of
// [Stream.Append].
func (st *Stream) TruncateBack(last LSN) error {
	return st.set.change(&Part{stream: st, truncates: true, back: last})
}

// Reset drops all records, and returns once that is durable. The next append gets the LSN next,
// from 1 to [wal.MaxFirstLSN]. The meta stays. The errors are those of [Stream.Append].
func (st *Stream) Reset(next LSN) error {
	return st.set.change(&Part{stream: st, restarts: true, restart: next})
}

// Delete deletes the stream with its records and its meta, and returns once that is durable. A
// later stream with the same name has nothing of this one. The errors are those of [Stream.Append].
func (st *Stream) Delete() error { return st.set.change(&Part{stream: st, deletes: true}) }

// Sync returns once all earlier appends are durable, also those of AppendAsync. If the log has lost
// an append to this stream, and no Wait has returned that error, Sync returns it once. The other
// errors are those of [wal.Log.Sync].
func (st *Stream) Sync() error { return st.set.sync(st) }
