package modern

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/internal/outline"
	"github.com/tidemark/tidemark/service/reason"
)

// A classic member learns of a change from REBALANCE_IN_PROGRESS. Its JoinGroup then reports what it reads, and takes
// one step of the reconciliation. Its SyncGroup fetches the result. No such member is the leader, so none assigns.

// Join is the JoinGroup of a classic member.
type Join struct {
	profile *pb.MemberState
	report  Report
}

// ReadJoin returns nil if the member's first protocol has no subscription.
func ReadJoin(s *pb.MemberState, principal string, logs *outline.Logs) *Join {
	if len(s.Protocols) == 0 {
		return nil
	}
	subscription, ok := payload.ReadSubscription(s.Protocols[0].Metadata)
	if !ok {
		return nil
	}
	names := slices.Sorted(maps.Keys(subscription.Topics))
	names = slices.DeleteFunc(names, func(name string) bool { return name != reason.Text(name) }) // no log has such a name
	profile := withoutOwnership(s)
	profile.Subscription = &pb.Subscription{Logs: slices.Clone(names), Rack: reason.Text(subscription.Rack), Principal: principal}
	return &Join{profile, Report{Given: true, Owned: existing(subscription.Owned, logs)}}
}

// existing returns those of the named partitions that exist.
func existing(named iter.Seq2[string, uint32], logs *outline.Logs) assign.Partitions {
	var all []assign.Partition
	for name, index := range named {
		if log := logs.ByName(name); index < uint32(log.Partitions) {
			all = append(all, assign.Partition{Log: log.ID, Index: int32(index)})
		}
	}
	return assign.SetOf(all)
}

// CheckProtocols returns an error unless the classic members have a common protocol after the join. They need
// it when the group becomes classic again.
func (g *Group) CheckProtocols(j *Join) error {
	who := j.profile.Member
	common := slices.Clone(j.profile.Protocols)
	for _, m := range g.members {
		isReplaced := m.id() == who.Id || who.InstanceId != "" && m.instance() == who.InstanceId
		if m.isClassic() && !isReplaced {
			common = slices.DeleteFunc(common, func(p *pb.MemberProtocol) bool { return !m.supports(p.Name) })
		}
	}
	if len(common) == 0 {
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

func (m *member) supports(protocol string) bool {
	return slices.ContainsFunc(m.profile.Protocols, func(p *pb.MemberProtocol) bool { return p.Name == protocol })
}

// HearJoin is [Group.Hear] for a JoinGroup. isNew says that the coordinator has only just given out the member's id.
// A new static member takes the place of the one with its instance id, as in a classic group.
func (g *Group) HearJoin(j *Join, isNew bool, now time.Time, room Room) error {
	who, profile := j.profile.Member, j.profile
	m := g.byInstance[who.InstanceId]
	if !isNew {
		var err error
		if m, err = g.findClassic(who.Id, who.InstanceId); err != nil {
			return err
		}
		profile = proto.CloneOf(profile)
		profile.Member.InstanceId = m.instance()
	} else if g.members[who.Id] != nil {
		return kerr.UnknownMemberID
	} else if m == nil {
		m = new(member)
	}
	if err := g.setProfile(m, profile, room); err != nil {
		return err
	}
	if isNew {
		g.restart(m)
		j.report.Owned = nil // it has been given nothing yet
	}
	g.renew(m, now)
	return nil
}

// AnswerJoin is [Group.Answer] for a JoinGroup. It returns the member's generation, and the revision that must be saved first.
func (g *Group) AnswerJoin(j *Join, now time.Time) (generation int32, _ Revision, _ error) {
	m, err := g.findClassic(j.profile.Member.Id, j.profile.Member.InstanceId)
	if err != nil {
		return 0, 0, err
	}
	before := m.epoch
	g.reconcile(m, j.report, now)
	if m.epoch != before {
		g.touch(m) // ToClassic needs the true generations, also after a restart
	}
	m.dueBy = time.Time{}
	g.demand(m, now) // its SyncGroup
	return m.epoch, m.revision, nil
}

// Sender is what a SyncGroup or a Heartbeat says about its member.
type Sender struct {
	MemberID, InstanceID string
	Generation           int32
}

// Sync takes a SyncGroup, and returns the member's partitions. The protocol may be nil.
func (g *Group) Sync(s Sender, protocol *string, now time.Time) (assign.Partitions, error) {
	m, err := g.findCurrent(s)
	if err != nil {
		return nil, err
	}
	if protocol != nil && !m.supports(*protocol) {
		return nil, kerr.InconsistentGroupProtocol
	}
	g.renew(m, now)
	// A revoking member must see its assignment, or it would not know what to give up.
	if g.hasNewerEpoch(m) && len(m.revoking) == 0 || !g.IsSaved(m.revision) {
		g.demand(m, now)
		return nil, kerr.RebalanceInProgress
	}
	m.dueBy = time.Time{}
	return m.assigned, nil
}

// ClassicHeartbeat takes a Heartbeat. The error is REBALANCE_IN_PROGRESS if a JoinGroup would take the member further.
func (g *Group) ClassicHeartbeat(s Sender, now time.Time) error {
	m, err := g.findCurrent(s)
	if err != nil {
		return err
	}
	g.renew(m, now)
	if g.hasNewerEpoch(m) || len(m.revoking) > 0 || g.canFinish(m) || !g.IsSaved(m.revision) {
		g.demand(m, now)
		return kerr.RebalanceInProgress
	}
	return nil
}

// hasNewerEpoch reports whether a JoinGroup would find a newer target than that of m.
func (g *Group) hasNewerEpoch(m *member) bool {
	return m.epoch < g.targetEpoch || m.epoch < g.epoch && g.targets.included != g.targets.wanted
}

// canFinish reports whether m lacks its target, and no other member holds a part of it. An eager
// member stops all its partitions for each JoinGroup, so it does not join for only some.
func (g *Group) canFinish(m *member) bool {
	heldByOther := func(p assign.Partition) bool { return !g.isFree(p) && g.held[p].holder != m }
	return !slices.Equal(m.assigned, m.target) && !slices.ContainsFunc(m.target, heldByOther)
}

func (g *Group) findClassic(id, instance string) (*member, error) {
	m, err := g.find(id, instance)
	if err == nil && !m.isClassic() {
		return nil, kerr.UnknownMemberID
	}
	return m, err
}

func (g *Group) findCurrent(s Sender) (*member, error) {
	m, err := g.findClassic(s.MemberID, s.InstanceID)
	if err != nil {
		return nil, err
	}
	return m, m.checkEpoch(s.Generation)
}

// Dismiss takes the members of a LeaveGroup, and removes them in one epoch. They may have either protocol, since an
// operator sends that request too. An operator knows only the instance id. Dismiss returns an error for each member.
func (g *Group) Dismiss(senders []Sender) (removed []string, errs []error) {
	leaving := map[*member]bool{}
	for _, s := range senders {
		if m := g.byInstance[s.InstanceID]; m != nil && s.MemberID == "" {
			s.MemberID = m.id()
		}
		m, err := g.find(s.MemberID, s.InstanceID)
		if err == nil {
			leaving[m] = true
		}
		errs = append(errs, err)
	}
	return g.removeIf(func(m *member) bool { return leaving[m] }), errs
}
