package member

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Describe adds the members and the warnings to a status.
func (m Admin) Describe(ctx context.Context, status *pb.Status) {
	if status.Replication = "raft"; m.Options.Manual {
		status.Replication = "manual"
	}
	ctx, cancel := context.WithTimeout(ctx, replica.ReportTimeout)
	defer cancel()
	placements := make(chan *pb.Status, 1)
	go func() { placements <- m.describePlacements(ctx) }() // a silent member must not use up its time
	reports := m.askAll(ctx, m.Peers.Live(), func(uint64) *pb.PeerRequest {
		return &pb.PeerRequest{Request: &pb.PeerRequest_Report{Report: new(pb.Report)}}
	})
	roster, _ := m.Peers.Roster()
	meta := rosters.MetaRoster(roster)
	groups, complete := m.groups.survey()
	leads, furthest := map[uint64]uint32{}, map[uint64]uint64{}
	for _, g := range groups {
		if g.Group != 0 {
			leads[g.Leader]++
		}
	}
	for _, report := range reports {
		for _, g := range report.Groups {
			furthest[g.Group] = max(furthest[g.Group], g.Applied)
		}
	}
	view := m.Catalog.View()
	status.Moves = countMoves(view)
	status.MetaVoters = uint32(len(rosters.MetaVoters(roster)))
	status.Leaderless = leads[0]

	status.Warnings = m.Peers.Shortages()
	for i, listed := range roster.GetMembers() {
		p, report := cmp.Or(m.Peers.Peer(listed.Id), listed), reports[listed.Id]
		hello, gone := m.Peers.Heard(listed.Id)
		unsettled := slices.IndexFunc(groups, func(g raft.Standing) bool {
			if g.Group == 0 {
				return raft.Seat(g.Seats, p.Id) != meta.Members[i].Role
			}
			return !g.Placed && raft.Seat(g.Seats, p.Id) != listed.Role
		})
		member := &pb.Member{
			Id: p.Name, Number: p.Id, Address: p.ClientAddress, PeerAddress: p.PeerAddress, KafkaAddress: p.KafkaAddress, Rack: p.Rack,
			Learner: listed.Role == pb.Peer_LEARNER, Leaving: listed.Role == pb.Peer_REMOVED, Draining: listed.Draining && !rosters.IsEmptying(listed),
			Promoted: m.Options.Manual && roster.Promoted == p.Id,
			Live:     report != nil, Behind: report.GetBehind(), Leads: leads[p.Id], Version: hello.GetVersion(),
			Settled: complete && unsettled < 0,
		}
		if member.Leaving && p != m.Peers.Self() {
			member.Settled = complete && m.Peers.HasLeft(p.Id, groups)
		}
		if p == m.Peers.Self() {
			member.Version = cmp.Or(member.Version, m.Options.Version)
		} else if member.Live && hello != nil && hello.Manual != m.Options.Manual {
			status.Warnings = append(status.Warnings, p.Name+" runs with another value of --elect")
		}
		member.Replicas, member.LagEntries = lagOf(view, p.Id, report, furthest)
		member.Settled = member.Settled && !rosters.IsEmptying(listed)
		if !member.Settled {
			member.WaitsFor = m.waitOf(listed, view, groups, unsettled)
		}
		if !member.Leaving || !member.Settled && !gone {
			status.Members = append(status.Members, member)
		}
		status.Warnings = append(status.Warnings, report.GetWarnings()...)
	}
	proto.Merge(status, <-placements)
	status.Warnings = append(status.Warnings, m.auditor.Warnings()...)
	status.Warnings = append(status.Warnings, m.Peers.Keys().Warnings()...)
	status.Warnings = append(status.Warnings, m.orphanWarnings(view, groups)...)
	if voters := rosters.Rotation(roster); len(voters) == 1 && len(m.Peers.Members()) > 1 && roster.Incarnation > 0 && m.Peers.Placed.Load() {
		status.Warnings = append(status.Warnings, "since a forced promotion, only "+m.Peers.Peer(voters[0]).GetName()+
			" votes in the meta log: run tidemark members promote for the others")
	}
}

const moreDifferences = "more differences between settings and replicas"

// describePlacements returns a status with only the warnings and notices about replicas, moves and racks.
func (m Admin) describePlacements(ctx context.Context) *pb.Status {
	roster, _ := m.Peers.Roster()
	view, status := m.Catalog.View(), new(pb.Status)
	if roster == nil {
		return status
	}
	if countMoves(view) > 0 {
		status.Warnings, status.Notices = m.waits(ctx, view, roster)
	}
	warnings, notices := view.Differences(roster)
	status.Warnings = append(status.Warnings, abridge(warnings, "more logs lack replicas")...)
	status.Notices = slices.Concat(status.Notices, abridge(notices, moreDifferences), view.RackRisks(roster))
	return status
}

func countMoves(view logs.View) (n uint32) {
	for s := range view.Slots {
		if s.Moves() {
			n++
		}
	}
	return n
}

// waitOf names a group in which a member does not have its role yet, and the cause. unsettled is the
// index of such a group on all members, or -1.
func (m Admin) waitOf(member *pb.Peer, view logs.View, groups []raft.Standing, unsettled int) string {
	if unsettled < 0 {
		for s := range view.Slots {
			if rosters.IsEmptying(member) && s.IsPlaced() && s.ReplicaOn(member.Id) != 0 {
				return "the move of " + storage.PartitionName(s.Log, s.N)
			} else if member.Role == pb.Peer_REMOVED && !s.IsPlaced() && m.Damages.Of(s.Group()) != nil {
				return "the repair of " + storage.PartitionName(s.Log, s.N) + " on " + m.Dir.Name
			}
		}
		return ""
	}
	g, name := groups[unsettled], storage.MetaName
	if s, found := view.Slot(g.Group); found {
		name = storage.PartitionName(s.Log, s.N)
	}
	switch {
	case g.Leader == 0:
		return "a leader of " + name
	case raft.Seat(g.Seats, member.Id) == pb.Peer_VOTER:
		return "the other voters of " + name + " to catch up"
	case member.Role == pb.Peer_VOTER && slices.Contains(m.Peers.Live(), member.Id) && !slices.Contains(m.Peers.Fit(), member.Id):
		return "room on its disk"
	}
	return name
}

// lagOf counts the partitions of a member, and the entries that it lacks in them and in the meta log. report may be nil.
func lagOf(view logs.View, member uint64, report *pb.Report, furthest map[uint64]uint64) (replicas uint32, lag uint64) {
	applied := map[uint64]uint64{}
	for _, g := range report.GetGroups() {
		applied[g.Group] = g.Applied
	}
	for s := range view.Slots {
		if s.ReplicaOn(member) != 0 {
			replicas++
		}
	}
	for group, index := range furthest {
		s, found := view.Slot(group)
		if report != nil && (!found || !s.IsPlaced() || slices.Contains(s.Placement().Replicas, s.ReplicaOn(member))) {
			lag += index - applied[group]
		}
	}
	return replicas, lag
}
