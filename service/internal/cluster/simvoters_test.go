package cluster_test

// A change of voters must do no harm. A failure begins with the name of the rule that it breaks:
//
//	the majority lags  A majority of the new voters has the entries that were committed a second before.
//	too few replicas   A placed partition keeps the lowest factor that the operator has asked for.
//	a rack is vital    If a placed partition or the meta log could lose any rack, it still can.
//	early removal      Once the status drops a removed member, it votes in no partition.
//
// The operator may ask for less, such as two of three replicas in one rack: see wishes.
// After a forced promotion or a rollback, changes of voters are not checked.

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// lagTicks is the age of a commit that a replica must have. Otherwise it lags.
const lagTicks = 20

// A quorum is what the packets and the engines' logs have shown of the voters of one raft group.
type quorum struct {
	seats   *pb.Seats         // the newest ones; nil before the first change
	former  [][]uint64        // the voters before each change
	acked   map[uint64]uint64 // the highest index, by replica
	due     map[uint64]uint64 // by the index of a change: the commit index lagTicks before its proposal
	commits map[*process][]timedCommit
}

type timedCommit struct {
	tick  int
	index uint64
}

func (l *ledger) quorum(group uint64) *quorum {
	if l.quorums[group] == nil {
		l.quorums[group] = &quorum{acked: map[uint64]uint64{}, due: map[uint64]uint64{}, commits: map[*process][]timedCommit{}}
	}
	return l.quorums[group]
}

// noteProgress learns from a packet how far its sender is.
func (p *process) noteProgress(packet engine.Packet) {
	for _, m := range packet.Messages {
		if m.GetType() == raftpb.MsgApp {
			p.sim.ledger.quorum(m.Group).noteAppend(p, m)
		} else if m.GetType() == raftpb.MsgAppResp && !m.GetReject() {
			q := p.sim.ledger.quorum(m.Group)
			q.acked[m.GetFrom()] = max(q.acked[m.GetFrom()], m.GetIndex())
		}
	}
}

func (q *quorum) noteAppend(leader *process, m engine.Message) {
	q.acked[m.GetFrom()] = max(q.acked[m.GetFrom()], m.GetCommit())
	commits := q.commits[leader]
	if len(commits) == 0 || commits[len(commits)-1].index < m.GetCommit() {
		q.commits[leader] = append(commits, timedCommit{leader.ticks, m.GetCommit()})
	}
	for _, e := range m.GetEntries() {
		if e.GetType() != raftpb.EntryConfChangeV2 || e.GetTerm() != m.GetTerm() {
			continue
		}
		var due uint64
		for _, c := range commits {
			if c.tick <= leader.ticks-lagTicks {
				due = c.index
			}
		}
		if earlier, sent := q.due[e.GetIndex()]; !sent || due < earlier {
			q.due[e.GetIndex()] = due
		}
	}
}

// seatWatcher finds the changes of seats in the log of an engine. No call tells those of the meta log.
type seatWatcher struct {
	slog.Handler // of the trace
	p            *process
}

func (w seatWatcher) Enabled(context.Context, slog.Level) bool { return true }

func (w seatWatcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return seatWatcher{w.Handler.WithAttrs(attrs), w.p}
}

func (w seatWatcher) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "the members have changed" {
		values := map[string]slog.Value{}
		for a := range r.Attrs {
			values[a.Key] = a.Value
		}
		ids := func(key string) []uint64 { return values[key].Any().([]uint64) }
		seats := &pb.Seats{Index: values["index"].Uint64(), Voters: ids("voters"), Learners: ids("learners"), Outgoing: ids("outgoing")}
		w.p.sim.post(w.p, "seats", func() { w.p.noteChange(values["group"].Uint64(), seats) })
	}
	if strings.HasPrefix(r.Message, "a transaction ha") {
		w.p.sim.post(w.p, "transaction", func() { w.p.noteLine(r.Message) })
	}
	return w.Handler.Handle(ctx, r)
}

// noteChange checks new seats when the first member applies them. A forced promotion and a rollback break these rules.
func (p *process) noteChange(group uint64, seats *pb.Seats) {
	s, q := p.sim, p.sim.ledger.quorum(group)
	if seats.Index <= q.seats.GetIndex() || s.ledger.forced || s.ledger.rolledBack || len(s.ledger.eras) > 1 {
		return
	}
	before := q.seats.GetVoters()
	if len(seats.Outgoing) > 0 {
		before = seats.Outgoing
	}
	q.seats = seats
	if before == nil || slices.Equal(before, seats.Voters) {
		return
	}
	s.note("changes of voters", group, before, seats.Voters)
	due := q.due[seats.Index]
	lagging := slices.DeleteFunc(slices.Clone(seats.Voters), func(id uint64) bool { return q.acked[id] >= due })
	s.check(2*len(lagging) < len(seats.Voters), "the majority lags: group %x goes from the voters %x to %x, and %x lack entry %d",
		group, before, seats.Voters, lagging, due)
	if len(lagging) > 0 {
		s.note("changes beside a voter that lags")
	}
	if s.plan.shifts {
		s.checkWishes(group, before, seats)
	}
	q.former = append(q.former, before)
}

// checkWishes checks that a change costs no replica and no rack, unless the operator has asked for that.
func (s *sim) checkWishes(group uint64, before []uint64, seats *pb.Seats) {
	w, after := &s.ledger.wishes, seats.Voters
	placed := group>>16 == 1 && len(w.factors) > 0 && len(seats.Outgoing) > 0
	goesBack := w.cancelled && slices.ContainsFunc(s.ledger.quorum(group).former, func(voters []uint64) bool {
		return slices.Equal(s.racksOf(voters), s.racksOf(after))
	})
	if placed {
		s.check(len(after) >= min(len(before), slices.Min(w.factors), w.voters),
			"too few replicas: group %x goes from the voters %x to %x, and the factors were %v", group, before, after, w.factors)
	}
	if group == 0 && !w.fewRacks || placed && !w.crowded && !goesBack {
		had, has := s.racksOf(before), s.racksOf(after)
		dropsAbsent := group == 0 && slices.ContainsFunc(before, func(id uint64) bool { return s.ledger.absent[id] && !slices.Contains(after, id) })
		s.check(vitalRacks(had) != nil || vitalRacks(has) == nil || dropsAbsent,
			"a rack is vital: group %x goes from the voters %x in %v to %x in %v", group, before, had, after, has)
		if placed && vitalRacks(had) == nil {
			s.note("changes that keep the racks")
		}
	}
}

// checkHasLeft checks a server that the status no longer lists. The operator may now switch it off, so it must have no vote.
func (s *sim) checkHasLeft(server *simServer) {
	for n := range s.plan.partitions {
		seats := s.ledger.seats[stream{mainLog, n}]
		votes := seats != nil && raft.Seat(seats, server.id) == pb.Peer_VOTER
		if applied := s.ledger.quorum(1<<16 | uint64(n)).seats; applied != nil {
			votes = raft.Seat(applied, server.id) == pb.Peer_VOTER
		}
		s.check(!votes || s.ledger.forced, "early removal: the status drops %v, which votes in partition %d", server, n)
	}
}

// noteAbsent notes the voters of the meta log that its leader does not hear. Their votes may go at any time.
func (p *process) noteAbsent() {
	live := p.engine.Peers()
	for _, id := range p.sim.ledger.quorum(0).seats.GetVoters() {
		if !slices.ContainsFunc(live, func(peer *pb.Peer) bool { return peer.Id == id }) {
			p.sim.ledger.absent[id] = true
		}
	}
}

// racksOf returns the rack of each replica or member, sorted.
func (s *sim) racksOf(ids []uint64) (racks []string) {
	for _, id := range ids {
		racks = append(racks, s.ledger.racks[raft.MemberOf(id)])
	}
	slices.Sort(racks)
	return racks
}

// vitalRacks gets the rack of each voter, and returns those that every majority needs.
func vitalRacks(racks []string) (vital []string) {
	votes := map[string]int{}
	for _, rack := range racks {
		votes[rack]++
		if votes[rack] == (len(racks)+1)/2 {
			vital = append(vital, rack)
		}
	}
	return vital
}

// wishes has the least that the operator has asked for so far. A command without an answer may take
// effect at any time, so each attempt counts for the rest of the run.
type wishes struct {
	factors    []int    // of the main log, and of its assignments
	assigned   []uint32 // partitions, which may keep a factor of their own
	voters     int      // the fewest that were left to take partitions
	fewRacks   bool     // those voters were in fewer than three racks
	crowded    bool     // a factor or an assignment needs half of its replicas in one rack
	cancelled  bool
	unanswered bool // a command may still take effect
}

func (s *sim) wishFactor(n int) {
	if w := &s.ledger.wishes; n > 0 && !slices.Contains(w.factors, n) {
		w.factors = append(w.factors, n)
		s.reviewWishes()
	}
}

func (s *sim) wishAssignment(members []uint64, partitions []uint32) {
	w := &s.ledger.wishes
	w.assigned = append(w.assigned, partitions...)
	w.crowded = w.crowded || vitalRacks(s.racksOf(members)) != nil
	s.wishFactor(len(members))
}

// wishAway notes that the operator drains, demotes or removes a server.
func (s *sim) wishAway(server *simServer) {
	server.unwanted = true
	s.reviewWishes()
}

func (s *sim) reviewWishes() {
	w, voters, inRack := &s.ledger.wishes, 0, map[string]int{}
	for _, server := range s.servers {
		if server.listed && !server.unwanted {
			voters++
			inRack[server.rack]++
		}
	}
	w.voters = min(w.voters, voters)
	w.fewRacks = w.fewRacks || len(inRack) < 3
	for _, factor := range w.factors {
		places := 0
		for _, n := range inRack {
			places += min(n, (factor-1)/2)
		}
		w.crowded = w.crowded || places < factor
	}
}
