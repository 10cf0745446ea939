package member

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// ask returns the report with which a member answers a request, or nil. It may be this member.
func (m *Member) ask(ctx context.Context, id uint64, req *pb.PeerRequest) *pb.Report {
	if id == m.Peers.Self().Id {
		return m.reportFor(req)
	}
	response, _ := m.Peers.Call(ctx, id, req)
	return response.GetReport()
}

// askAll asks members at the same time, and returns the reports of those that answer.
func (m *Member) askAll(ctx context.Context, members []uint64, request func(member uint64) *pb.PeerRequest) map[uint64]*pb.Report {
	reports := make([]*pb.Report, len(members))
	var calls sync.WaitGroup
	for i, id := range members {
		calls.Go(func() { reports[i] = m.ask(ctx, id, request(id)) })
	}
	calls.Wait()
	all := map[uint64]*pb.Report{}
	for i, report := range reports {
		if report != nil {
			all[members[i]] = report
		}
	}
	return all
}

// reportFor returns nil for a request that wants no report.
func (m *Member) reportFor(req *pb.PeerRequest) *pb.Report {
	switch {
	case req.GetReport() != nil:
		return m.report()
	case req.GetProbe() != nil:
		return m.answerProbe(req.GetProbe())
	case req.GetClaim() != nil:
		m.Loop.Claim(req.GetClaim().Groups)
		return new(pb.Report)
	}
	return nil
}

func (m *Member) report() *pb.Report {
	report := &pb.Report{Behind: m.staysBehind(), Warnings: append(m.damageWarnings(), m.pauseWarnings()...)}
	for _, g := range m.Loop.Survey() {
		report.Groups = append(report.Groups, &pb.GroupReport{Group: g.Group, Term: g.Term, Leader: g.Leader, Applied: g.Applied})
	}
	return report
}

// replicaOf returns a published replica, or nil.
func (m *Member) replicaOf(group uint64) *replica.Replica {
	all := m.groups.logs.Published()
	if i, found := slices.BinarySearchFunc(all, group, func(p *replica.Replica, id uint64) int { return cmp.Compare(p.Group.ID, id) }); found {
		return all[i]
	}
	return nil
}

func (m *Member) answerProbe(req *pb.Probe) *pb.Report {
	report := &pb.Report{Groups: make([]*pb.GroupReport, len(req.Groups)), AppendedMs: map[uint64]int64{}}
	var barriers errgroup.Group
	barriers.SetLimit(maxLagChecks)
	for i, group := range req.Groups {
		p := m.replicaOf(group)
		describe := func() error {
			if p != nil && (!req.Barrier || p.ReadBarrier(m.Life) == nil) {
				if s := p.Log.Stats(); s.Err == nil {
					report.Groups[i] = &pb.GroupReport{Group: group, Start: s.Start, HighWatermark: s.HighWatermark, Bytes: uint64(s.Bytes + p.Staged()), Segments: uint32(s.Segments)}
					if s.Leader.Here && !req.Barrier {
						report.Groups[i].Lagging = p.Group.Lagging()
					}
				}
			}
			return nil
		}
		if req.Barrier {
			barriers.Go(describe)
		} else {
			describe()
		}
	}
	barriers.Wait()
	if g, known := m.Dir.Space.Gauge(); known { // after the sizes, so that no byte of a copy is missing from both
		report.Spare = new(g.Spare())
	}
	report.Groups = slices.DeleteFunc(report.Groups, func(g *pb.GroupReport) bool { return g == nil })
	for _, id := range req.Producers {
		report.AppendedMs[id] = 0
	}
	if len(req.Producers) > 0 {
		m.set.NoteOwnAppends(report.AppendedMs)
	}
	return report
}

// probe asks each member about some groups. It returns the answers by member and group.
func (m *Member) probe(ctx context.Context, groups map[uint64][]uint64, barrier bool) map[[2]uint64]*pb.GroupReport {
	all := map[[2]uint64]*pb.GroupReport{}
	for member, report := range m.askAll(ctx, slices.Sorted(maps.Keys(groups)), func(member uint64) *pb.PeerRequest {
		return &pb.PeerRequest{Request: &pb.PeerRequest_Probe{Probe: &pb.Probe{Groups: groups[member], Barrier: barrier}}}
	}) {
		for _, g := range report.Groups {
			all[[2]uint64{member, g.Group}] = g
		}
	}
	return all
}

// Refresh gets the stats of the partitions of some logs that this member does not serve. want may be nil.
func (m *Member) Refresh(ctx context.Context, logs []*logset.Log, want func(*logset.Log, uint32) bool, barrier bool) {
	remotes, groups := map[[2]uint64]*replica.Remote{}, map[uint64][]uint64{}
	for _, log := range logs {
		for n, p := range logset.PartitionsOf(log) {
			if r := remoteOf(p); r == nil || want != nil && !want(log, uint32(n)) {
				continue
			} else if holder, group := r.Holder(), logset.SlotOf(log, n).Group(); holder != nil {
				remotes[[2]uint64{holder.Id, group}], groups[holder.Id] = r, append(groups[holder.Id], group)
			} else {
				r.Report.Store(nil)
			}
		}
	}
	before := map[[2]uint64]*pb.GroupReport{}
	for key, r := range remotes {
		before[key] = r.Report.Load()
	}
	answers := m.probe(ctx, groups, barrier)
	for key, r := range remotes {
		// Another caller may have stored a report meanwhile, and may be about to read it. Only a newer one replaces that.
		for old, now := before[key], answers[key]; !r.Report.CompareAndSwap(old, now); {
			if old = r.Report.Load(); now == nil || old != nil && old.HighWatermark >= now.HighWatermark {
				break
			}
		}
	}
}

// noteAppendsElsewhere is Set.Elsewhere. Without it, a busy producer could lose its name.
func (m *Member) noteAppendsElsewhere(last map[uint64]int64) {
	if !m.Peers.Placed.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(m.Life, electionTimeout)
	defer cancel()
	ids := slices.Sorted(maps.Keys(last))
	for _, report := range m.askAll(ctx, m.Peers.Live(), func(uint64) *pb.PeerRequest {
		return &pb.PeerRequest{Request: &pb.PeerRequest_Probe{Probe: &pb.Probe{Producers: ids}}}
	}) {
		for id, ms := range report.AppendedMs {
			last[id] = max(last[id], ms)
		}
	}
}
