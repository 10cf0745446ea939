package modern

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
)

// These epochs of a heartbeat have a meaning of their own.
const (
	Joining = 0
	Leaving = -1
	Away    = -2 // a static member stops, and its partitions wait for its next process
)

// Heartbeat is a valid ConsumerGroupHeartbeat. The group keeps its messages and slices.
type Heartbeat struct {
	Member    *pb.GroupMember // only a join needs the instance id
	Principal string
	Epoch     int32
	Report    Report

	// Each of these is nil if it has not changed. In a join, nil means none.
	RebalanceTimeoutMs *int32
	Logs               []string // sorted
	Pattern            *string  // has passed CheckPattern
	Assignor           *string  // is known to package assign
	Rack               *string

	// Denied refuses the subscription. It comes after the check of the member: a client that repeats
	// the request until its session ends must learn that its partitions are gone.
	Denied error
}

// isFull reports whether the request has all fields, as after an error. The client may then lack its assignment.
func (h *Heartbeat) isFull() bool {
	return h.Epoch == Joining || h.RebalanceTimeoutMs != nil && (h.Logs != nil || h.Pattern != nil) && h.Report.Given
}

// Answer is the answer to a heartbeat.
type Answer struct {
	Epoch    int32
	Tells    bool // the answer has the assignment
	Assigned assign.Partitions
	Waits    bool     // the member has not reached its target, so it should ask again soon
	Revision Revision // must be saved first
}

// Hear takes a heartbeat other than a leave. The caller then brings the targets up to date, and calls [Group.Answer].
func (g *Group) Hear(h *Heartbeat, now time.Time, room Room) error {
	find := g.findSender
	if h.Epoch == Joining {
		find = g.findSeat
	}
	m, err := find(h)
	if err != nil {
		return err
	}
	if h.Denied != nil {
		return h.Denied
	}
	isSuccessor := m.id() != h.Member.Id
	if err := g.setProfile(m, h.applyTo(m.profile), room); err != nil {
		return err
	}
	if isSuccessor || m.away {
		g.restart(m)
	}
	m.previous = h.Epoch
	g.renew(m, now)
	return nil
}

// restart makes m a new process, which has the partitions of the old one.
func (g *Group) restart(m *member) {
	m.epoch = 0
	m.mayHave = 0
	m.away = false
	m.dueBy = time.Time{}
	g.touch(m)
}

// findSender returns the member of a heartbeat, if its epoch is right.
func (g *Group) findSender(h *Heartbeat) (*member, error) {
	m, err := g.findModern(h.Member)
	if err != nil {
		return nil, err
	}
	m.learnEpoch(h.Epoch)
	holdsAll := !slices.ContainsFunc(h.Report.Owned, func(p assign.Partition) bool { return g.held[p].holder != m })
	lostAnswer := h.Epoch == m.previous && h.Report.Given && holdsAll
	if m.away || h.Epoch != m.epoch && !lostAnswer {
		return nil, fmt.Errorf("%w The member has sent epoch %d, want %d", kerr.FencedMemberEpoch, h.Epoch, m.shownEpoch())
	}
	return m, nil
}

func (g *Group) findModern(who *pb.GroupMember) (*member, error) {
	m, err := g.find(who.Id, who.InstanceId)
	if err == nil && m.isClassic() {
		return nil, kerr.UnknownMemberID
	}
	return m, err
}

// findSeat returns the member that a join is for: the sender itself, the static member that it follows, or a new one.
func (g *Group) findSeat(h *Heartbeat) (*member, error) {
	id, instance := h.Member.Id, h.Member.InstanceId
	known, static := g.members[id], g.byInstance[instance]
	switch {
	case known != nil && (known.isClassic() || instance != "" && static != known):
		return nil, fmt.Errorf("%w Another member has the id %q", kerr.InvalidRequest, id)
	case known != nil:
		return known, nil
	case static == nil:
		return new(member), nil
	case static.away || static.isClassic(): // a classic static member stops without a word
		return static, nil
	}
	return nil, fmt.Errorf("%w Member %q on %s has the instance id %q, and has not left",
		kerr.UnreleasedInstanceID, static.id(), static.profile.Member.Host, instance)
}

// applyTo returns the profile of a member after the heartbeat.
func (h *Heartbeat) applyTo(old *pb.MemberState) *pb.MemberState {
	who := &pb.GroupMember{
		Id:         h.Member.Id,
		InstanceId: cmp.Or(h.Member.InstanceId, old.GetMember().GetInstanceId()),
		ClientId:   h.Member.ClientId,
		Host:       h.Member.Host,
	}
	if h.Epoch == Joining {
		old = nil
	}
	was := old.GetSubscription()
	subscription := &pb.Subscription{
		Logs:      h.Logs,
		Pattern:   valueOr(h.Pattern, was.GetPattern()),
		Assignor:  valueOr(h.Assignor, was.GetAssignor()),
		Rack:      valueOr(h.Rack, was.GetRack()),
		Principal: h.Principal,
	}
	if h.Logs == nil {
		subscription.Logs = was.GetLogs()
	}
	return &pb.MemberState{
		Member:             who,
		RebalanceTimeoutMs: valueOr(h.RebalanceTimeoutMs, old.GetRebalanceTimeoutMs()),
		Subscription:       subscription,
	}
}

func valueOr[T string | int32](sent *T, old T) T {
	if sent == nil {
		return old
	}
	return *sent
}

// Answer takes the next step with the sender of a heartbeat that [Group.Hear] has accepted. The group may have changed since.
func (g *Group) Answer(h *Heartbeat, now time.Time) (Answer, error) {
	m, err := g.findModern(h.Member)
	if err != nil {
		return Answer{}, err
	}
	if m.away || m.previous != h.Epoch { // a later request has overtaken this one, so its report is too old
		return Answer{}, kerr.FencedMemberEpoch
	}
	g.reconcile(m, h.Report, now)
	a := Answer{
		Epoch:    m.epoch,
		Tells:    m.untold || h.isFull(),
		Assigned: m.assigned,
		Waits:    !g.isReconciled(m),
		Revision: m.revision,
	}
	m.untold = false
	return a, nil
}

// Leave takes a heartbeat with the epoch [Leaving] or [Away]. The answer must wait for the returned revision.
func (g *Group) Leave(h *Heartbeat, now time.Time) (Revision, error) {
	m, err := g.findModern(h.Member)
	switch {
	case err != nil:
		return 0, err
	case h.Epoch == Leaving:
		g.remove(m)
	case m.instance() == "": // franz-go sends no instance id here, so the member's own counts
		return 0, fmt.Errorf("%w Only a static member may send the epoch -2", kerr.InvalidRequest)
	default:
		m.away = true
		g.endRevocation(m)
		g.renew(m, now)
	}
	return m.revision, nil
}

// shownEpoch is the epoch in descriptions.
func (m *member) shownEpoch() int32 {
	if m.away {
		return Away
	}
	return m.epoch
}
