package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// overview is what this member knows of the cluster, for one status.
type overview struct {
	host       *replica.Host
	reports    probe.Reports
	inContact  []uint64 // the other members that have kept in contact during the wait for the reports
	view       logs.View
	roster     *pb.Roster
	metaRoster *pb.Roster // with the roles in the meta log

	groups        []raft.Standing
	complete      bool              // those are all groups
	partitionsLed map[uint64]uint32 // by member; 0 has those without a leader
	maxApplied    map[uint64]uint64 // by group: the highest index in any report
}

func newOverview(host *replica.Host, groups *hosted.Groups, reports probe.Reports, inContact []uint64) *overview {
	o := &overview{host: host, reports: reports, inContact: inContact, partitionsLed: map[uint64]uint32{}, maxApplied: map[uint64]uint64{}}
	o.roster, _ = host.Peers.Roster()
	o.metaRoster = rosters.MetaRoster(o.roster)
	o.groups, o.complete = groups.Survey()
	for _, g := range o.groups {
		if g.Group != 0 {
			o.partitionsLed[g.Leader]++
		}
	}
	for _, report := range reports {
		for _, g := range report.Groups {
			o.maxApplied[g.Group] = max(o.maxApplied[g.Group], g.Applied)
		}
	}
	o.view = host.Catalog.View()
	return o
}

// addMember adds a member of the roster and its warnings to a status. A member is settled once it has
// its role in all groups. A removed one is listed until then.
func (o *overview) addMember(status *pb.Status, listed *pb.Peer) {
	table := o.host.Peers
	p := cmp.Or(table.Peer(listed.Id), listed) // it may have newer addresses than the roster
	isSelf := p == table.Self()
	report := o.reports[listed.Id]
	hello, gone := table.Heard(listed.Id)
	member := &pb.Member{
		Id:           p.Name,
		Number:       p.Id,
		Address:      p.ClientAddress,
		PeerAddress:  p.PeerAddress,
		KafkaAddress: p.KafkaAddress,
		Rack:         p.Rack,
		Learner:      listed.Role == pb.Peer_LEARNER,
		Leaving:      listed.Role == pb.Peer_REMOVED,
		Draining:     listed.Draining && !rosters.IsEmptying(listed),
		Promoted:     o.host.Options.Manual && o.roster.Promoted == p.Id,
		Live:         report != nil,
		Slow:         report == nil && slices.Contains(o.inContact, listed.Id),
		Behind:       report.GetBehind(),
		Version:      hello.GetVersion(),
		Leads:        o.partitionsLed[p.Id],
		Replicas:     o.countReplicas(p.Id),
		LagEntries:   o.lagOf(p.Id),
	}
	if isSelf {
		member.Version = cmp.Or(member.Version, o.host.Options.Version)
	}

	unsettled := o.unsettledGroup(listed)
	switch {
	case !o.complete || rosters.IsEmptying(listed):
		member.Settled = false
	case member.Leaving && !isSelf:
		member.Settled = table.HasLeft(p.Id, o.groups)
	default:
		member.Settled = unsettled == nil
	}
	switch {
	case member.Settled:
	case unsettled != nil:
		member.WaitsFor = o.waitInGroup(listed, unsettled)
	default:
		member.WaitsFor = o.waitForCopy(listed)
	}

	hasLeft := member.Leaving && (member.Settled || gone)
	if !hasLeft {
		status.Members = append(status.Members, member)
	}
	if !isSelf && member.Live && hello != nil && hello.Manual != o.host.Options.Manual {
		status.Warnings = append(status.Warnings, p.Name+" runs with another value of --elect")
	}
	status.Warnings = append(status.Warnings, report.GetWarnings()...)
}

// unsettledGroup returns a group on all members in which a member does not have its role yet, or nil.
func (o *overview) unsettledGroup(listed *pb.Peer) *raft.Standing {
	for i, g := range o.groups {
		role := listed.Role
		if g.Group == 0 {
			role = rosters.PeerByID(o.metaRoster, listed.Id).Role
		}
		if !g.Placed && raft.Seat(g.Seats, listed.Id) != role {
			return &o.groups[i]
		}
	}
	return nil
}

// waitInGroup says what a member waits for until it gets its role in a group.
func (o *overview) waitInGroup(listed *pb.Peer, g *raft.Standing) string {
	name := storage.MetaName
	if s, found := o.view.Slot(g.Group); found {
		name = storage.PartitionName(s.Log, s.N)
	}
	lacksRoom := slices.Contains(o.host.Peers.Live(), listed.Id) && !slices.Contains(o.host.Peers.Fit(), listed.Id)
	switch {
	case g.Leader == 0:
		return "a leader of " + name
	case raft.Seat(g.Seats, listed.Id) == pb.Peer_VOTER:
		return "the other voters of " + name + " to catch up"
	case listed.Role == pb.Peer_VOTER && lacksRoom:
		return "room on its disk"
	}
	return name
}

// waitForCopy names a move or a repair that keeps a member from settling, or returns "".
func (o *overview) waitForCopy(listed *pb.Peer) string {
	for s := range o.view.Slots {
		if rosters.IsEmptying(listed) && s.IsPlaced() && s.ReplicaOn(listed.Id) != 0 {
			return "the move of " + storage.PartitionName(s.Log, s.N)
		}
		if listed.Role == pb.Peer_REMOVED && !s.IsPlaced() && o.host.Damages.Of(s.Group()) != nil {
			return "the repair of " + storage.PartitionName(s.Log, s.N) + " on " + o.host.Dir.Name
		}
	}
	return ""
}

func (o *overview) countReplicas(member uint64) (n uint32) {
	for s := range o.view.Slots {
		if s.ReplicaOn(member) != 0 {
			n++
		}
	}
	return n
}

// lagOf counts the entries that a member lacks in the meta log, and in the partitions that it keeps. It is 0 without a report.
func (o *overview) lagOf(member uint64) (lag uint64) {
	report := o.reports[member]
	if report == nil {
		return 0
	}
	applied := map[uint64]uint64{}
	for _, g := range report.Groups {
		applied[g.Group] = g.Applied
	}
	for group, index := range o.maxApplied {
		s, found := o.view.Slot(group)
		if !found || !s.IsPlaced() || slices.Contains(s.Placement().Replicas, s.ReplicaOn(member)) {
			lag += index - applied[group]
		}
	}
	return lag
}

// leaderlessWarnings names the placed partitions that wait for members that are down.
func (o *overview) leaderlessWarnings() (warnings []string) {
	live := o.host.Peers.Live()
	for _, g := range o.groups {
		s, found := o.view.Slot(g.Group)
		if !found || !g.Placed || g.Leader != 0 {
			continue
		}
		holders := logs.MembersOf(slices.Concat(g.Seats.Voters, g.Seats.Learners))
		var down []string
		for _, id := range holders {
			if !slices.Contains(live, id) {
				down = append(down, o.nameOf(id))
			}
		}
		if down == nil || 2*len(down) < len(g.Seats.Voters) {
			continue
		}
		ifLost := "restart a member that has it with --elect manual, and run tidemark promote NAME --force. Or delete the log"
		if len(down) == len(holders) {
			ifLost = "no copy is left: save the log's other partitions with tidemark read, and delete the log"
		}
		warnings = append(warnings, fmt.Sprintf("%s has no leader: start %s. If they are lost, %s",
			storage.PartitionName(s.Log, s.N), strings.Join(down, " or "), ifLost))
	}
	return probe.Abridge(warnings, "more partitions wait for members that are down")
}

// nameOf tells a replaced member from its successor, which has the same name.
func (o *overview) nameOf(id uint64) string {
	name := o.host.Peers.Peer(id).GetName()
	if successor, err := rosters.PeerByName(o.roster, name); err == nil && successor.Id != id {
		return "the old " + name
	}
	return name
}

// takeoverWarnings warns if a takeover has left a cluster with placed partitions with one voter.
func (o *overview) takeoverWarnings() []string {
	table := o.host.Peers
	voters := rosters.Voters(o.roster)
	learners := rosters.IDs(o.roster, func(m *pb.Peer) bool { return m.Role == pb.Peer_LEARNER })
	if len(voters) != 1 || len(learners) == 0 || o.roster.Incarnation == 0 || !table.Placed.Load() {
		return nil
	}
	return []string{"since a forced promotion, only " + table.Peer(voters[0]).GetName() +
		" votes in the meta log: run tidemark members promote for the others"}
}
