package replica

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const maxInFlight = 4 << 20 // bytes that may wait for their commit before Append blocks

// Replica is a partition in a cluster, and the machine of its raft group. An entry is committed once raft says so.
//
// A leader takes appends only after it has applied all entries of earlier terms. From then on, its
// proposals are exactly the records and trims at the end of its log, in order.
type Replica struct {
	*partition.Log
	host       *Host
	log        *pb.LogCommand         // as it was when the partition was opened
	remote     atomic.Pointer[Remote] // has the present slot, and answers while the replica is joining
	Group      *raft.Group
	installing atomic.Bool  // a snapshot of the leader
	staged     atomic.Int64 // the bytes of its runs that have arrived
	paused     atomic.Bool  // the next ones wait for room

	own struct { // is taken before the lock of the partition
		sync.Mutex
		spared  spared
		stopped bool // it has diverged: see diverged.go
		opened  bool // OpenReplica has returned it
		damaged bool // see damage.go
		closed  bool // the partition may also refuse calls for a difference between the copies
	}
}

// committer commits the entries of a replica by raft.
type committer struct {
	*Replica
	gate.Mutex        // is held while an append gets its offsets
	term       uint64 // of the entry between Write and Queue
	data       []byte
}

// Ready waits until few enough bytes wait for their commit.
func (p *committer) Ready() error {
	for f := p.Overflow(maxInFlight); f != nil; f = p.Overflow(maxInFlight) {
		<-f.Resolved
	}
	return nil
}

func (p *committer) Write(f *partition.Proposal, e entry.Entry, _ wal.LSN) error {
	f.Resolved, p.term, p.data = make(chan struct{}), e.Term, e.Append(make([]byte, 0, e.Size()))
	return nil
}

func (p *committer) Queue(*partition.Proposal) {
	p.Group.Propose(p.term, p.data)
	p.data = nil
}

func (p *committer) Wait(ctx context.Context, f *partition.Proposal) error {
	select {
	case <-f.Resolved:
	case <-ctx.Done():
		if !f.Done() {
			return storage.Translate(p.Name, ctx.Err())
		}
	}
	return f.Err()
}

func (p *committer) Settle()     {}
func (p *committer) Sync() error { return p.Group.Storage().Sync() }
func (p *committer) Describe(l partition.Leadership) partition.Leader {
	return p.host.Leader(raft.Leadership(l))
}
func (p *committer) Advise(err error) error { return err }   // the member stops, with advice
func (p *committer) KeepsLastEntry() bool   { return false } // the snapshot has the next offset

func (p *committer) SetOwner(owner string) error {
	return p.Group.Save(nil, func(s *pb.ReplicaState) { s.Owner = owner })
}

func (p *committer) NoteDamage(err error) { p.Isolate(err) }

// Slot returns the partition as the catalog had it at the last Follow.
func (p *Replica) Slot() logs.Slot { return p.remote.Load().slot }

// Follow takes over the present placement.
func (p *Replica) Follow(s logs.Slot) {
	if old := p.remote.Swap(p.host.Remote(s)); old == nil || old.slot.Placement() != s.Placement() {
		p.Group.SetTarget(s.Target())
	}
}

// Remote returns the stand-in of a replica that is joining, or nil. Readers would take such a replica for a short log.
func (p *Replica) Remote() *Remote {
	if p.Group.Joining() {
		return p.remote.Load()
	}
	return nil
}

func (p *Replica) Bounds() (partition.Bounds, error) {
	if r := p.Remote(); r != nil {
		return r.Bounds()
	}
	return p.Log.Bounds()
}

func (p *Replica) Leader() partition.Leader {
	l := p.Log.Leader()
	if l.Peer == nil && p.Slot().Placement().Moving { // it may not have its seat yet, or not any more
		return p.remote.Load().Leader()
	}
	return l
}

func (p *Replica) Stats() partition.Stats {
	if r := p.Remote(); r != nil {
		return r.Stats()
	}
	return p.Log.Stats()
}

func (p *Replica) FindTime(ctx context.Context, ms int64) (uint64, error) {
	if _, err := p.Bounds(); err != nil {
		return 0, err
	}
	offset, err := p.Log.FindTime(ctx, ms)
	return offset, p.Explain(err)
}

func (p *Replica) ReadBarrier(ctx context.Context) error {
	if r := p.Remote(); r != nil {
		return r.ReadBarrier(ctx)
	}
	err := p.Group.Barrier(ctx)
	if _, closed := p.Bounds(); closed != nil {
		return closed
	}
	return p.host.unanswered(p.Name, p.Leader(), err)
}

func (p *Replica) Append(b entry.Batch, c partition.Conditions) (partition.Ticket, error) {
	epoch := p.Leader().Epoch
	t, err := p.Log.Append(b, c)
	switch reason.Of(err) {
	case reason.Conflict, reason.SequenceGap, reason.Fenced:
		return nil, cmp.Or(p.confirmRefusal(epoch), err)
	case reason.Invalid: // this member may not know the latest epoch of a named producer
		if err := p.host.Barrier(context.Background()); err != nil {
			return nil, err
		}
		return p.Log.Append(b, c)
	}
	return t, err
}

// confirmRefusal checks the state that made this member refuse an append. It returns nil once that
// state is known to be committed and current. A former leader may lack entries, and may have
// proposals that will be lost.
func (p *Replica) confirmRefusal(epoch uint64) error {
	if f := p.Newest(); f != nil {
		if <-f.Resolved; f.Err() != nil {
			return partition.Leader{}.Err(p.Name)
		}
	}
	if err := p.ReadBarrier(context.Background()); err != nil {
		return err
	} else if l := p.Leader(); l.Epoch != epoch {
		return cmp.Or(l.Err(p.Name), partition.Leader{}.Err(p.Name))
	}
	return nil
}

// Cursor says BeyondEnd only after a barrier, since the caller may have read further on another member.
func (p *Replica) Cursor(offset uint64) (partition.Cursor, error) {
	if r := p.Remote(); r != nil {
		return r.Cursor(offset)
	}
	c, err := p.Log.Cursor(offset)
	if reason.Of(err) != reason.BeyondEnd {
		return c, p.Explain(err)
	}
	if err := p.ReadBarrier(context.Background()); err != nil {
		return nil, err
	}
	return p.Log.Cursor(offset)
}

func (p *Replica) Trim(ctx context.Context, before uint64) (uint64, error) {
	if _, closed := p.Bounds(); closed != nil {
		return 0, closed
	} else if err := p.Leader().Err(p.Name); err != nil {
		return 0, err
	} else if err := p.ReadBarrier(ctx); err != nil {
		return 0, err
	}
	return p.Log.Trim(ctx, before)
}

// Locate implements raft.Machine.
func (p *Replica) Locate(snapshot []byte) (entry.Header, error) {
	s, err := committed.DecodeSnapshot(snapshot)
	return s.Header(), err
}

// Restore implements raft.Machine.
func (p *Replica) Restore(_ uint64, snapshot []byte) error {
	s, err := committed.DecodeSnapshot(snapshot)
	if err != nil {
		return err
	}
	p.Abandon()
	p.Reset(s)
	return nil
}

// Lead implements raft.Machine.
func (p *Replica) Lead(l raft.Leadership) { p.SetLeader(partition.Leadership(l)) }

// Abandon implements raft.Machine.
func (p *Replica) Abandon() {
	p.Abort(func(*partition.Proposal) error {
		return reason.New(reason.UnknownOutcome, "%s: this server no longer leads, and the next leader may or may not have the append", p.Name)
	})
}

// Err returns the failure of the member.
func (p *Replica) Err() error { return p.host.Err() }

// TruncateFront makes a snapshot at the entry before first, and drops the entries up to there.
func (p *Replica) TruncateFront(first wal.LSN) error {
	have, err := p.Group.Storage().FirstIndex()
	if uint64(first) > have && p.Runs() != nil {
		first = p.spare(first)
	}
	if err != nil || uint64(first) <= have {
		return err
	}
	snapshot, err := p.Snapshot(first - 1)
	if errors.Is(err, wal.ErrTruncated) { // a snapshot of the leader was faster
		return nil
	} else if err != nil {
		return err
	}
	return p.Group.Truncate(uint64(first-1), snapshot)
}

// Close closes the files. Later calls return cause.
func (p *Replica) Close(cause error) error {
	p.own.Lock()
	if p.own.closed {
		p.own.Unlock()
		return nil
	}
	p.own.closed = true
	p.Refuse(cause) // so no caller mistakes the stop for a change of the leader
	p.own.Unlock()
	p.Group.Stop() // first, since the holder of Maintenance may wait for a proposal
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	return p.Shut(cause, p.Group.Close)
}
