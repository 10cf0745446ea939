package replica

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// Remote is a partition of which this member has no whole replica. It sends its callers to the leader.
type Remote struct {
	Report atomic.Pointer[pb.GroupReport] // the last one of a member that has the partition

	host *Host
	slot logs.Slot
}

func (h *Host) Remote(s logs.Slot) *Remote { return &Remote{host: h, slot: s} }

func (r *Remote) Leader() partition.Leader {
	return r.host.Leader(peers.Leaders{Table: r.host.Peers}.Of(r.slot.Group(), r.slot.Placement()))
}

// Holder returns the member that should serve the partition, or nil. Without a leader, any live
// replica still serves reads. A member whose own replica is not whole names none of those, or two
// such members would name each other.
func (r *Remote) Holder() *pb.Peer {
	table := r.host.Peers
	if leader := r.Leader().Peer; leader != nil || r.slot.ReplicaOn(table.Self().Id) != 0 {
		return leader
	}
	live, p := table.Live(), r.slot.Placement()
	for _, id := range logs.MembersOf(slices.Concat(p.Origin, p.Replicas)) {
		if slices.Contains(live, id) {
			return table.Peer(id)
		}
	}
	return nil
}

// Refusal returns the error of all calls.
func (r *Remote) Refusal() error {
	self, state := r.host.Peers.Self(), "is not on"
	if d := r.host.Damages.Of(r.slot.Group()); d != nil {
		state = fmt.Sprintf("is damaged (%s) on", reason.InfoOf(d.Cause).Message)
	} else if r.slot.ReplicaOn(self.Id) != 0 {
		state = "is being copied to"
	}
	name, to := storage.PartitionName(r.slot.Log, r.slot.N), r.Holder()
	if to == nil {
		return reason.New(reason.NotLeader, "%s %s %s, and has no leader now", name, state, self.Name)
	}
	err := reason.New(reason.NotLeader, "%s %s %s: ask %s at %s", name, state, self.Name, to.Name, to.ClientAddress)
	err.Info.LeaderId, err.Info.LeaderAddress = to.Name, to.ClientAddress
	return err
}

func (r *Remote) Stats() partition.Stats {
	report, leader := r.Report.Load(), r.Leader()
	s := partition.Stats{Remote: true, Unknown: report == nil, Leader: leader, Bytes: int64(report.GetBytes()), Segments: int(report.GetSegments())}
	s.Bounds = partition.Bounds{Start: report.GetStart(), HighWatermark: report.GetHighWatermark(), Next: report.GetHighWatermark(), Epoch: leader.Epoch}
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
