package replicas

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

const preferred, unclean = 0, 1 // types of elections

var errNoElection = wire.Invalid(kerr.ElectionNotNeeded, "the partition has that leader already")

// election is a partition that needs its preferred leader.
type election struct {
	log    *engine.Log
	result *kmsg.ElectLeadersResponseTopicPartition
}

// ElectLeaders hands partitions to their preferred leaders, and waits a few seconds for that.
func (a *API) ElectLeaders(ctx context.Context, req *kmsg.ElectLeadersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	all := req.Topics == nil
	if req.ElectionType != preferred && req.ElectionType != unclean && (all || len(req.Topics) > 0) {
		resp.ErrorCode = a.caller.Code(wire.Invalid(kerr.InvalidRequest,
			"got the election type %d, want 0 (preferred) or 1 (unclean)", req.ElectionType))
	} else if all {
		req.Topics = allPartitions(a.movable())
	}
	a.logs.CatchUp() // the client may have changed the preferred leaders on another broker
	var elections []election
	for _, topic := range req.Topics {
		results := make([]kmsg.ElectLeadersResponseTopicPartition, 0, len(topic.Partitions)) // elections point into it
		for _, n := range topic.Partitions {
			log, err := a.checkElection(topic.Topic, n, req.ElectionType)
			result := kmsg.ElectLeadersResponseTopicPartition{
				Partition:    n,
				ErrorCode:    resp.ErrorCode,
				ErrorMessage: wire.Message(err),
			}
			if err == errNoElection && all {
				continue
			} else if err == errNoElection { // the metrics must not count it as a refusal
				result.ErrorCode = cmp.Or(resp.ErrorCode, kerr.ElectionNotNeeded.Code)
			} else if resp.ErrorCode == 0 {
				result.ErrorCode = a.caller.AdminCode(err)
			}
			results = append(results, result)
			if result.ErrorCode == 0 {
				elections = append(elections, election{log, &results[len(results)-1]})
			}
		}
		resp.Topics = append(resp.Topics, kmsg.ElectLeadersResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	if len(elections) > 0 {
		a.elect(ctx, elections)
	}
	return resp
}

func allPartitions(logs []*engine.Log) (topics []kmsg.ElectLeadersRequestTopic) {
	for _, log := range logs {
		topic := kmsg.ElectLeadersRequestTopic{Topic: log.Name}
		for n := range int32(log.Config.Partitions) {
			topic.Partitions = append(topic.Partitions, n)
		}
		topics = append(topics, topic)
	}
	return topics
}

// elect holds all elections at once, and gives an error to each that has failed.
func (a *API) elect(ctx context.Context, elections []election) {
	partitions := map[*engine.Log][]uint32{}
	for _, e := range elections {
		partitions[e.log] = append(partitions[e.log], uint32(e.result.Partition))
	}
	engine.PlacementOf(a.engine).ElectPreferred(ctx, partitions) // the leaders show the outcome
	for _, e := range elections {
		if !hasPreferredLeader(a.logs.Newest(e.log), uint32(e.result.Partition)) {
			e.result.ErrorCode = kerr.PreferredLeaderNotAvailable.Code
			e.result.ErrorMessage = new("the first replica is down, behind or short of space")
		}
	}
}

// checkElection returns the log of a partition that needs an election, and may have one. The right to
// change the log is enough to learn that it needs none.
func (a *API) checkElection(topic string, n int32, kind int8) (*engine.Log, error) {
	var denied error
	if a.caller.AllowCluster() != nil {
		denied = a.caller.Allow(auth.Admin, topic)
	}
	log, err := a.withPartition(topic, n, denied)
	if err != nil {
		return nil, err
	}
	switch p, _ := log.Partition(uint32(n)); {
	case kind == unclean && p.Leader().Peer != nil || hasPreferredLeader(log, uint32(n)):
		return nil, errNoElection
	case kind == unclean:
		return nil, wire.Invalid(kerr.EligibleLeadersNotAvailable,
			"a leader needs a majority; without one, see tidemark promote --force")
	}
	return log, cmp.Or(a.caller.AllowCluster(), wire.As(kerr.PreferredLeaderNotAvailable, engine.PlacementOf(a.engine).Err()))
}

func hasPreferredLeader(log *engine.Log, n uint32) bool {
	p, _ := log.Partition(n)
	return p.Leader().Peer.GetId() == log.ReplicasOf(n).Members[0]
}
