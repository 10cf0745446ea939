package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/fetch"
	"github.com/tidemark/tidemark/service/internal/kafka/groups"
	"github.com/tidemark/tidemark/service/internal/kafka/login"
	"github.com/tidemark/tidemark/service/internal/kafka/metadata"
	"github.com/tidemark/tidemark/service/internal/kafka/offsets"
	"github.com/tidemark/tidemark/service/internal/kafka/replicas"
	"github.com/tidemark/tidemark/service/internal/kafka/security"
	"github.com/tidemark/tidemark/service/internal/kafka/topics"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// api is one kind of request.
type api struct {
	oldest, newest int16 // versions
	shape          shape
	serve          func(context.Context, *subjects, kmsg.Request) wire.Answer // may block until the context ends
}

var apis = map[kmsg.Key]api{}

// A row has the subject, its method, the oldest and the newest version, and the fields of the request.
func init() {
	partitionsOfTopics := objects(text, array(i32))
	acl := []shape{i8, text, i8, text, text, i8, i8}

	apis[kmsg.ApiVersions] = api{oldest: 0, newest: 4, shape: object(since(3, text), since(3, text)), serve: apiVersions}

	// Produce does not run alone, so reader.dispatch calls its subject. Versions 0 to 2 get an error. They are listed,
	// as in Kafka 4, because librdkafka does not compress otherwise (KAFKA-18659).
	apis[kmsg.Produce] = api{oldest: 0, newest: 12, shape: object(since(3, text), i16, i32, objects(text, objects(i32, blob)))}

	toAll := func(s *subjects) *subjects { return s }
	add(toAll, (*subjects).initProducerID, 0, 5, text, i32, since(3, fixed(10)))

	toFetch := func(s *subjects) *fetch.API { return s.fetch }
	addAnswer(toFetch, (*fetch.API).Fetch, 4, 18,
		until(14, i32), fixed(13), since(7, i64),
		objects(until(12, text), since(13, uuid), objects(i32, since(9, i32), i64, since(12, i32), since(5, i64), i32)),
		since(7, objects(until(12, text), since(13, uuid), array(i32))), since(11, text))

	toOffsets := func(s *subjects) *offsets.API { return s.offsets }
	add(toOffsets, (*offsets.API).List, 1, 11,
		i32, since(2, i8), objects(text, objects(i32, since(4, i32), i64)), since(10, i32))
	add(toOffsets, (*offsets.API).ForLeaderEpoch, 2, 4, since(3, i32), objects(text, objects(i32, i32, i32)))
	add(toOffsets, (*offsets.API).DeleteRecords, 0, 2, objects(text, objects(i32, i64)), i32)

	toGroups := func(s *subjects) *groups.API { return s.groups }
	add(toGroups, (*groups.API).Join, 0, 9,
		text, i32, since(1, i32), text, since(5, text), text, objects(text, blob), since(8, text))
	add(toGroups, (*groups.API).Sync, 0, 5,
		text, i32, text, since(3, text), since(5, text), since(5, text), objects(text, blob))
	add(toGroups, (*groups.API).Heartbeat, 0, 4, text, i32, text, since(3, text))
	add(toGroups, (*groups.API).Leave, 0, 5, text, until(2, text), since(3, objects(text, text, since(5, text))))
	add(toGroups, (*groups.API).ConsumerHeartbeat, 0, 1,
		text, text, i32, text, text, i32, array(text), since(1, text), text, objects(uuid, array(i32)))
	add(toGroups, (*groups.API).ConsumerDescribe, 0, 1, array(text), i8)
	add(toGroups, (*groups.API).CommitOffsets, 2, 9,
		text, i32, text, since(7, text), until(4, i64), objects(text, objects(i32, i64, since(6, i32), text)))
	add(toGroups, (*groups.API).CommitInTransaction, 0, 5,
		text, text, fixed(10), since(3, i32), since(3, text), since(3, text), objects(text, objects(i32, i64, since(2, i32), text)))
	add(toGroups, (*groups.API).FetchOffsets, 1, 9,
		until(7, text), until(7, partitionsOfTopics),
		since(8, objects(text, since(9, text), since(9, i32), partitionsOfTopics)), since(7, i8))
	add(toGroups, (*groups.API).DeleteOffsets, 0, 0, text, objects(text, objects(i32)))
	add(toGroups, (*groups.API).Describe, 0, 5, array(text), since(3, i8))
	add(toGroups, (*groups.API).List, 0, 5, since(4, array(text)), since(5, array(text)))
	add(toGroups, (*groups.API).Delete, 0, 2, array(text))

	toTransactions := func(s *subjects) *transactions.API { return s.transactions }
	add(toTransactions, (*transactions.API).AddPartitions, 0, 3, text, fixed(10), partitionsOfTopics) // later versions are for brokers
	add(toTransactions, (*transactions.API).AddGroup, 0, 4, text, fixed(10), text)
	add(toTransactions, (*transactions.API).End, 0, 5, text, fixed(10), i8)
	add(toTransactions, (*transactions.API).WriteMarkers, 1, 2, objects(fixed(11), partitionsOfTopics, i32, since(2, i8)))
	add(toTransactions, (*transactions.API).List, 0, 2, array(text), array(i64), since(1, i64), since(2, text))
	add(toTransactions, (*transactions.API).Describe, 0, 0, array(text))
	add(toTransactions, (*transactions.API).DescribeProducers, 0, 0, partitionsOfTopics)

	toMetadata := func(s *subjects) *metadata.API { return s.metadata }
	// kafka-python 2.0 sends version 0 right after ApiVersions, and fails if the connection then ends.
	add(toMetadata, (*metadata.API).Metadata, 0, 13,
		objects(since(10, uuid), text), since(4, i8), since(8, until(10, i8)), since(8, i8))
	add(toMetadata, (*metadata.API).DescribeCluster, 0, 2, i8, since(1, i8), since(2, i8))
	add(toMetadata, (*metadata.API).FindCoordinator, 0, 6, until(3, text), since(1, i8), since(4, array(text)))

	toTopics := func(s *subjects) *topics.API { return s.topics }
	add(toTopics, (*topics.API).Create, 2, 7, objects(text, i32, i16, objects(i32, array(i32)), objects(text, text)), i32, i8)
	add(toTopics, (*topics.API).Delete, 1, 6, until(5, array(text)), since(6, objects(text, uuid)), i32)
	add(toTopics, (*topics.API).CreatePartitions, 0, 3, objects(text, i32, objects(array(i32))), i32, i8)
	add(toTopics, (*topics.API).DescribeConfigs, 1, 4, objects(i8, text, array(text)), i8, since(3, i8))
	add(toTopics, (*topics.API).AlterConfigs, 0, 2, objects(i8, text, objects(text, text)), i8)
	add(toTopics, (*topics.API).IncrementalAlterConfigs, 0, 1, objects(i8, text, objects(text, i8, text)), i8)

	toReplicas := func(s *subjects) *replicas.API { return s.replicas }
	add(toReplicas, (*replicas.API).AlterReassignments, 0, 1, i32, since(1, i8), objects(text, objects(i32, array(i32))))
	add(toReplicas, (*replicas.API).ListReassignments, 0, 0, i32, partitionsOfTopics)
	add(toReplicas, (*replicas.API).ElectLeaders, 0, 2, since(1, i8), partitionsOfTopics, i32)
	add(toReplicas, (*replicas.API).DescribeLogDirs, 1, 5, partitionsOfTopics)

	toLogin := func(s *subjects) *login.API { return s.login }
	addAnswer(toLogin, (*login.API).Handshake, 0, 1, text)
	addAnswer(toLogin, (*login.API).Authenticate, 0, 2, blob)

	toSecurity := func(s *subjects) *security.API { return s.security }
	add(toSecurity, (*security.API).DescribeUsers, 0, 0, objects(text))
	add(toSecurity, (*security.API).AlterUsers, 0, 0, objects(text, i8), objects(text, i8, i32, blob, blob))
	add(toSecurity, (*security.API).DescribeACLs, 1, 3, acl...)
	add(toSecurity, (*security.API).CreateACLs, 1, 3, objects(acl...))
	add(toSecurity, (*security.API).DeleteACLs, 1, 3, objects(acl...))
	add(toSecurity, (*security.API).DescribeClientQuotas, 0, 1, objects(text, i8, text), i8)
	add(toSecurity, (*security.API).AlterClientQuotas, 0, 1, objects(objects(text, text), objects(text, i64, i8)), i8)
}

// add lists the API whose requests have the type R.
func add[S any, R kmsg.Request](
	subject func(*subjects) S, method func(S, context.Context, R) kmsg.Response, oldest, newest int16, fields ...shape,
) {
	answer := func(s S, ctx context.Context, req R) wire.Answer {
		return wire.Answer{Response: method(s, ctx, req)}
	}
	addAnswer(subject, answer, oldest, newest, fields...)
}

// addAnswer is add for a method that returns more than a response, such as a reason to hang up.
func addAnswer[S any, R kmsg.Request](
	subject func(*subjects) S, method func(S, context.Context, R) wire.Answer, oldest, newest int16, fields ...shape,
) {
	serve := func(ctx context.Context, s *subjects, req kmsg.Request) wire.Answer {
		return method(subject(s), ctx, req.(R))
	}
	var none R
	apis[kmsg.Key(none.Key())] = api{oldest: oldest, newest: newest, shape: object(fields...), serve: serve}
}
