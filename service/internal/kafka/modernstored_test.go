package kafka_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

const storedClassicID = "-6LBDW5BHLGANZQSNKNBRRM46XZ"

// The sample has two directories of the format 5, with the same modern group "g" at epoch 5. One has the
// group as commands, and the other in a snapshot. The topic "t" has 12 partitions:
//
//	ann               has 0 to 2 since epoch 2, and is revoking 3
//	bob               is the static member "static", is away, and has 6 to 9
//	dan               has just joined, and waits for partitions
//	a classic member  has 4, 5, 10 and 11
func TestAStoredModernGroupGoesOn(t *testing.T) {
	dir := sample.Unpack(t, "bb01b3e3-modern", "5e8fc1f63e922da08f9d98cd49f0a94730b8785b6f88289555b1e4080a16cdb8")
	for _, name := range []string{"commands", "snapshot"} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(dir, name)
			reports, err := engine.Verify(t.Context(), path, nil, func(_, _ int64) {})
			require.NoError(t, err)
			require.Equal(t, engine.Sound, reports[0].Verdict)
			r := simulate(t, func(o *servertest.Options) { o.Engine = engine.Options{Dir: path, Reserve: -1} })
			r.hasStoredGroup()
			r.continuesStoredGroup()
		})
	}
}

func (r *rig) hasStoredGroup() {
	var lines []string
	membership := r.Engine.Group("g").Membership
	for _, m := range membership.Members {
		s, o := m.Subscription, m.Ownership
		line := fmt.Sprintf("%s %q: logs %v %q %q %q, timeouts %d %d, epochs %d %d, away %t", m.Member.Id, m.Member.InstanceId,
			s.Logs, s.Pattern, s.Assignor, s.Rack, m.SessionTimeoutMs, m.RebalanceTimeoutMs, o.Epoch, o.PreviousEpoch, o.Away)
		for _, p := range m.Protocols {
			line += ", protocol " + p.Name
		}
		for _, owned := range o.Assigned {
			line += fmt.Sprint(", has ", owned.Partitions, " since ", owned.Epochs)
		}
		for _, owned := range o.Revoking {
			line += fmt.Sprint(", revokes ", owned.Partitions, " since ", owned.Epochs)
		}
		lines = append(lines, line)
	}
	require.EqualValues(r.t, 5, membership.Generation)
	require.Equal(r.t, []string{
		storedClassicID + ` "": logs [t] "" "" "", timeouts 300000 300000, epochs 4 0, away false, protocol range, has [4 5 10 11] since [4 4 4 4]`,
		`ann "": logs [t] "" "uniform" "east", timeouts 0 60000, epochs 4 4, away false, has [0 1 2] since [2 2 2], revokes [3] since [2]`,
		`bob "static": logs [] "t|u" "" "", timeouts 0 60000, epochs 4 4, away true, has [6 7 8 9] since [4 4 4 4]`,
		`dan "": logs [t] "" "" "", timeouts 0 60000, epochs 5 0, away false`,
	}, lines)

	fetch := offsetFetch("t", 0, 11)
	fetch.Version = 8
	require.Equal(r.t, []string{"t 0: 5m", "t 11: 7"}, fetchedOffsets(r.dial().ask(fetch)))
}

// continuesStoredGroup lets each member go on from its stored epoch. It expects no particular later epoch.
func (r *rig) continuesStoredGroup() {
	w, topic := r.dial(), engine.Outline(r.Engine).ByName("t").ID
	assigned := func(req *kmsg.ConsumerGroupHeartbeatRequest) (partitions []int32) {
		resp := w.beat(req)
		requireCode(r.t, nil, resp.ErrorCode, req.MemberID)
		req.MemberEpoch = resp.MemberEpoch
		require.NotNil(r.t, resp.Assignment, req.MemberID)
		for _, a := range resp.Assignment.Topics {
			require.EqualValues(r.t, topic, a.TopicID)
			partitions = append(partitions, a.Partitions...)
		}
		return partitions
	}
	dan := joining("dan", "t")
	dan.MemberEpoch = 5
	require.Empty(r.t, assigned(dan), "ann may still read partition 3")

	ann := joining("ann", "t")
	ann.MemberEpoch = 4
	ann.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: topic, Partitions: []int32{0, 1, 2}}}
	require.Equal(r.t, []int32{0, 1, 2}, assigned(ann))
	require.Equal(r.t, []int32{3}, assigned(dan))

	classic := w.ask(&kmsg.HeartbeatRequest{Group: "g", MemberID: storedClassicID, Generation: 4})
	requireCode(r.t, kerr.RebalanceInProgress, classic.(*kmsg.HeartbeatResponse).ErrorCode)

	next := joining("bob2")
	next.InstanceID = new("static")
	next.SubscribedTopicRegex = new("t|u")
	partitions := assigned(next)
	require.Subset(r.t, []int32{6, 7, 8, 9}, partitions)
	require.GreaterOrEqual(r.t, len(partitions), 3, "it keeps its fair share")
}
