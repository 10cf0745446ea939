package cluster_test

import (
	"context"
	"reflect"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// layout is the main log in the catalog of one member.
type layout struct {
	factor   int
	replicas []engine.Replicas
	members  []*pb.Peer
}

func layoutOf(e *engine.Engine) layout {
	log, err := e.Log(mainLog)
	if err != nil {
		return layout{}
	}
	return layout{int(log.Config.GetReplicationFactor()), log.Replicas(), e.Members()}
}

// auditStatus checks that the status of a member names each partition at rest that lacks its factor, or needs one rack.
// It returns nil if it has got no status.
func (a *actor) auditStatus(p *process) *pb.Status {
	var before, after layout
	var status *pb.Status
	_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error {
		before = layoutOf(e)
		status = e.Status(ctx)
		err := e.Barrier(ctx) // the catalog may be ahead of the open logs
		after = layoutOf(e)
		return err
	})
	if err != nil || !reflect.DeepEqual(before, after) {
		return nil
	}
	a.checkKnown(status)
	for n, r := range after.replicas {
		if !r.Placed || r.Moving || status.Moves > 0 {
			continue
		}
		if len(r.Members) != after.factor && !slices.Contains(a.ledger.wishes.assigned, uint32(n)) {
			told := mentions(status.Warnings, "log "+mainLog, "factor") || len(r.Members) > after.factor && mentions(status.Notices, "log "+mainLog, "factor")
			a.check(told, "silent status: partition %d has the members %v and the factor %d, and %v says %v", n, r.Members, after.factor, p, status)
			a.note("wrong factors named")
		}
		a.checkRacksNamed(status, r.Members)
	}
	return status
}

// checkRacksNamed checks that a status names each rack without which some voters have no majority. With one rack, that needs no words.
func (s *sim) checkRacksNamed(status *pb.Status, voters []uint64) {
	for _, rack := range vitalRacks(s.racksOf(voters)) {
		if slices.ContainsFunc(status.Members, func(m *pb.Member) bool { return m.Rack != rack && !m.Learner && !m.Leaving }) {
			s.check(mentions(status.Notices, "the loss of rack "+rack), "silent status: the voters %x need %s, and the status is %v", voters, rack, status)
			s.note("vital racks named")
		}
	}
}

// auditEnd checks the real voters of a cluster that has settled.
func (a *actor) auditEnd() {
	var status *pb.Status
	a.eventually("give its status", func() error {
		status = a.auditStatus(a.anyProcess())
		if status == nil {
			return errNoAnswer
		}
		return nil
	})
	meta := a.ledger.quorum(0).seats.GetVoters()
	a.checkRacksNamed(status, meta)
	for n := range a.plan.partitions {
		a.checkRacksNamed(status, a.ledger.seats[stream{mainLog, n}].GetVoters())
	}
	racks := map[string]bool{}
	for _, server := range a.serversWith(pb.Peer_VOTER) {
		racks[server.rack] = true
	}
	a.check(len(racks) < 3 || vitalRacks(a.racksOf(meta)) == nil, "a rack is vital: the meta log ends with voters in %v", a.racksOf(meta))
}

// mentions reports whether one line has all the words.
func mentions(lines []string, words ...string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
	})
}
