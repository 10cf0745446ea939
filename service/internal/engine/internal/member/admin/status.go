package admin

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/audit"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/mover"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/repair"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

const catchUpWait = 300 * time.Millisecond // for a check of the lag that is about to pass, before a report

// Reporter puts the status together, from the reports of all members and the warnings of each subject. All fields are required.
type Reporter struct {
	Host     *replica.Host
	Groups   *hosted.Groups
	Prober   *probe.Prober
	Planner  *mover.Planner
	Repairer *repair.Repairer
	Auditor  *audit.Auditor
}

// Describe adds the members and the warnings to a status. It needs no majority.
func (r *Reporter) Describe(ctx context.Context, status *pb.Status) {
	ctx, cancel := context.WithTimeout(ctx, replica.ReportTimeout)
	defer cancel()
	placements := make(chan *pb.Status, 1)
	go func() { placements <- r.Planner.Status(ctx) }() // a silent member must not use up its time
	asked := r.Host.Peers.Now()
	reports := r.Prober.StatusReports(ctx, r.ownReport)
	o := newOverview(r.Host, r.Groups, reports, r.Host.Peers.InContactSince(asked))

	status.Replication = "raft"
	if r.Host.Options.Manual {
		status.Replication = "manual"
	}
	status.Moves = mover.Count(o.view)
	status.MetaVoters = uint32(len(rosters.MetaVoters(o.roster)))
	status.Leaderless = o.partitionsLed[0]
	status.Warnings = append(r.Host.Peers.LevelWarnings(), r.Host.Peers.Shortages()...)
	for _, listed := range o.roster.GetMembers() {
		o.addMember(status, listed)
	}
	proto.Merge(status, <-placements)
	status.Warnings = append(status.Warnings, r.Auditor.Warnings()...)
	status.Warnings = append(status.Warnings, r.Host.Peers.Keys().Warnings()...)
	status.Warnings = append(status.Warnings, r.Host.Peers.Access().Warnings()...)
	status.Warnings = append(status.Warnings, o.leaderlessWarnings()...)
	status.Warnings = append(status.Warnings, o.takeoverWarnings()...)
}

// Report returns this member's part of another member's status. Its hellos tell only of a lack of bytes.
func (r *Reporter) Report() *peerpb.Report {
	report := r.ownReport()
	if err := r.Host.Dir.Space.HiddenShortage(); err != nil {
		report.Warnings = append(report.Warnings, fmt.Sprintf("on %s, %s", r.Host.Dir.Name, reason.InfoOf(err).Message))
	}
	return report
}

// ownReport returns this member's part of the status. If the member is behind, it waits briefly.
// So the status is good right after a member has joined.
func (r *Reporter) ownReport() *peerpb.Report {
	ctx, cancel := context.WithTimeout(r.Host.Life, catchUpWait)
	defer cancel()
	err := r.Host.Await(ctx, func() bool { return !r.Host.Peers.Behind() })

	report := &peerpb.Report{Behind: err != nil, Warnings: append(r.fileWarnings(), r.pauseWarnings()...)}
	for _, g := range r.Host.Loop.Survey() {
		report.Groups = append(report.Groups, &peerpb.GroupReport{Group: g.Group, Term: g.Term, Leader: g.Leader, Applied: g.Applied})
	}
	return report
}

// fileWarnings names the replicas that have files on this member, and cannot run.
func (r *Reporter) fileWarnings() []string {
	view := r.Host.Catalog.View()
	warnings := append(r.Repairer.Warnings(view), r.Groups.StrayWarnings(view)...)
	return probe.Abridge(warnings, "more partitions need attention on "+r.Host.Dir.Name)
}

// pauseWarnings names the copies on this member that have run out of room.
func (r *Reporter) pauseWarnings() (warnings []string) {
	name := r.Host.Dir.Name
	for _, p := range r.Groups.Replicas() {
		if p.CopyIsPaused() {
			warning := fmt.Sprintf("the copy of %s waits for room on %s, which keeps the rest for appends", p.Name, name)
			warnings = append(warnings, warning)
		}
	}
	return probe.Abridge(warnings, "more copies wait for room on "+name)
}
