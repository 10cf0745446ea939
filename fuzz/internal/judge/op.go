package judge

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal"
)

// ID identifies an operation. All operations of all processes on one log have different IDs. The ID
// determines the data that the operation writes.
type ID uint64

// isLarge reports whether this is the ID of a [Large].
func (id ID) isLarge() bool { return id%64 == 0 }

// IDs gives out rising IDs. It is safe for concurrent use.
type IDs struct{ last atomic.Uint64 }

// Next returns a new ID for an operation of that kind.
func (ids *IDs) Next(kind Kind) ID {
	for {
		id := ID(ids.last.Add(1))
		if id.isLarge() == (kind == Large) {
			return id
		}
	}
}

// Kind is a kind of operation.
type Kind byte

// The kinds, with their letters in a [Report].
const (
	Append     Kind = 'a'
	Large      Kind = 'L' // Append of a record that takes several writes
	Async      Kind = 'A' // AppendAsync or AppendAt, and Wait
	Unwaited   Kind = 'd' // AppendAsync, and no Wait
	Single     Kind = 'w' // AppendAsync, and WaitDurable
	Written    Kind = 'W' // AppendAsync, and WaitWritten
	Batch      Kind = 'b'
	AsyncBatch Kind = 'q' // AppendBatchAsync
	Bulk       Kind = 'B' // a batch that takes several writes
	MetaBatch  Kind = 'm' // a batch that sets the meta
	Front      Kind = 'f' // TruncateFront
	Back       Kind = 'k' // TruncateBack
	Overwrite  Kind = 'y' // a batch that truncates back
	Replace    Kind = 'x' // a batch that truncates back, and sets the meta
	Reset      Kind = 'R'
	Install    Kind = 'I' // a batch that drops all records, and sets the meta
	Rotate     Kind = 'r'
	Sync       Kind = 's'
	Close      Kind = 'c'
	Open       Kind = 'o' // only reported: each workload has its own options
)

// IsBarrier reports whether a workload must make no other call at the same time, except to read or
// to wait. So each other operation is either before a barrier or after it.
func (k Kind) IsBarrier() bool { return k.truncatesBack() || k.resets() || k == Close }

func (k Kind) truncatesBack() bool { return k == Back || k == Overwrite || k == Replace }
func (k Kind) resets() bool        { return k == Reset || k == Install }
func (k Kind) setsMeta() bool      { return k == MetaBatch || k == Replace || k == Install }

// durableUnder reports whether an operation that has succeeded under the policy is durable.
func (k Kind) durableUnder(policy wal.SyncPolicy) bool {
	switch k {
	case Append, Large, Written, Batch, Bulk, MetaBatch:
		return policy == wal.SyncAlways
	case Open:
		return false
	}
	return true
}

// Op is one operation.
type Op struct {
	ID   ID
	Kind Kind
	N    int     // records
	Arg  wal.LSN // Front: the new first LSN; Back, Overwrite, Replace: the last one to keep; Reset, Install: the next one

	// The records contain these two, so a reader can check them without a report: see [Sequence].
	At    wal.LSN // the LSN that the first record must get; 0: any. Append and Large cannot ask for one
	After ID      // with At: the operation that wrote the record before it, or Nothing; 0: not known
}

// Nothing is [Op.After] for an append to an empty log.
const Nothing = ^ID(0)

// String describes the operation.
func (o Op) String() string {
	return fmt.Sprintf("operation %x (%c, %d records, argument %d)", uint64(o.ID), o.Kind, o.N, o.Arg)
}

// Do calls the log, and waits for the outcome. For an append it returns the LSN of the first record.
func (o Op) Do(l *wal.Log) (wal.LSN, error) {
	switch o.Kind {
	case Append, Large:
		return l.Append(o.Record(0))
	case Batch, Bulk, MetaBatch:
		return l.AppendBatch(o.batch())
	case Front:
		return 0, l.TruncateFront(o.Arg)
	case Back:
		return 0, l.TruncateBack(o.Arg)
	case Reset:
		return 0, l.Reset(o.Arg)
	case Rotate:
		return 0, l.Rotate()
	case Sync:
		return 0, l.Sync()
	case Close:
		return 0, l.Close()
	}
	p, err := o.Start(l)
	if err != nil {
		return 0, err
	}
	if o.Kind == Written {
		return p.First, p.WaitWritten(context.Background())
	}
	return p.First, p.Wait(context.Background())
}

// Start calls the log for an asynchronous append, and does not wait.
func (o Op) Start(l *wal.Log) (wal.Pending, error) {
	switch o.Kind {
	case Async, Unwaited, Single, Written:
		if o.At != 0 {
			return l.AppendAt(o.At, o.Record(0))
		}
		return l.AppendAsync(o.Record(0))
	case AsyncBatch, Overwrite, Replace, Install:
		return l.AppendBatchAsync(o.batch())
	}
	panic(fmt.Sprintf("%v is not an asynchronous append", o))
}

func (o Op) batch() *wal.Batch {
	b := new(wal.Batch)
	if o.Kind.truncatesBack() {
		b.TruncateBack(o.Arg)
	}
	if o.Kind.resets() {
		b.TruncateAll(o.Arg)
	}
	b.SetFirst(o.At)
	for i := range o.N {
		b.Add(o.Record(i))
	}
	if o.Kind.setsMeta() {
		b.SetMeta(o.Meta())
	}
	return b
}
