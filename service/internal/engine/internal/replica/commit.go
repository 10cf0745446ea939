package replica

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const maxInFlight = 4 << 20 // bytes that may wait for their commit before Append blocks

// committer is a replica as its partition sees it: a partition.Committer that proposes each entry to raft.
// The outcome comes back through raft.Machine: the partition's Apply commits a proposal, and Abandon fails it.
type committer struct {
	*Replica

	// The lock is held while an append gets its offsets. It guards the entry between Write and Queue.
	gate.Mutex
	term    uint64
	encoded []byte
}

// Ready waits until few enough bytes wait for their commit.
func (c *committer) Ready() error {
	for {
		proposal := c.Overflow(maxInFlight)
		if proposal == nil {
			return nil
		}
		<-proposal.Resolved
	}
}

func (c *committer) Write(proposal *partition.Proposal, e entry.Entry, _ wal.LSN) error {
	c.Group.ExpectRecords()
	proposal.Resolved = make(chan struct{})
	c.term = e.Term
	c.encoded = e.Append(make([]byte, 0, e.Size()))
	return nil
}

func (c *committer) Queue(*partition.Proposal) {
	c.Group.Propose(c.term, c.encoded)
	c.encoded = nil
}

func (c *committer) Wait(ctx context.Context, proposal *partition.Proposal) error {
	select {
	case <-proposal.Resolved:
	case <-ctx.Done():
		if !proposal.Done() {
			return storage.Translate(c.Name, ctx.Err())
		}
	}
	return proposal.Err()
}

func (c *committer) Describe(l partition.Leadership) partition.Leader {
	return c.host.Leader(raft.Leadership(l))
}

func (c *committer) SetOwner(owner string) error {
	return c.Group.Save(nil, func(s *pb.ReplicaState) { s.Owner = owner })
}

func (c *committer) Sync() error          { return c.Group.Sync() }
func (c *committer) NoteDamage(err error) { c.Isolate(err) }

func (c *committer) Settle()                {}               // only the raft loop commits
func (c *committer) Advise(err error) error { return err }   // the member gives its own advice
func (c *committer) KeepsLastEntry() bool   { return false } // the snapshot has the next offset

// Lead implements raft.Machine.
func (p *Replica) Lead(l raft.Leadership) { p.SetLeader(partition.Leadership(l)) }

// Abandon implements raft.Machine.
func (p *Replica) Abandon() {
	p.Abort(func(*partition.Proposal) error {
		return reason.New(reason.UnknownOutcome,
			"%s: this server no longer leads, and the next leader may or may not have the append", p.Name)
	})
}
