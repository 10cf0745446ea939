package consumers

import (
	"strings"
	"unicode"
	"unicode/utf8"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// The limits for one group, in bytes.
const (
	MaxName           = 255
	MaxOffsetMetadata = 4096
)

// These are limits for all groups together. So abandoned groups cannot take the room that an
// existing group needs, and offsets cannot take the room that its members need.
const (
	MaxBytes        = 16 << 20 // for a new group
	maxGrowingBytes = 18 << 20 // for an existing group
	maxActiveBytes  = 20 << 20 // for an existing group with members
)

// The size of a group is an upper bound on its bytes in a snapshot. It does not depend on the values
// of the offsets. So at the limit, consumers can still move their offsets.
const (
	groupOverhead  = 256 // bytes; it also keeps the number of groups below 65,536
	offsetOverhead = 32  // bytes
)

// Advice tells an operator how to get below [MaxBytes].
const Advice = "list unused groups with: tidemark groups delete --idle 7d --dry-run"

// CheckName returns an error with the reason Invalid unless a group may have that name.
func CheckName(name string) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unprintable) {
		return reason.New(reason.Invalid, "%.60q is not the name of a group: want 1 to %d bytes of printable UTF-8",
			name, MaxName)
	}
	return nil
}

// limitFor returns the limit for a change of a group from old to next. Beyond it, the bytes of the
// principal count weight times. So the reserve too keeps room for existing groups, and for their members.
func limitFor(old, next *pb.GroupState) (limit, weight int) {
	switch {
	case old == nil:
		return MaxBytes, 4
	case !hasMembers(next):
		return maxGrowingBytes, 2
	}
	return maxActiveBytes, 1
}

func tooLarge(group string, size, limit int) error {
	return reason.New(reason.TooLarge, "group %q: the groups would take %d bytes, and their limit is %d; %s",
		group, size, limit, Advice).WithExpected(uint64(limit), uint64(size))
}

// growth returns the size of next minus the size of old, in bytes.
func growth(old, next *pb.GroupState) int {
	return sizeWithoutMembers(next) - sizeWithoutMembers(old) + growthOfMembers(old.GetMembership(), next.GetMembership())
}

func sizeWithoutMembers(g *pb.GroupState) int {
	if g == nil {
		return 0
	}
	size := groupOverhead + len(g.Group)
	for _, o := range g.Offsets {
		size += offsetOverhead + len(o.Log) + len(o.Metadata)
	}
	return size
}
