package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// noID stands for no topic.
var noID [16]byte

func (c *conn) metadata(ctx context.Context, req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	if req.Version < 12 && slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil || t.TopicID != noID }) {
		return c.refuseIDs(req)
	}
	began := engine.HearsayOf(c.Engine)
	wanted := len(req.Topics) > 0 && (req.Version < 4 || req.AllowAutoTopicCreation)
	var logs []*engine.Log
	var places []int // of the logs in resp.Topics
	for _, asked := range c.askedTopics(req) {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID = asked.Topic, asked.TopicID
		log, err := c.lookUp(asked, wanted)
		if topic.ErrorCode = c.code(noLeaderAs(kerr.LeaderNotAvailable, err)); err == nil {
			topic.Topic, topic.TopicID = &log.Name, log.UUID
			topic.IsInternal = isInternal(log.Name)
			logs, places = append(logs, log), append(places, len(resp.Topics))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	var alive map[uint64]bool
	if c.Engine.Clustered() {
		alive = c.awaitLeaders(ctx, logs, began)
	}
	l := c.layout()
	for i, log := range logs {
		resp.Topics[places[i]].Partitions = l.partitions(c.newest(log), alive)
	}
	for _, b := range l.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.id, Host: b.Host, Port: b.Port, Rack: b.rack})
	}
	resp.ClusterID, resp.ControllerID = new(c.Engine.ClusterID()), l.controller
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = c.clusterOperations()
	}
	if req.IncludeTopicAuthorizedOperations {
		for i, topic := range resp.Topics {
			if topic.Topic != nil {
				resp.Topics[i].AuthorizedOperations = c.topicOperations(*topic.Topic)
			}
		}
	}
	return resp
}

// refuseIDs answers a request of version 10 or 11. Those have a field for ids, but no answer for an unknown one.
func (c *conn) refuseIDs(req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	code := c.code(invalid(kerr.InvalidRequest, "Metadata takes the ids of topics from version 12 on, and the client has sent %d", req.Version))
	for _, asked := range req.Topics {
		topic := kmsg.NewMetadataResponseTopic()
		topic.ErrorCode, topic.Topic, topic.TopicID = code, new(textOf(asked.Topic)), asked.TopicID
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// askedTopics returns the topics that req asks for, each of them once. If it has any id, names do not count.
func (c *conn) askedTopics(req *kmsg.MetadataRequest) (asked []kmsg.MetadataRequestTopic) {
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 { // version 0 has no null
		for _, log := range c.visibleLogs() {
			asked = append(asked, kmsg.MetadataRequestTopic{Topic: &log.Name})
		}
		return asked
	}
	for _, topic := range req.Topics {
		if topic.TopicID != noID {
			asked = append(asked, kmsg.MetadataRequestTopic{TopicID: topic.TopicID})
		}
	}
	if asked != nil {
		req.Topics = asked
	}
	return distinct(req.Topics, func(t kmsg.MetadataRequestTopic) string { return string(t.TopicID[:]) + textOf(t.Topic) })
}

// visibleLogs returns the logs to which the client has any right.
func (c *conn) visibleLogs() []*engine.Log {
	c.catchUp() // without a majority, the list is the best that this server has
	return slices.DeleteFunc(c.Engine.Logs(), func(log *engine.Log) bool { return !c.Guard.Sees(c.principal, log.Name) })
}

// lookUp returns the log of a topic. If the client wants that, it may create the log.
func (c *conn) lookUp(asked kmsg.MetadataRequestTopic, wanted bool) (*engine.Log, error) {
	if asked.Topic == nil {
		name, err := c.nameOf(asked.TopicID)
		if err != nil {
			return nil, err
		}
		return c.visible(name)
	}
	log, err := c.visible(*asked.Topic)
	if reason.Of(err) == reason.NoSuchLog && isInternal(*asked.Topic) {
		return nil, refuseInternal(kerr.UnknownTopicOrPartition, *asked.Topic)
	}
	if reason.Of(err) == reason.NoSuchLog && wanted && c.AutoCreate && c.allow(auth.Append, *asked.Topic) == nil {
		return c.autoCreate(*asked.Topic)
	}
	return log, err
}

func (c *conn) autoCreate(name string) (*engine.Log, error) {
	log, err := c.create(name, &pb.LogConfig{Partitions: uint32(c.NumPartitions)}, nil)
	switch reason.Of(err) {
	case reason.LogExists:
		return c.Engine.Log(name)
	case reason.UnknownOutcome:
		return nil, as(kerr.LeaderNotAvailable, err)
	}
	return log, err
}

// partitions describes the partitions of a log, and adds their leaders to the brokers.
func (l *layout) partitions(log *engine.Log, alive map[uint64]bool) []kmsg.MetadataResponseTopicPartition {
	all := make([]kmsg.MetadataResponseTopicPartition, log.Config.Partitions)
	for n, r := range log.Replicas() {
		d := kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: -1, LeaderEpoch: noEpoch, Replicas: brokerIDs(r.Members, r.Leaving)}
		if leader := l.leader(log, uint32(n), alive); l.list(leader.Peer) {
			d.Leader, d.LeaderEpoch = int32(leader.Peer.Id), log.LeaderEpoch(leader.Epoch)
		} else {
			d.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		d.ISR = make([]int32, 0, len(d.Replicas))
		for _, id := range d.Replicas {
			if !slices.Contains(l.live, id) {
				d.OfflineReplicas = append(d.OfflineReplicas, id)
			} else if id == d.Leader || slices.Contains(l.inSync, id) && !slices.Contains(r.Adding, uint64(id)) { // a leader lags only in other partitions
				d.ISR = append(d.ISR, id)
			}
		}
		all[n] = d
	}
	return all
}

func (c *conn) describeCluster(_ context.Context, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	const ofBrokers, ofControllers = 1, 2
	if resp.EndpointType = ofBrokers; req.Version > 0 && req.EndpointType != ofBrokers {
		err := invalid(kerr.MismatchedEndpointType, "the server has only brokers: use bootstrap.servers")
		if req.EndpointType != ofControllers {
			err = invalid(kerr.UnsupportedEndpointType, "got the endpoint type %d, want 1", req.EndpointType)
		}
		resp.ErrorCode, resp.ErrorMessage = c.code(err), message(err)
		return resp
	}
	l := c.layout()
	for _, b := range l.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.id, Host: b.Host, Port: b.Port, Rack: b.rack})
	}
	resp.ClusterID, resp.ControllerID = c.Engine.ClusterID(), l.controller
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.clusterOperations()
	}
	return resp
}

// describeOperations come with any right to a log, and with any connection to the server.
const describeOperations = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs

// logOperations has the set of Kafka's operations that each action stands for (KIP-430). Kafka has
// none that allows only a trim.
var logOperations = map[auth.Action]int32{
	auth.Read:   1 << kmsg.ACLOperationRead,
	auth.Append: 1 << kmsg.ACLOperationWrite,
	auth.Trim:   0,
	auth.Admin:  1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationAlterConfigs,
}

func (c *conn) topicOperations(name string) (set int32) {
	for action, operations := range logOperations {
		if c.allow(action, name) == nil {
			set |= operations | describeOperations
		}
	}
	return set
}

func (c *conn) clusterOperations() int32 {
	set := int32(describeOperations)
	if c.Guard.AllowSome(c.principal, auth.Admin) == nil {
		set |= 1 << kmsg.ACLOperationCreate
	}
	if c.allowMoves() == nil {
		set |= 1 << kmsg.ACLOperationAlter
	}
	if c.Guard.AllowSome(c.principal, auth.Append) == nil {
		set |= 1 << kmsg.ACLOperationIdempotentWrite
	}
	return set
}

func (c *conn) findCoordinator(_ context.Context, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version < 4 {
		found := c.coordinator(req.CoordinatorType, req.CoordinatorKey)
		resp.ErrorCode, resp.ErrorMessage = found.ErrorCode, found.ErrorMessage
		resp.NodeID, resp.Host, resp.Port = found.NodeID, found.Host, found.Port
	}
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, c.coordinator(req.CoordinatorType, key))
	}
	return resp
}

func (c *conn) coordinator(kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	const ofGroup, ofTransaction = 0, 1
	var found node
	var err error
	switch kind {
	case ofGroup:
		if err = as(kerr.GroupAuthorizationFailed, c.allow(auth.Group, key)); err == nil {
			found, err = c.groupCoordinator()
		}
	case ofTransaction:
		err = noTransactions()
	default:
		err = invalid(kerr.InvalidRequest, "FindCoordinator: the server has no coordinator of type %d", kind)
	}
	if err != nil {
		return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: c.code(err), ErrorMessage: message(err)}
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: found.id, Host: found.Host, Port: found.Port}
}

// groupCoordinator waits for an election, so that it does not name a dead coordinator.
func (c *conn) groupCoordinator() (node, error) {
	if found, ok := c.nodeOf(engine.HearsayOf(c.Engine).Coordinator()); ok {
		return found, nil
	}
	err := c.catchUp()
	found, ok := c.nodeOf(c.Engine.Coordinator().Peer)
	if err == nil && !ok {
		err = reason.New(reason.NotLeader, "the meta log has no leader with a Kafka listener")
	}
	return found, as(kerr.CoordinatorNotAvailable, err)
}
