package modern

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
)

// These count against the limits of a coordinator. They are about the bytes of the structures.
const (
	memberCost    = 512
	partitionCost = 32
	nameCost      = 16 // of a subscribed log, beside its text
)

// firstEpoch is that of a new group, as in Kafka.
const firstEpoch = 1

// Room checks that more members and bytes stay within the limits, and otherwise returns the refusal.
type Room func(members, bytes int) *kerr.Error

// Group is one group. It is not safe for concurrent use. An error of its methods wraps a [*kerr.Error], and
// then nothing has changed.
type Group struct {
	session time.Duration // of a modern member

	// targetEpoch <= epoch, and no member's epoch is above targetEpoch.
	epoch       int32
	targetEpoch int32

	members       map[string]*member // by id
	byInstance    map[string]*member
	modernMembers int
	memberBytes   int

	held       map[assign.Partition]holding // the assigned and the revoking partitions of all members
	nextExpiry time.Time                    // no member has an earlier deadline

	targets targets
	saves   saves
}

type holding struct {
	holder *member
	since  int32 // the holder's epoch when it got the partition
}

type member struct {
	profile *pb.MemberState // without ownership. It is replaced and never changed

	epoch    int32 // 0 until its first answer
	previous int32 // the epoch that it has last shown. It lacks the present one if an answer is lost
	mayHave  int32 // an earlier coordinator may have given it the epochs up to this one
	away     bool  // see pb.Ownership

	target   assign.Partitions
	assigned assign.Partitions
	revoking assign.Partitions

	sessionEnds time.Time
	dueBy       time.Time // for its revocation, or for its next JoinGroup or SyncGroup; zero: nothing is due

	revision Revision // of its last change
	wants    uint64   // the value of targets.wanted after its last change of a subscription
	isStored bool     // some save has had it
	untold   bool     // it may not know its assigned partitions
}

func (m *member) id() string       { return m.profile.GetMember().GetId() }
func (m *member) instance() string { return m.profile.GetMember().GetInstanceId() }
func (m *member) isClassic() bool  { return IsClassic(m.profile) }

// IsClassic reports whether a member uses the classic protocol.
func IsClassic(s *pb.MemberState) bool { return len(s.GetProtocols()) > 0 }

// New returns a group without members. Its first save replaces whatever is stored under its name.
func New(epoch int32, session time.Duration) *Group {
	epoch = max(epoch, firstEpoch)
	return &Group{
		session:     session,
		epoch:       epoch,
		targetEpoch: epoch,
		members:     map[string]*member{},
		byInstance:  map[string]*member{},
		held:        map[assign.Partition]holding{},
		saves:       saves{changed: map[string]bool{}, whole: true},
	}
}

func (g *Group) Epoch() int32 { return g.epoch }

// Members returns their number.
func (g *Group) Members() int { return len(g.members) }

// Size returns the bytes that count against the limits.
func (g *Group) Size() int {
	return g.memberBytes + partitionCost*max(g.targets.partitions, len(g.held))
}

func sizeOf(profile *pb.MemberState) int {
	if profile == nil {
		return 0
	}
	return memberCost + proto.Size(profile) + nameCost*len(profile.Subscription.GetLogs())
}

// raiseEpoch stops at the highest epoch. The group goes on there, since ownership does not depend on epochs.
func (g *Group) raiseEpoch() {
	g.epoch = min(g.epoch, math.MaxInt32-1) + 1
	g.saves.epochRevision = g.saves.next()
}

// find returns the member with those ids. The instance id may be "".
func (g *Group) find(id, instance string) (*member, error) {
	m := g.members[id]
	if instance != "" {
		m = g.byInstance[instance]
	}
	switch {
	case m == nil:
		return nil, kerr.UnknownMemberID
	case m.id() != id:
		return nil, kerr.FencedInstanceID
	}
	return m, nil
}

// learnEpoch believes an epoch that the member may have got from an earlier coordinator without a save.
func (m *member) learnEpoch(shown int32) {
	if m.epoch < shown && shown <= m.mayHave && !m.away {
		m.epoch = shown
	}
}

// setProfile makes m a member with that profile, if there is room. If the id is another, m takes its partitions along.
func (g *Group) setProfile(m *member, profile *pb.MemberState, room Room) error {
	old := m.profile
	if old != nil && sameProfile(old, profile) {
		return nil
	}
	newMembers := 0
	if old == nil {
		newMembers = 1
	}
	if refusal := room(newMembers, sizeOf(profile)-sizeOf(old)); refusal != nil {
		return refusal
	}
	g.noteSubscription(m, profile.Subscription)
	if old != nil {
		g.unlist(m)
	}
	g.list(m, profile)
	g.touch(m)
	return nil
}

// sameProfile runs for each heartbeat, under the coordinator's lock. So it avoids reflection on the logs, which may be thousands.
func sameProfile(a, b *pb.MemberState) bool {
	if IsClassic(a) || IsClassic(b) {
		return proto.Equal(a, b)
	}
	x, y := a.Subscription, b.Subscription
	return proto.Equal(a.Member, b.Member) && a.RebalanceTimeoutMs == b.RebalanceTimeoutMs &&
		compareInterest(x, y) == 0 && x.Assignor == y.Assignor && x.Rack == y.Rack
}

func (g *Group) list(m *member, profile *pb.MemberState) {
	m.profile = profile
	g.members[m.id()] = m
	if m.instance() != "" {
		g.byInstance[m.instance()] = m
	}
	if !m.isClassic() {
		g.modernMembers++
	}
	g.memberBytes += sizeOf(profile)
}

func (g *Group) unlist(m *member) {
	g.touch(m)
	delete(g.members, m.id())
	delete(g.byInstance, m.instance())
	if !m.isClassic() {
		g.modernMembers--
	}
	g.memberBytes -= sizeOf(m.profile)
}

// remove takes some members out of the group, in one epoch.
func (g *Group) remove(members ...*member) {
	if len(members) == 0 {
		return
	}
	for _, m := range members {
		g.unlist(m)
		g.release(m.assigned)
		g.release(m.revoking)
	}
	g.raiseEpoch()
	g.targets.outdate()
	if len(g.members) == 0 {
		g.targetEpoch = g.epoch
		g.bookTargets()
	}
}

// RemoveAll removes all members, and returns their ids.
func (g *Group) RemoveAll() []string {
	return g.removeIf(func(*member) bool { return true })
}

func (g *Group) removeIf(match func(*member) bool) (ids []string) {
	var matching []*member
	for id, m := range g.members {
		if match(m) {
			matching = append(matching, m)
			ids = append(ids, id)
		}
	}
	g.remove(matching...)
	return ids
}
