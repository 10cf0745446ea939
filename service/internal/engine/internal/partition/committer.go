package partition

import (
	"context"
	"errors"
	"sync"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// A Committer is one of the two ways to commit: a local sync, or raft.
//
// An append has two stages. Append gives it its offsets, and it is then a [Proposal]. Later the
// committer resolves it, by CommitUpTo, Apply or Abort. Readers see only committed entries.
type Committer interface {
	ondisk.Writer

	// The lock is held while an entry gets its offsets. Ready, Write and Queue run in this order
	// under it. Ready and Write may wait. Queue must not, since it also runs under the lock of the
	// partition. So no change of the leader comes between the last check and Queue.
	sync.Locker
	Ready() error
	Write(p *Proposal, e entry.Entry, lsn wal.LSN) error // may return ErrMoved
	Queue(p *Proposal)

	Wait(context.Context, *Proposal) error // returns its outcome
	Settle()                               // commits the proposals that are due
	Describe(Leadership) Leader
	Err() error         // why no append can succeed until the next Open
	Advise(error) error // adds the remedy to the error of a compaction

	// KeepsLastEntry reports whether the write-ahead log must never be empty, because only an entry
	// tells the next offset if the checkpoint is lost.
	KeepsLastEntry() bool
}

// ErrMoved says that earlier proposals have failed, so an entry must get other offsets.
var ErrMoved = errors.New("the end of the partition has moved")
