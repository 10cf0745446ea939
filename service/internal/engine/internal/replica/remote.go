package replica

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Remote is a partition of which this member has no whole replica. It implements partition.Managed, and
// sends its callers to a member that has one.
type Remote struct {
	Report atomic.Pointer[peerpb.GroupReport] // the last one of a member that has the partition

	host *Host
	slot logs.Slot
}

// Remote returns a Remote that has no report yet.
func (h *Host) Remote(s logs.Slot) *Remote { return &Remote{host: h, slot: s} }

// RemoteOf returns the Remote that answers for a partition. It returns nil if this member answers itself.
func RemoteOf(p partition.Managed) *Remote {
	switch p := p.(type) {
	case *Replica:
		return p.standIn()
	case *Remote:
		return p
	}
	return nil
}

// Leader returns the member that says it leads the partition.
func (r *Remote) Leader() partition.Leader { return r.host.Leader(r.host.AnnouncedLeader(r.slot)) }

// Holder returns the member that should serve the partition, or nil. Without a leader, any live
// replica still serves reads. A member whose own replica is not whole names none of those, or two
// such members would name each other.
func (r *Remote) Holder() *pb.Peer {
	if leader := r.Leader().Peer; leader != nil {
		return leader
	}
	table := r.host.Peers
	if r.slot.ReplicaOn(table.Self().Id) != 0 {
		return nil
	}
	live := table.Live()
	placement := r.slot.Placement()
	for _, id := range logs.MembersOf(slices.Concat(placement.Origin, placement.Replicas)) {
		if slices.Contains(live, id) {
			return table.Peer(id)
		}
	}
	return nil
}

// Refusal returns the error of all calls.
func (r *Remote) Refusal() error {
	self := r.host.Peers.Self()
	state := "is not on"
	if d := r.host.Damages.Of(r.slot.Group()); d != nil {
		state = fmt.Sprintf("is damaged (%s) on", reason.InfoOf(d.Cause).Message)
	} else if r.slot.ReplicaOn(self.Id) != 0 {
		state = "is being copied to"
	}
	name := storage.PartitionName(r.slot.Log, r.slot.N)
	holder := r.Holder()
	if holder == nil {
		return reason.New(reason.NotLeader, "%s %s %s, and has no leader now", name, state, self.Name)
	}
	err := reason.New(reason.NotLeader, "%s %s %s: ask %s at %s", name, state, self.Name, holder.Name, holder.ClientAddress)
	err.Info.LeaderId = holder.Name
	err.Info.LeaderAddress = holder.ClientAddress
	return err
}

// Stats returns the numbers of the last report. Damage here is an error only while no other member leads.
func (r *Remote) Stats() partition.Stats {
	report := r.Report.Load()
	leader := r.Leader()
	s := partition.Stats{
		Remote:   true,
		Unknown:  report == nil,
		Leader:   leader,
		Bytes:    int64(report.GetBytes()),
		Segments: int(report.GetSegments()),
		Bounds: partition.Bounds{
			Start:         report.GetStart(),
			HighWatermark: report.GetHighWatermark(),
			Next:          report.GetHighWatermark(),
			Epoch:         leader.Epoch,
		},
	}
	if d := r.host.Damages.Of(r.slot.Group()); d != nil && leader.Peer == nil {
		s.Err = d.Cause
	}
	return s
}

func (r *Remote) Append(entry.Batch, partition.Conditions) (partition.Ticket, error) {
	return nil, r.Refusal()
}
func (r *Remote) Bounds() (partition.Bounds, error)               { return partition.Bounds{}, r.Refusal() }
func (r *Remote) ReadBarrier(context.Context) error               { return r.Refusal() }
func (r *Remote) Cursor(uint64) (partition.Cursor, error)         { return nil, r.Refusal() }
func (r *Remote) FindTime(context.Context, int64) (uint64, error) { return 0, r.Refusal() }
func (r *Remote) Trim(context.Context, uint64) (uint64, error)    { return 0, r.Refusal() }
func (r *Remote) Opened() (*partition.Log, error)                 { return nil, r.Refusal() }
func (r *Remote) Changed() <-chan struct{}                        { return peers.Leaders{Table: r.host.Peers}.Changed() }
func (r *Remote) Maintain(context.Context) error                  { return nil }
func (r *Remote) Err() error                                      { return nil }
func (r *Remote) Close(error) error                               { return nil }

// Configure implements [partition.Managed].
func (*Remote) Configure(*pb.LogConfig) {}
