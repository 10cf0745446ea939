package consumers

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// withChange returns the members of a modern group after a change. It shares the unchanged members with old.
// A change may be applied twice, since its coordinator repeats it after an unknown outcome.
func withChange(old *pb.Membership, c *pb.MembersChange) *pb.Membership {
	var members []*pb.MemberState
	if old.GetModern() && !c.Whole {
		members = slices.Clone(old.Members)
	}
	for _, id := range c.Removed {
		if i, found := slices.BinarySearchFunc(members, id, compareID); found {
			members = slices.Delete(members, i, i+1)
		}
	}
	for _, m := range c.Members {
		if i, found := slices.BinarySearchFunc(members, idOf(m), compareID); found {
			members[i] = m
		} else {
			members = slices.Insert(members, i, m)
		}
	}
	return &pb.Membership{Modern: true, Generation: c.Epoch, Members: members}
}

func idOf(m *pb.MemberState) string { return m.GetMember().GetId() }

func compareID(m *pb.MemberState, id string) int { return cmp.Compare(idOf(m), id) }

// growthOfMembers returns the size of next minus the size of old, in bytes. In a modern group, it
// measures only the members that differ.
func growthOfMembers(old, next *pb.Membership) int {
	if old == next {
		return 0
	}
	if old.GetModern() && next.GetModern() {
		onlyOld, onlyNext := withoutShared(old.Members, next.Members)
		old = &pb.Membership{Generation: old.Generation, Members: onlyOld}
		next = &pb.Membership{Generation: next.Generation, Members: onlyNext}
	}
	return proto.Size(next) - proto.Size(old)
}

// withoutShared returns two sorted lists without the messages that they share.
func withoutShared(a, b []*pb.MemberState) (onlyA, onlyB []*pb.MemberState) {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] == b[0]:
			a, b = a[1:], b[1:]
		case idOf(a[0]) <= idOf(b[0]):
			onlyA = append(onlyA, a[0])
			a = a[1:]
		default:
			onlyB = append(onlyB, b[0])
			b = b[1:]
		}
	}
	return append(onlyA, a...), append(onlyB, b...)
}
