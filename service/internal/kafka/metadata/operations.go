package metadata

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
)

// describeOperations come with any right to a log, and with any connection to the server.
const describeOperations = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs

// logOperations has the set of Kafka's operations that each action stands for (KIP-430). Kafka has
// none that allows only a trim.
var logOperations = map[auth.Action]int32{
	auth.Read:   1 << kmsg.ACLOperationRead,
	auth.Append: 1 << kmsg.ACLOperationWrite,
	auth.Trim:   0,
	auth.Admin: 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationDelete |
		1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationAlterConfigs,
}

func (a *API) topicOperations(name string) (set int32) {
	for action, operations := range logOperations {
		if a.caller.Allow(action, name) == nil {
			set |= operations | describeOperations
		}
	}
	return set
}

func (a *API) clusterOperations() int32 {
	set := int32(describeOperations)
	if a.caller.AllowSome(auth.Admin) == nil {
		set |= 1 << kmsg.ACLOperationCreate
	}
	if a.caller.AllowCluster() == nil {
		set |= 1 << kmsg.ACLOperationAlter
	}
	if a.caller.AllowSome(auth.Append) == nil {
		set |= 1 << kmsg.ACLOperationIdempotentWrite
	}
	return set
}
