package member

import (
	"cmp"
	"context"
	"slices"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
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
	reports := m.askAll(ctx, m.Peers.Live(), func(uint64) *pb.PeerRequest {
		return &pb.PeerRequest{Request: &pb.PeerRequest_Report{Report: new(pb.Report)}}
	})
	roster, _ := m.Peers.Roster()
	meta := catalog.MetaRoster(roster)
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
	for s := range view.Slots {
		if p := s.Placement(); p.Moving || len(p.Next) > 0 {
			status.Moves++
		}
	}
	status.Leaderless = leads[0]

	status.Warnings = m.Peers.Shortages()
	for i, listed := range roster.GetMembers() {
		p, report := cmp.Or(m.Peers.Peer(listed.Id), listed), reports[listed.Id]
		hello, gone := m.Peers.Heard(listed.Id)
		member := &pb.Member{
			Id: p.Name, Number: p.Id, Address: p.ClientAddress, PeerAddress: p.PeerAddress, KafkaAddress: p.KafkaAddress, Rack: p.Rack,
			Learner: listed.Role == pb.Peer_LEARNER, Leaving: listed.Role == pb.Peer_REMOVED, Draining: listed.Draining && !catalog.IsEmptying(listed),
			Promoted: m.Options.Manual && roster.Promoted == p.Id,
			Live:     report != nil, Behind: report.GetBehind(), Leads: leads[p.Id], Version: hello.GetVersion(),
			Settled: complete && !slices.ContainsFunc(groups, func(g raft.Standing) bool {
				if g.Group == 0 {
					return raft.Seat(g.Seats, p.Id) != meta.Members[i].Role
				}
				return !g.Placed && raft.Seat(g.Seats, p.Id) != listed.Role
			}),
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
		member.Settled = member.Settled && !catalog.IsEmptying(listed)
		if !member.Leaving || !member.Settled && !gone {
			status.Members = append(status.Members, member)
		}
		status.Warnings = append(status.Warnings, report.GetWarnings()...)
	}
	status.Warnings = append(status.Warnings, m.auditor.Warnings()...)
	status.Warnings = append(status.Warnings, m.orphanWarnings(view, groups)...)
	if voters := catalog.Rotation(roster); len(voters) == 1 && len(m.Peers.Members()) > 1 && roster.Incarnation > 0 && m.Peers.Placed.Load() {
		status.Warnings = append(status.Warnings, "since a forced promotion, only "+m.Peers.Peer(voters[0]).GetName()+
			" votes in the meta log: run tidemark members promote for the others")
	}
}

// lagOf counts the partitions of a member, and the entries that it lacks in them and in the meta log. report may be nil.
func lagOf(view catalog.View, member uint64, report *pb.Report, furthest map[uint64]uint64) (replicas uint32, lag uint64) {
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
