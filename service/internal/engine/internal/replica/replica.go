package replica

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Replica is this member's copy of a partition, and the machine of its raft group. It is in one of these states:
//
//	state      in raft   clients              entered                                   left
//	opening    no        cannot find it       in OpenReplica                            when that returns
//	joining    learns    go to the leader     if a move or a repair has created it      once it votes or has caught up
//	serving    yes       are served
//	suspended  yes       get ErrDiverged      by Suspend: no majority confirms a copy   by Resume
//	diverged   no        get ErrDiverged      by Diverged: its entries differ           by Close
//	damaged    no        go to the leader     by Isolate: its files are wrong or gone   by Close
//	closed     no        get Close's cause    by Close                                  never
//
// Diverged and damaged are also written to the disk, so a restart does not end them. The member replaces a
// damaged replica by itself: see package member/repair. A diverged one waits for the operator, since it
// may have acknowledged records that no other member has.
//
// The last four states make the partition refuse calls. That refusal changes only under the lock of state.
// So an audit that ends late cannot resume a replica that has stopped meanwhile.
//
// A leader takes appends only after it has applied all entries of earlier terms. From then on, its
// proposals are exactly the records and trims at the end of its log, in order.
type Replica struct {
	// OpenReplica sets these.
	*partition.Log
	Group   *raft.Group
	host    *Host
	command *pb.LogCommand // of its log, at that time
	copier  *runCopier

	remote     atomic.Pointer[Remote] // has the present slot, and answers while the replica is joining; Follow replaces it
	installing atomic.Bool            // a goroutine installs a snapshot of the leader
	truncation delayedTruncation

	state struct { // is locked before the partition
		sync.Mutex
		opened   bool
		diverged bool
		damaged  bool
		closed   bool
	}
}

// Slot returns the partition as the catalog had it at the last Follow.
func (p *Replica) Slot() logs.Slot { return p.remote.Load().slot }

// Follow makes the present placement the target of the group. Its leader then changes the voters to match.
func (p *Replica) Follow(s logs.Slot) {
	old := p.remote.Swap(p.host.Remote(s))
	if old == nil || old.slot.Placement() != s.Placement() {
		p.Group.SetTarget(s.Target())
	}
}

// standIn returns the Remote of a replica that is joining, or nil. Readers would take such a replica for a short log.
func (p *Replica) standIn() *Remote {
	if p.Group.Joining() {
		return p.remote.Load()
	}
	return nil
}

// IsFileless reports whether the next append must wait for new files. The Kafka listener looks for this method.
func (p *Replica) IsFileless() bool { return !p.HasWAL() }

// Bounds implements partition.Partition.
func (p *Replica) Bounds() (partition.Bounds, error) {
	if r := p.standIn(); r != nil {
		return r.Bounds()
	}
	return p.Log.Bounds()
}

// Leader implements partition.Partition.
func (p *Replica) Leader() partition.Leader {
	l := p.Log.Leader()
	if l.Peer == nil && p.Slot().Placement().Moving { // it may not be in the group yet, or not any more
		return p.remote.Load().Leader()
	}
	return l
}

// Stats implements partition.Partition.
func (p *Replica) Stats() partition.Stats {
	if r := p.standIn(); r != nil {
		return r.Stats()
	}
	return p.Log.Stats()
}

// FindTime implements partition.Partition.
func (p *Replica) FindTime(ctx context.Context, ms int64) (uint64, error) {
	if _, err := p.Bounds(); err != nil {
		return 0, err
	}
	offset, err := p.Log.FindTime(ctx, ms)
	return offset, p.Explain(err)
}

// ReadBarrier returns once this replica has applied all entries that were committed before the call.
func (p *Replica) ReadBarrier(ctx context.Context) error {
	if r := p.standIn(); r != nil {
		return r.ReadBarrier(ctx)
	}
	err := p.Group.Barrier(ctx)
	if _, refusal := p.Bounds(); refusal != nil {
		return refusal
	}
	return p.host.explainBarrier(p.Name, p.Leader(), err)
}

// Append is partition.Log.Append. If that refuses the batch for a state that may be stale, Append asks a majority first.
func (p *Replica) Append(b entry.Batch, c partition.Conditions) (partition.Ticket, error) {
	epoch := p.Leader().Epoch
	ticket, err := p.Log.Append(b, c)
	if transactors.RefusalOf(err) != 0 { // that rests on the catalog, which the caller confirms
		return nil, err
	}
	switch reason.Of(err) {
	case reason.Conflict, reason.SequenceGap, reason.Fenced:
		return nil, cmp.Or(p.confirmRefusal(epoch), err)
	case reason.Invalid: // this member may not know the latest epoch of a named producer
		if err := p.host.Barrier(context.Background()); err != nil {
			return nil, err
		}
		return p.Log.Append(b, c)
	}
	return ticket, err
}

// confirmRefusal checks the state that made this member refuse an append. It returns nil once that
// state is known to be committed and current. A former leader may lack entries, and may have
// proposals that will be lost.
func (p *Replica) confirmRefusal(epoch uint64) error {
	if newest := p.Newest(); newest != nil {
		<-newest.Resolved
		if newest.Err() != nil {
			return partition.Leader{}.Err(p.Name)
		}
	}
	if err := p.ReadBarrier(context.Background()); err != nil {
		return err
	}
	if l := p.Leader(); l.Epoch != epoch {
		return cmp.Or(l.Err(p.Name), partition.Leader{}.Err(p.Name))
	}
	return nil
}

// Cursor says BeyondEnd only after a barrier, since the caller may have read further on another member.
func (p *Replica) Cursor(offset uint64) (partition.Cursor, error) {
	if r := p.standIn(); r != nil {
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

// Trim is partition.Log.Trim, on a leader that a majority has just confirmed.
func (p *Replica) Trim(ctx context.Context, before uint64) (uint64, error) {
	if _, refusal := p.Bounds(); refusal != nil {
		return 0, refusal
	}
	if err := p.Leader().Err(p.Name); err != nil {
		return 0, err
	}
	if err := p.ReadBarrier(ctx); err != nil {
		return 0, err
	}
	return p.Log.Trim(ctx, before)
}

// Err returns the failure of the member.
func (p *Replica) Err() error { return p.host.Err() }

// Close closes the files. Later calls return cause.
func (p *Replica) Close(cause error) error {
	p.state.Lock()
	if p.state.closed {
		p.state.Unlock()
		return nil
	}
	p.state.closed = true
	p.Refuse(cause) // so no caller mistakes the stop for a change of the leader
	p.state.Unlock()

	p.Group.Stop() // first, since the holder of Maintenance may wait for a proposal
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	return p.Shut(cause, p.Group.Close)
}

func (p *Replica) isClosed() bool {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.closed
}

// refusal returns the error of a replica that is suspended, diverged, damaged or closed. Otherwise it returns nil.
func (p *Replica) refusal() error {
	_, err := p.Log.Bounds()
	return err
}
