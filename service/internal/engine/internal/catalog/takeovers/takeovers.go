// Package takeovers has the rules for a forced promotion. It does no I/O.
//
// In a takeover, one member goes on without a majority. That begins the next incarnation of the cluster.
// The member becomes the only voter of each raft group that it covers, and a pb.Fork notes where its log ended.
// Later entries of the other members are lost, even if they were committed. A group that the takeover does not cover
// has an absent fork, and goes on with the voters that it had.
//
// Other members may still have the lost entries. So each incarnation has its own range of terms, and of versions.
package takeovers

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

const (
	// TermsPerIncarnation keeps the terms of two incarnations apart. So an index and a term still name one entry.
	TermsPerIncarnation = 1_000_000_000

	// A takeover may lose versions of the catalog and of the roster. The next ones are far above those,
	// so no replica gets the generation of a lost one.
	versionsPerIncarnation = 1 << 32
)

// FirstTerm returns the term with which an incarnation begins.
func FirstTerm(incarnation uint32) uint64 { return uint64(incarnation) * TermsPerIncarnation }

// FirstVersion returns the version of the catalog and of the roster with which an incarnation begins, given Roster.places.
func FirstVersion(incarnation uint32) uint64 { return uint64(incarnation) * versionsPerIncarnation }

// Compare orders incarnations. If two members have each forced the same one, the higher id wins.
func Compare(a, b *pb.Takeover) int {
	return cmp.Or(cmp.Compare(a.GetIncarnation(), b.GetIncarnation()), cmp.Compare(a.GetBy(), b.GetBy()))
}

// ForkOf returns nil if the new leader did not have the group.
func ForkOf(t *pb.Takeover, group uint64) *pb.Fork {
	i, found := slices.BinarySearchFunc(t.GetForks(), group, func(f *pb.Fork, group uint64) int {
		return cmp.Compare(f.Group, group)
	})
	if !found {
		return nil
	}
	return t.Forks[i]
}

// FirstVoters returns the voters with which a group has begun, and the incarnation of its first term. t is the last takeover.
func FirstVoters(t *pb.Takeover, group uint64, f *pb.Founding) (*pb.Seats, uint32) {
	fork := ForkOf(t, group)
	incarnation := t.GetIncarnation()
	if fork.GetAbsent() {
		incarnation = fork.Incarnation
	}
	switch {
	case fork.GetReplica() != 0:
		return &pb.Seats{Voters: []uint64{fork.Replica}, Index: fork.Index}, incarnation
	case fork.GetAbsent(), f.Incarnation >= incarnation, fork == nil && f.Placed: // the takeover has not changed this group
		return &pb.Seats{Voters: f.Voters}, incarnation
	}
	return &pb.Seats{Voters: []uint64{t.By}, Index: fork.GetIndex()}, incarnation
}
