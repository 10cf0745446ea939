package raft

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestMoveAddsALearnerSwapsTheVotersAndRemovesTheOldOne(t *testing.T) {
	all := []uint64{1, 2, 3, 4}
	before := []uint64{1, 2, 3}
	after := []uint64{1, 2, 4}
	for name, c := range map[string]struct {
		voters, learners, caughtUp, answered []uint64
		want                                 string
	}{
		"the start":           {before, nil, before, all, "l4"},
		"the learner copies":  {before, []uint64{4}, before, all, ""},
		"no majority answers": {before, []uint64{4}, all, []uint64{3}, ""},
		"the swap":            {before, []uint64{4}, all, all, "v4 l3"},
		"the end":             {after, []uint64{3}, all, all, "r3"},
	} {
		p := planner{
			membership: &membership{
				self:   1,
				policy: &Policy{Live: all},
				conf:   &pb.Seats{Voters: c.voters, Learners: c.learners},
				target: Target{Placement: &pb.Placement{Replicas: after}},
			},
			answers:    &answersSinceTarget{replicas: c.answered},
			isCaughtUp: func(id uint64) bool { return slices.Contains(c.caughtUp, id) },
		}
		require.Equal(t, c.want, raftpb.ConfChangesToString(p.nextChange().GetChanges()), name)
	}
}
