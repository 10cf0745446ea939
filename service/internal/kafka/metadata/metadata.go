// Package metadata tells clients where to send their requests: it names the brokers, the leaders of partitions, and
// the coordinator of groups.
//
// During an election, Metadata and FindCoordinator wait up to 2 s for its result. So a client
// learns the new leader from its first request. If the link between two members breaks, each still
// names the other's leaders, since a third member relays them.
package metadata

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/topics"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// API serves one connection.
type API struct {
	engine *engine.Engine
	caller *caller.Caller
	logs   *lookup.Logs
	topics *topics.API
	self   wire.Address
}

// New returns the API for c, which reaches this server at self. It creates missing topics with creator.
func New(e *engine.Engine, c *caller.Caller, logs *lookup.Logs, creator *topics.API, self wire.Address) *API {
	return &API{engine: e, caller: c, logs: logs, topics: creator, self: self}
}

// Metadata describes the brokers, and the topics that req asks for.
func (a *API) Metadata(ctx context.Context, req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	if req.Version < 12 && slices.ContainsFunc(req.Topics, isByID) {
		return a.refuseIDs(req)
	}
	began := engine.HearsayOf(a.engine)
	var logs []*engine.Log
	var indexes []int // of the logs in resp.Topics
	for _, asked := range a.askedTopics(req) {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic = asked.Topic
		topic.TopicID = asked.TopicID
		log, err := a.lookUp(req, asked)
		topic.ErrorCode = a.caller.Code(wire.NoLeaderAs(kerr.LeaderNotAvailable, err))
		if err == nil {
			topic.Topic = &log.Name
			topic.TopicID = log.UUID
			topic.IsInternal = wire.IsInternal(log.Name)
			logs = append(logs, log)
			indexes = append(indexes, len(resp.Topics))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	var alive map[uint64]bool
	if a.engine.Clustered() {
		alive = a.awaitLeaders(ctx, logs, began)
	}
	l := newLayout(a.engine, a.self)
	for i, log := range logs {
		resp.Topics[indexes[i]].Partitions = l.partitions(a.logs.Newest(log), alive)
	}
	for _, b := range l.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.id, Host: b.Host, Port: b.Port, Rack: b.rack})
	}
	resp.ClusterID = new(a.engine.ClusterID())
	resp.ControllerID = l.controller
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = a.clusterOperations()
	}
	if req.IncludeTopicAuthorizedOperations {
		for i, topic := range resp.Topics {
			if topic.Topic != nil {
				resp.Topics[i].AuthorizedOperations = a.topicOperations(*topic.Topic)
			}
		}
	}
	return resp
}

func isByID(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil || t.TopicID != wire.NoID }

// refuseIDs answers a request of version 10 or 11. Those have a field for ids, but no answer for an unknown one.
func (a *API) refuseIDs(req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	code := a.caller.Code(wire.Invalid(kerr.InvalidRequest,
		"Metadata takes the ids of topics from version 12 on, and the client has sent %d", req.Version))
	for _, asked := range req.Topics {
		topic := kmsg.NewMetadataResponseTopic()
		topic.ErrorCode = code
		topic.Topic = new(wire.TextOf(asked.Topic))
		topic.TopicID = asked.TopicID
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// askedTopics returns the topics that req asks for, each of them once. If it has any id, names do not count.
func (a *API) askedTopics(req *kmsg.MetadataRequest) (asked []kmsg.MetadataRequestTopic) {
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 { // version 0 has no null
		for _, log := range a.logs.AllVisible() {
			asked = append(asked, kmsg.MetadataRequestTopic{Topic: &log.Name})
		}
		return asked
	}
	for _, topic := range req.Topics {
		if topic.TopicID != wire.NoID {
			asked = append(asked, kmsg.MetadataRequestTopic{TopicID: topic.TopicID})
		}
	}
	if asked != nil {
		req.Topics = asked
	}
	return wire.Distinct(req.Topics, func(t kmsg.MetadataRequestTopic) string {
		return string(t.TopicID[:]) + wire.TextOf(t.Topic)
	})
}

// lookUp returns the log of a topic. If the client wants that, it may create the log.
func (a *API) lookUp(req *kmsg.MetadataRequest, asked kmsg.MetadataRequestTopic) (*engine.Log, error) {
	if asked.Topic == nil {
		name, err := a.logs.NameOf(asked.TopicID)
		if err != nil {
			return nil, err
		}
		return a.logs.Visible(name)
	}
	log, err := a.logs.Visible(*asked.Topic)
	switch {
	case reason.Of(err) != reason.NoSuchLog:
	case wire.IsInternal(*asked.Topic):
		return nil, topics.RefuseInternal(kerr.UnknownTopicOrPartition, *asked.Topic)
	case wantsCreation(req) && a.topics.MayAutoCreate(*asked.Topic):
		return a.topics.AutoCreate(*asked.Topic)
	}
	return log, err
}

func wantsCreation(req *kmsg.MetadataRequest) bool {
	return len(req.Topics) > 0 && (req.Version < 4 || req.AllowAutoTopicCreation)
}

// DescribeCluster describes the brokers. It waits for no election.
func (a *API) DescribeCluster(_ context.Context, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	const ofBrokers, ofControllers = 1, 2
	resp.EndpointType = ofBrokers
	if req.Version > 0 && req.EndpointType != ofBrokers {
		err := wire.Invalid(kerr.MismatchedEndpointType, "the server has only brokers: use bootstrap.servers")
		if req.EndpointType != ofControllers {
			err = wire.Invalid(kerr.UnsupportedEndpointType, "got the endpoint type %d, want 1", req.EndpointType)
		}
		resp.ErrorCode = a.caller.Code(err)
		resp.ErrorMessage = wire.Message(err)
		return resp
	}
	l := newLayout(a.engine, a.self)
	for _, b := range l.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{
			NodeID: b.id,
			Host:   b.Host,
			Port:   b.Port,
			Rack:   b.rack,
		})
	}
	resp.ClusterID = a.engine.ClusterID()
	resp.ControllerID = l.controller
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = a.clusterOperations()
	}
	return resp
}
