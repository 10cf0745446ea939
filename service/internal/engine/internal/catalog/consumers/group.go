package consumers

import (
	"cmp"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// useResolution is how old the time of use may get before an unchanged commit is written again.
const useResolution = time.Minute

// IsIdle reports whether a group has had no member and no commit for that long.
func IsIdle(g *pb.GroupState, idle time.Duration) bool {
	return !hasMembers(g) && time.Since(time.UnixMilli(g.UsedMs)) >= idle
}

func hasMembers(g *pb.GroupState) bool { return len(g.GetMembership().GetMembers()) > 0 }

// nextState returns the state of a group after a command. A group that does not exist has the state
// nil. If the command leaves the offsets as they are, and the time of use is recent, the result is old itself.
//
// A group counts for the principal that has last made it grow. A group without a principal takes that of any change.
func nextState(old *pb.GroupState, c *pb.Command) *pb.GroupState {
	next := nextContent(old, c)
	if next != nil && next != old && next.Principal != c.Principal && (next.Principal == "" || growth(old, next) > 0) {
		next.Principal = c.Principal
	}
	return next
}

// nextContent is nextState without a change of the principal.
func nextContent(old *pb.GroupState, c *pb.Command) *pb.GroupState {
	var name string
	offsets := slices.Clone(old.GetOffsets())
	now := orNow(c.TimeMs)
	switch c := c.Command.(type) {
	case *pb.Command_DeleteGroup:
		return nil
	case *pb.Command_SetMembership:
		return newState(c.SetMembership.Group, offsets, c.SetMembership.Membership, now, old.GetPrincipal())
	case *pb.Command_ChangeMembers:
		members := withChange(old.GetMembership(), c.ChangeMembers)
		return newState(c.ChangeMembers.Group, offsets, members, now, old.GetPrincipal())
	case *pb.Command_CommitOffsets:
		name = c.CommitOffsets.Group
		for _, o := range c.CommitOffsets.Offsets {
			if i, found := slices.BinarySearchFunc(offsets, o, byPartition); !found {
				offsets = slices.Insert(offsets, i, o)
			} else if !sameOffset(offsets[i], o) {
				offsets[i] = o
			}
		}
	case *pb.Command_DeleteOffsets:
		name = c.DeleteOffsets.Group
		for _, o := range c.DeleteOffsets.Offsets {
			if i, found := slices.BinarySearchFunc(offsets, o, byPartition); found {
				offsets = slices.Delete(offsets, i, i+1)
			}
		}
	}
	if slices.Equal(offsets, old.GetOffsets()) && now-old.GetUsedMs() < useResolution.Milliseconds() {
		return old
	}
	return newState(name, offsets, old.GetMembership(), now, old.GetPrincipal())
}

// newState returns nil for a group with neither offsets nor members.
func newState(name string, offsets []*pb.GroupOffset, m *pb.Membership, used int64, principal string) *pb.GroupState {
	if len(offsets) == 0 && len(m.GetMembers()) == 0 {
		return nil
	}
	return &pb.GroupState{Group: name, Offsets: offsets, Membership: m, UsedMs: used, Principal: principal}
}

func sameOffset(a, b *pb.GroupOffset) bool {
	return a.Offset == b.Offset && a.Metadata == b.Metadata && a.GetNegative() == b.GetNegative() &&
		a.GetLeaderEpoch() == b.GetLeaderEpoch() && (a.LeaderEpoch == nil) == (b.LeaderEpoch == nil)
}

func byPartition(a, b *pb.GroupOffset) int {
	return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Partition, b.Partition))
}

// orNow returns a stored time, or the present one if a release without times has written it. So
// such state never looks older than it is.
func orNow(ms int64) int64 { return cmp.Or(ms, time.Now().UnixMilli()) }
