package audit

import (
	"slices"

	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// isShared reports whether another member should have the group too.
func isShared(a raft.Account, other uint64) bool {
	replicas := a.Placement.GetReplicas()
	return len(replicas) == 0 || slices.ContainsFunc(replicas, func(id uint64) bool { return raft.MemberOf(id) == other })
}

// sharedHistories returns the histories that another member can compare with its own.
func sharedHistories(accounts []raft.Account, other uint64) (all []*peerpb.GroupHistory) {
	for _, a := range accounts {
		if !isShared(a, other) {
			continue
		}
		g := &peerpb.GroupHistory{Group: a.Group, History: a.History.Message(), Last: a.Last}
		if a.Leads {
			g.Leads = a.Term
		}
		all = append(all, g)
	}
	return all
}

// digestOf returns a number that two idle members agree on, so that they need not send their histories. It is never 0.
func digestOf(accounts []raft.Account, other uint64) uint64 {
	var digest uint64
	mix := func(numbers ...uint64) {
		for _, n := range numbers {
			digest = (digest ^ n) * 0x9e3779b97f4a7c15
			digest ^= digest >> 32
		}
	}
	for _, a := range accounts {
		if !isShared(a, other) {
			continue
		}
		h := a.History.Message()
		mix(a.Group, a.Applied, h.After, h.Last, uint64(len(h.Indexes)))
		mix(h.Indexes...)
		mix(h.Fingerprints...)
	}
	return digest | 1
}
