// Package probe asks the members for what the catalog does not have: the sizes and the offsets of their replicas,
// and the room on their disks. It also answers such requests, and passes on claims of the leadership.
package probe

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// MaxBarriers is the number of raft barriers that one task runs at a time.
const MaxBarriers = 128

// Prober asks members, and treats this one as any other. A member that does not answer is no error: the
// result only lacks its report. The methods are safe for concurrent use.
type Prober struct {
	host   *replica.Host
	groups *hosted.Groups
	set    *logset.Set
}

func New(host *replica.Host, groups *hosted.Groups, set *logset.Set) *Prober {
	return &Prober{host: host, groups: groups, set: set}
}

// Probe sends each of the members its request.
func (p *Prober) Probe(ctx context.Context, members []uint64, request func(member uint64) *peerpb.Probe) Reports {
	return gather(members, func(member uint64) *peerpb.Report {
		if member == p.host.Peers.Self().Id {
			return p.AnswerProbe(request(member))
		}
		return p.call(ctx, member, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Probe{Probe: request(member)}})
	})
}

// StatusReports asks the live members for their parts of the status. own returns that of this member.
func (p *Prober) StatusReports(ctx context.Context, own func() *peerpb.Report) Reports {
	return gather(p.host.Peers.Live(), func(member uint64) *peerpb.Report {
		if member == p.host.Peers.Self().Id {
			return own()
		}
		return p.call(ctx, member, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Report{Report: new(peerpb.Report)}})
	})
}

// Claim tells each member to ask for the leadership of its groups. A nil list means all groups.
func (p *Prober) Claim(ctx context.Context, groups GroupsByMember) {
	gather(groups.Members(), func(member uint64) *peerpb.Report {
		claim := &peerpb.Claim{Groups: groups[member]}
		if member == p.host.Peers.Self().Id {
			return p.AnswerClaim(claim)
		}
		return p.call(ctx, member, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Claim{Claim: claim}})
	})
}

// call returns nil if the member does not answer.
func (p *Prober) call(ctx context.Context, member uint64, req *peerpb.PeerRequest) *peerpb.Report {
	response, _ := p.host.Peers.Call(ctx, member, req)
	return response.GetReport()
}

// gather calls ask for all members at the same time.
func gather(members []uint64, ask func(member uint64) *peerpb.Report) Reports {
	answers := make([]*peerpb.Report, len(members))
	var calls sync.WaitGroup
	for i, member := range members {
		calls.Go(func() { answers[i] = ask(member) })
	}
	calls.Wait()
	reports := Reports{}
	for i, report := range answers {
		if report != nil {
			reports[members[i]] = report
		}
	}
	return reports
}

// AnswerClaim is the other end of Claim.
func (p *Prober) AnswerClaim(req *peerpb.Claim) *peerpb.Report {
	p.host.Loop.Claim(req.Groups)
	return new(peerpb.Report)
}

// AnswerProbe is the other end of Probe. It leaves out a group that does not work here, or whose barrier fails.
func (p *Prober) AnswerProbe(req *peerpb.Probe) *peerpb.Report {
	described := make([]*peerpb.GroupReport, len(req.Groups))
	var barriers errgroup.Group
	barriers.SetLimit(MaxBarriers)
	for i, group := range req.Groups {
		own := p.groups.Replica(group)
		if own == nil {
			continue
		}
		if !req.Barrier {
			described[i] = describe(own, req)
			continue
		}
		barriers.Go(func() error {
			if err := own.ReadBarrier(p.host.Life); err == nil {
				described[i] = describe(own, req)
			}
			return nil
		})
	}
	barriers.Wait()

	report := &peerpb.Report{
		Groups:     slices.DeleteFunc(described, func(g *peerpb.GroupReport) bool { return g == nil }),
		AppendedMs: map[uint64]int64{},
	}
	if gauge, known := p.host.Dir.Space.Gauge(); known { // after the sizes, so that no byte of a copy is missing from both
		report.Spare = new(gauge.Spare())
	}
	for _, id := range req.Producers {
		report.AppendedMs[id] = 0
	}
	if len(req.Producers) > 0 {
		p.set.NoteOwnAppends(report.AppendedMs)
	}
	return report
}

// describe returns nil for a replica that refuses calls.
func describe(own *replica.Replica, req *peerpb.Probe) *peerpb.GroupReport {
	stats := own.Log.Stats() // of its own files, even while it is joining
	if stats.Err != nil {
		return nil
	}
	report := &peerpb.GroupReport{
		Group:         own.Group.ID,
		Start:         stats.Start,
		HighWatermark: stats.HighWatermark,
		Bytes:         uint64(stats.Bytes + own.StagedBytes()),
		Segments:      uint32(stats.Segments),
	}
	if stats.Leader.Here && !req.Barrier {
		report.Lagging = own.Group.Lagging()
	}
	return report
}
