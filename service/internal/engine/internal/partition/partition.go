package partition

import (
	"context"
	"iter"

	"github.com/tidemark/tidemark/service/compact"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// Partition is a sequence of records with offsets from 0 on. Its methods are safe for concurrent
// use. They return NoSuchLog once its log is deleted, and Stopping once the engine is closed.
//
// On a member without a whole replica, only Leader, Changed and Stats work. The other methods return
// NotLeader. After a move or a repair, get the partition from its log again.
type Partition interface {
	// Append assigns the next offsets to the batch, and returns before it is durable. It copies the
	// payload. It blocks only while more than 4 MiB wait for the disk.
	//
	// After an error this call has added nothing. The reasons are Conflict, SequenceGap, Fenced,
	// Invalid, NoSpace, NotLeader and Failed.
	Append(entry.Batch, Conditions) (Ticket, error)

	// Bounds returns the offsets at one moment.
	Bounds() (Bounds, error)

	// ReadBarrier returns once readers on this server see every append that had succeeded before the
	// call, on any member. If no majority answers within a few seconds, the reason is NotLeader.
	ReadBarrier(context.Context) error

	// Leader returns the member that takes the appends.
	Leader() Leader

	// Cursor returns a cursor at offset, which may be the high watermark. The reasons of an error
	// are Trimmed, BeyondEnd and Corrupt.
	Cursor(offset uint64) (Cursor, error)

	// FindTime returns the offset of the first record with a timestamp of ms or later. If there is
	// none, it returns the high watermark.
	FindTime(ctx context.Context, ms int64) (offset uint64, err error)

	// Changed returns a channel that is closed when the partition next changes or closes. Call it
	// before you look at the partition, and wait for it afterwards.
	Changed() <-chan struct{}

	// Trim drops the records below before, and returns the start offset once that is durable. It
	// works on a full disk if it can free a segment. If before is above the high watermark, the reason is BeyondEnd.
	Trim(ctx context.Context, before uint64) (start uint64, err error)

	// Stats describes the partition for an operator.
	Stats() Stats
}

// Conditions make an append safe to repeat. The zero value sets none.
type Conditions struct {
	// Producer makes the append idempotent. The first batch of a producer or of an epoch has the
	// sequence 0, and each record adds 1. A repetition of one of the last five batches adds nothing,
	// and has the result of the original.
	Producer entry.Producer

	// Owner, unless it is 0, keeps the producer apart from those of all other owners, whatever its id.
	Owner uint64

	// Expect is the offset that the first record must get. Earlier appends count even if they are not durable yet.
	Expect *uint64

	// Resume lets a producer that the partition does not know begin at any sequence. It does not
	// count for two minutes after a change of the leader, since an earlier batch may still be on its way.
	Resume bool

	// Transaction is nil outside a transaction. Only the engine sets it.
	Transaction Membership
}

// Ticket is an append that has its offsets, and may not be durable yet. The caller may ignore it.
type Ticket interface {
	// Result says where the batch will be if the append succeeds.
	Result() Result

	// Wait returns nil once the batch is durable and readable. If ctx ends first, or a sync fails,
	// the reason is UnknownOutcome. After any other error the batch is not in the log, and other records get its offsets.
	Wait(ctx context.Context) error

	// Done reports whether the outcome is known, so that Wait returns at once.
	Done() bool
}

// Result is the place of a batch.
type Result struct {
	Base      uint64 // offset of its first record
	Time      int64  // of the append, in milliseconds since 1970
	Duplicate bool   // the producer had appended it before
}

// Bounds are the offsets of a partition: Start <= HighWatermark <= Next.
type Bounds struct {
	Start         uint64 // of the oldest record
	HighWatermark uint64 // records below it are durable, and readers see them
	Next          uint64 // of the next append
	Epoch         uint64 // of the leader; 1 on a single server
	Unstable      uint64 // the number of offsets from the first record of an open transaction up to HighWatermark
}

// Stable returns the last stable offset. No record below it belongs to an open transaction.
func (b Bounds) Stable() uint64 { return b.HighWatermark - b.Unstable }

// Cursor is a position in a partition, for one goroutine at a time. It holds no buffer between two
// loops, and does not protect records from a trim.
type Cursor interface {
	// Offset returns the offset of the next record to read.
	Offset() uint64

	// Entries returns an iterator over the batches from Offset up to the high watermark. The first
	// one may begin before Offset. The loop goes on only if its body calls Advance with the end of
	// the entry. A payload is valid until the next step. If there is an error, such as Trimmed or
	// Corrupt, the last step has it.
	//
	// The batches include those of open and aborted transactions, and their markers: see [Committed].
	Entries() iter.Seq2[entry.Entry, error]

	// Advance moves the cursor to next, which is at most the end of the last entry that it yielded.
	// Nothing else moves it.
	Advance(next uint64)

	// Close tells the partition where the cursor has stopped. A new cursor there needs no search.
	Close()
}

// A CommittedCursor ends at the last stable offset, and knows the outcome of each batch that it yields.
type CommittedCursor interface {
	Cursor

	// Aborted reports whether the entry of the present step is an aborted batch, or the marker after such
	// batches. first is the offset at which their transaction has begun. It reports false for a compacted entry.
	Aborted() (first uint64, aborted bool)
}

// Stats describe a partition.
type Stats struct {
	Bounds
	Leader    Leader
	Bytes     int64    // in its segments and runs, without space that is only allocated
	Segments  int      // files of the write-ahead log
	Producers int      // that it remembers
	Reads     uint64   // entries read since Open
	Lost      uint64   // appends that failed after they had their place
	Err       error    // why it takes no appends until the next Open; nil if it does
	WAL       *wal.Log // only for metrics; nil if the partition could not be opened
	Journal   *wal.Log // only for metrics; all partitions have the same one, which may be nil

	// Remote says that this member does not serve the partition. Bounds, Bytes and Segments are then those
	// that Placement.Refresh has got from another member. Unknown says that it has got none.
	Remote, Unknown bool

	Compaction *Compaction // nil if it has no runs, and is not set to compact
}

// Compaction describes the compaction of a partition.
type Compaction struct {
	compact.Stats
	Clean uint64 // compaction has covered the offsets below it
	Dirty int64  // bytes in the segments with later offsets
	Err   error  // of the last pass
}

// Managed is what the engine itself needs of a Partition.
type Managed interface {
	Partition
	Configure(*pb.LogConfig)
	Opened() (*Log, error)          // or why it could not be opened
	Maintain(context.Context) error // retention, checkpoints, and the removal of trimmed files
	Err() error                     // why it takes no appends, if another Open may help
	Close(cause error) error        // later calls return cause
}
