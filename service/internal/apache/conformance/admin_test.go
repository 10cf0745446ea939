package conformance

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// login begins SASL on new connections. A request for metadata then shows whether it has succeeded.
func (e *episode) login(handshake, authenticate int16) {
	for _, s := range e.sides {
		s.hangUp("sasl")
	}
	secret := mostly(e, pick(e, "", user)+"\x00"+user+"\x00"+password, "\x00"+user+"\x00wrong", "\x00bob\x00"+password, "bob\x00"+user+"\x00"+password, "")
	steps := []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: handshake, Mechanism: mostly(e, "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "GSSAPI", "")},
		&kmsg.SASLAuthenticateRequest{Version: authenticate, SASLAuthBytes: []byte(secret)},
		&kmsg.DeleteGroupsRequest{},
	}
	if handshake == 0 { // the token would follow without a header
		steps = steps[:1]
	} else if e.odd(5) {
		e.trait("early")
		steps = steps[1+e.IntN(2):]
	}
	for _, req := range steps {
		if e.finish(e.begin("sasl", req)); e.sides[0].conns["sasl"] == nil || e.sides[1].conns["sasl"] == nil {
			return
		}
	}
}

func (e *episode) acl() kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: new(e.topic()), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: new("User:" + user), Host: new("*"), Operation: pick(e, kmsg.ACLOperationRead, kmsg.ACLOperationAll), PermissionType: kmsg.ACLPermissionTypeAllow}
}

func (e *episode) user() string { return mostly(e, e.prefix+pick(e, "u", "v"), "") }

func init() {
	for key, request := range map[kmsg.Key]func(e *episode) kmsg.Request{
		kmsg.ApiVersions: func(e *episode) kmsg.Request {
			return &kmsg.ApiVersionsRequest{ClientSoftwareName: mostly(e, "test", "", "a b"), ClientSoftwareVersion: mostly(e, "1.0", "", "-"), NodeID: -1}
		},
		kmsg.DescribeCluster: func(e *episode) kmsg.Request {
			return &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: e.coin(), EndpointType: mostly[int8](e, 1, 0, 2), IncludeFencedBrokers: e.coin()}
		},
		kmsg.DescribeLogDirs: func(e *episode) kmsg.Request {
			return &kmsg.DescribeLogDirsRequest{Topics: orAll(e, selections[kmsg.DescribeLogDirsRequestTopic](e))}
		},
		kmsg.AlterPartitionAssignments: func(e *episode) kmsg.Request {
			type move = kmsg.AlterPartitionAssignmentsRequestTopicPartition
			return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: timeout, AllowReplicationFactorChange: e.coin(), Topics: some(e, func() kmsg.AlterPartitionAssignmentsRequestTopic {
				topic := e.topic()
				return kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic, Partitions: some(e, func() move {
					return move{Partition: e.partition(topic), Replicas: mostly(e, pick(e, []int32{1}, nil), []int32{}, []int32{2}, []int32{1, 1}, []int32{1, 2}, []int32{-1})}
				})}
			})}
		},
		kmsg.ListPartitionReassignments: func(e *episode) kmsg.Request {
			return &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: timeout, Topics: orAll(e, selections[kmsg.ListPartitionReassignmentsRequestTopic](e))}
		},
		kmsg.ElectLeaders: func(e *episode) kmsg.Request {
			return &kmsg.ElectLeadersRequest{ElectionType: mostly(e, int8(e.IntN(2)), 9), TimeoutMillis: timeout, Topics: orAll(e, selections[kmsg.ElectLeadersRequestTopic](e))}
		},
		kmsg.DescribeACLs: func(e *episode) kmsg.Request {
			f := e.acl()
			return &kmsg.DescribeACLsRequest{ResourceType: f.ResourceType, ResourceName: pick(e, f.ResourceName, nil), ResourcePatternType: f.ResourcePatternType,
				Operation: f.Operation, PermissionType: f.PermissionType}
		},
		kmsg.CreateACLs: func(e *episode) kmsg.Request {
			return &kmsg.CreateACLsRequest{Creations: some(e, func() kmsg.CreateACLsRequestCreation {
				f := e.acl()
				return kmsg.CreateACLsRequestCreation{ResourceType: f.ResourceType, ResourceName: *f.ResourceName, ResourcePatternType: f.ResourcePatternType,
					Principal: *f.Principal, Host: *f.Host, Operation: f.Operation, PermissionType: f.PermissionType}
			})}
		},
		kmsg.DeleteACLs: func(e *episode) kmsg.Request { return &kmsg.DeleteACLsRequest{Filters: some(e, e.acl)} },
		kmsg.DescribeClientQuotas: func(e *episode) kmsg.Request {
			return &kmsg.DescribeClientQuotasRequest{Strict: e.coin(), Components: some(e, func() kmsg.DescribeClientQuotasRequestComponent {
				c := kmsg.DescribeClientQuotasRequestComponent{EntityType: mostly(e, pick(e, "user", "client-id"), "ip", "tea", ""), MatchType: mostly(e, kmsg.QuotasMatchType(e.IntN(3)), 9)}
				if (c.MatchType == 0) != e.odd(6) {
					c.Match = new(e.user())
				}
				return c
			})}
		},
		kmsg.AlterClientQuotas: func(e *episode) kmsg.Request { // only validates, since all scenes would see a quota
			return &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: mostly(e, "user", "tea"), Name: new(e.user())}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: mostly(e, "producer_byte_rate", "tea"), Value: 1000, Remove: e.coin()}},
			}}}
		},
		kmsg.ListTransactions: func(e *episode) kmsg.Request {
			return &kmsg.ListTransactionsRequest{StateFilters: []string{mostly(e, pick(e, "Ongoing", "PrepareAbort"), "tea", "ongoing")}, DurationFilterMillis: pick[int64](e, -1, 5),
				ProducerIDFilters: pick(e, nil, []int64{7}), TransactionalIDPattern: mostly(e, nil, new("x.*"), new("("))}
		},
		kmsg.DescribeTransactions: func(e *episode) kmsg.Request {
			return &kmsg.DescribeTransactionsRequest{TransactionalIDs: some(e, e.user)}
		},
		kmsg.DescribeUserSCRAMCredentials: func(e *episode) kmsg.Request {
			return &kmsg.DescribeUserSCRAMCredentialsRequest{Users: orAll(e, func() kmsg.DescribeUserSCRAMCredentialsRequestUser {
				return kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: e.user()}
			})}
		},
		kmsg.AlterUserSCRAMCredentials: func(e *episode) kmsg.Request {
			if e.odd(3) {
				return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
					Name: e.user(), Mechanism: 1, Iterations: pick[int32](e, 4096, 1), Salt: []byte("salt"), SaltedPassword: bytes.Repeat([]byte("p"), 32)}}}
			}
			return &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: some(e, func() kmsg.AlterUserSCRAMCredentialsRequestDeletion {
				return kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: e.user(), Mechanism: mostly[int8](e, 1, 2, 9)}
			})}
		},
	} {
		generators[key] = generator{1, func(e *episode, v int16) {
			req := request(e)
			req.SetVersion(v)
			e.send(req)
		}}
	}
	generators[kmsg.SASLHandshake] = generator{1, func(e *episode, v int16) { e.login(v, e.version(kmsg.SASLAuthenticate)) }}
	generators[kmsg.SASLAuthenticate] = generator{1, func(e *episode, v int16) { e.login(1, v) }}
}
