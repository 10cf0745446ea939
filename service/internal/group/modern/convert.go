package modern

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// With this assignor, librdkafka repeats a member's user data in its assignment. No member needs that data.
const cooperativeSticky = "cooperative-sticky"

// FromClassic returns a modern group with the members of a classic one. That group must be stable:
// during a rebalance, the coordinator does not know which partitions its members read.
//
// A classic group does not know the principal of each member. The given one counts until the member's next JoinGroup.
func FromClassic(classic *pb.Membership, principal string, logs *outline.Logs, session time.Duration, now time.Time) (*Group, error) {
	if classic.ProtocolType != payload.ProtocolType {
		return nil, cannotConvert("its protocol type is %q", classic.ProtocolType)
	}
	g := New(classic.Generation, session)
	g.targets.outdate()
	reports := make([]Report, len(classic.Members))
	for i, s := range classic.Members {
		j := ReadJoin(s, principal, logs)
		if j == nil || classic.Protocol != cooperativeSticky && !payload.HasOnlyPartitions(s.Assignment) {
			return nil, cannotConvert("its assignor %q sends data of its own", classic.Protocol)
		}
		m := &member{epoch: g.epoch, previous: g.epoch, isStored: true, assigned: existing(payload.Assigned(s.Assignment), logs)}
		if _, taken := m.assigned.Split(g.isFree); len(taken) > 0 {
			return nil, cannotConvert("its assignor %q gives a partition to two members", classic.Protocol)
		}
		g.list(m, j.profile)
		g.hold(m, m.assigned, m.epoch)
		m.target = m.assigned
		g.renew(m, now)
		g.touch(m)
		reports[i] = j.report
	}
	assigned := len(g.held)
	// A cooperative assignor leaves a partition out until its owner has given it up.
	for i, s := range classic.Members {
		m := g.members[s.Member.Id]
		m.revoking, _ = reports[i].Owned.Split(g.isFree)
		g.hold(m, m.revoking, m.epoch)
	}
	g.bookTargets()
	if len(g.held) > assigned { // that revocation must end with an epoch of its own, as any other does
		g.raiseEpoch()
		g.targetEpoch = g.epoch
	}
	return g, nil
}

func cannotConvert(format, detail string) error {
	return fmt.Errorf("%w The group has classic members, and %s. Stop them, or set group.protocol=classic",
		kerr.GroupIDNotFound, fmt.Sprintf(format, detail))
}

// ToClassic returns the members for a classic group, which must then rebalance. It returns nil if the group has
// to stay modern: it has no members or modern ones, or its members have different generations.
func (g *Group) ToClassic() *pb.Membership {
	if len(g.members) == 0 || g.modernMembers > 0 {
		return nil
	}
	classic := &pb.Membership{ProtocolType: payload.ProtocolType}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		if m.epoch == 0 || len(classic.Members) > 0 && m.epoch != classic.Generation {
			return nil
		}
		classic.Generation = m.epoch
		s := withoutOwnership(m.profile)
		s.Subscription = nil
		classic.Members = append(classic.Members, s)
	}
	return classic
}

// Assignment returns the payload of a SyncGroup's answer. It leaves out deleted logs. All versions have the same fields.
func Assignment(partitions assign.Partitions, logs *outline.Logs) []byte {
	var a kmsg.ConsumerMemberAssignment
	for id, indexes := range partitions.ByLog() {
		if name := logs.ByID(id).Name; name != "" {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: indexes})
		}
	}
	return a.AppendTo(nil)
}
