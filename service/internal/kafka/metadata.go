package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	nodeID = 1

	// noEpoch tells clients not to check for truncation (KIP-320). They read only durable records, and
	// the server never takes those back.
	noEpoch = -1
)

var onlyNode = []int32{nodeID}

func (c *conn) metadata(_ context.Context, req *kmsg.MetadataRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: nodeID, Host: c.self.Host, Port: c.self.Port}}
	resp.ClusterID, resp.ControllerID = new(c.Engine.Identity().ServerID), nodeID
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 { // version 0 has no null
		for _, log := range c.Engine.Logs() {
			if c.Guard.Sees(c.principal, log.Name) {
				resp.Topics = append(resp.Topics, describeTopic(log))
			}
		}
	}
	seen := map[string]bool{}
	for _, topic := range req.Topics {
		name := *topic.Topic // null only from version 10 on
		if seen[name] {
			continue
		}
		seen[name] = true
		log, err := c.visible(name)
		wanted := req.Version < 4 || req.AllowAutoTopicCreation
		if reason.Of(err) == reason.NoSuchLog && wanted && c.AutoCreate && c.allow(auth.Append, name) == nil {
			if log, err = c.create(name, nil); reason.Of(err) == reason.LogExists {
				log, err = c.Engine.Log(name)
			}
		}
		if err == nil {
			resp.Topics = append(resp.Topics, describeTopic(log))
		} else {
			refused := kmsg.NewMetadataResponseTopic()
			refused.Topic, refused.ErrorCode = &name, c.code(err)
			resp.Topics = append(resp.Topics, refused)
		}
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = c.clusterOperations()
	}
	if req.IncludeTopicAuthorizedOperations {
		for i, topic := range resp.Topics {
			resp.Topics[i].AuthorizedOperations = c.topicOperations(*topic.Topic)
		}
	}
	return resp
}

func describeTopic(log *engine.Log) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.Topic = &log.Name
	for n := range int32(log.Config.Partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{
			Partition: n, Leader: nodeID, LeaderEpoch: noEpoch, Replicas: onlyNode, ISR: onlyNode,
		})
	}
	return topic
}

func (c *conn) describeCluster(_ context.Context, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.Brokers = []kmsg.DescribeClusterResponseBroker{{NodeID: nodeID, Host: c.self.Host, Port: c.self.Port}}
	resp.ClusterID, resp.ControllerID = c.Engine.Identity().ServerID, nodeID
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
	var err error
	switch kind {
	case ofGroup:
		err = as(kerr.GroupAuthorizationFailed, c.allow(auth.Group, key))
	case ofTransaction:
		err = noTransactions()
	default:
		err = invalid(kerr.InvalidRequest, "FindCoordinator: the server has no coordinator of type %d", kind)
	}
	if err != nil {
		return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: c.code(err), ErrorMessage: message(err)}
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: nodeID, Host: c.self.Host, Port: c.self.Port}
}
