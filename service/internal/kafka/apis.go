package kafka

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/reason"
)

// api is one kind of request.
type api struct {
	oldest, newest int16 // versions
	shape          shape
	serve          func(*conn, context.Context, kmsg.Request) kmsg.Response // may block until the context ends
}

var apis = map[kmsg.Key]api{}

// add lists an API, with the fields of its request.
func add[R kmsg.Request](oldest, newest int16, serve func(*conn, context.Context, R) kmsg.Response, fields ...shape) {
	var none R
	apis[kmsg.Key(none.Key())] = api{oldest, newest, object(fields...), func(c *conn, ctx context.Context, r kmsg.Request) kmsg.Response {
		return serve(c, ctx, r.(R))
	}}
}

func init() {
	i8, i16, i32, i64, uuid := fixed(1), fixed(2), fixed(4), fixed(8), fixed(16)
	partitionsOfTopics := objects(text, array(i32))

	// Versions 0 to 2 get an error. They are listed, as in Kafka 4, because librdkafka does not
	// compress otherwise (KAFKA-18659). The reader calls conn.produce itself.
	add[*kmsg.ProduceRequest](0, 12, nil, since(3, text), i16, i32, objects(text, objects(i32, blob)))
	add(0, 5, (*conn).initProducerID, text, i32, since(3, fixed(10)))
	add(4, 18, (*conn).fetch, until(14, i32), fixed(13), since(7, i64),
		objects(until(12, text), since(13, uuid), objects(i32, since(9, i32), i64, since(12, i32), since(5, i64), i32)),
		since(7, objects(until(12, text), since(13, uuid), array(i32))), since(11, text))
	add(1, 11, (*conn).listOffsets, i32, since(2, i8), objects(text, objects(i32, since(4, i32), i64)), since(10, i32))
	add(2, 4, (*conn).offsetForLeaderEpoch, since(3, i32), objects(text, objects(i32, i32, i32)))
	add(0, 2, (*conn).deleteRecords, objects(text, objects(i32, i64)), i32)

	add(0, 4, (*conn).apiVersions, since(3, text), since(3, text))
	add(0, 1, (*conn).saslHandshake, text)
	add(0, 2, (*conn).saslAuthenticate, blob)
	add(0, 0, (*conn).describeUsers, objects(text))
	add(0, 0, (*conn).alterUsers, objects(text, i8), objects(text, i8, i32, blob, blob))
	// kafka-python 2.0 sends version 0 right after ApiVersions, and fails if the connection then ends.
	add(0, 13, (*conn).metadata, objects(since(10, uuid), text), since(4, i8), since(8, until(10, i8)), since(8, i8))
	add(0, 2, (*conn).describeCluster, i8, since(1, i8), since(2, i8))
	add(0, 6, (*conn).findCoordinator, until(3, text), since(1, i8), since(4, array(text)))

	add(2, 7, (*conn).createTopics, objects(text, i32, i16, objects(i32, array(i32)), objects(text, text)), i32, i8)
	add(1, 6, (*conn).deleteTopics, until(5, array(text)), since(6, objects(text, uuid)), i32)
	add(0, 3, (*conn).createPartitions, objects(text, i32, objects(array(i32))), i32, i8)
	add(1, 4, (*conn).describeConfigs, objects(i8, text, array(text)), i8, since(3, i8))
	add(0, 2, (*conn).alterConfigs, objects(i8, text, objects(text, text)), i8)
	add(0, 1, (*conn).incrementalAlterConfigs, objects(i8, text, objects(text, i8, text)), i8)

	add(0, 9, (*conn).joinGroup, text, i32, since(1, i32), text, since(5, text), text, objects(text, blob), since(8, text))
	add(0, 5, (*conn).syncGroup, text, i32, text, since(3, text), since(5, text), since(5, text), objects(text, blob))
	add(0, 4, (*conn).heartbeat, text, i32, text, since(3, text))
	add(0, 5, (*conn).leaveGroup, text, until(2, text), since(3, objects(text, text, since(5, text))))
	add(2, 9, (*conn).offsetCommit, text, i32, text, since(7, text), until(4, i64), objects(text, objects(i32, i64, since(6, i32), text)))
	add(1, 9, (*conn).offsetFetch, until(7, text), until(7, partitionsOfTopics), since(8, objects(text, since(9, text), since(9, i32), partitionsOfTopics)), since(7, i8))
	add(0, 0, (*conn).offsetDelete, text, objects(text, objects(i32)))
	add(0, 5, (*conn).describeGroups, array(text), since(3, i8))
	add(0, 5, (*conn).listGroups, since(4, array(text)), since(5, array(text)))
	add(0, 2, (*conn).deleteGroups, array(text))
	add(0, 1, (*conn).consumerGroupHeartbeat, text, text, i32, text, text, i32, array(text), since(1, text), text, objects(uuid, array(i32)))

	acl := []shape{i8, text, i8, text, text, i8, i8}
	add(1, 3, (*conn).describeACLs, acl...)
	add(1, 3, (*conn).createACLs, objects(acl...))
	add(1, 3, (*conn).deleteACLs, objects(acl...))
	add(0, 1, (*conn).describeClientQuotas, objects(text, i8, text), i8)
	add(0, 1, (*conn).alterClientQuotas, objects(objects(text, text), objects(text, i64, i8)), i8)
	add(1, 5, (*conn).describeLogDirs, partitionsOfTopics)
	add(0, 1, (*conn).alterPartitionReassignments, i32, since(1, i8), objects(text, objects(i32, array(i32))))
	add(0, 0, (*conn).listPartitionReassignments, i32, partitionsOfTopics)
	add(0, 2, (*conn).electLeaders, since(1, i8), partitionsOfTopics, i32)
	add(0, 0, (*conn).describeProducers, partitionsOfTopics)
	add(0, 2, (*conn).listTransactions, array(text), array(i64), since(1, i64), since(2, text))
	add(0, 0, (*conn).describeTransactions, array(text))
}

func (c *conn) apiVersions(_ context.Context, req *kmsg.ApiVersionsRequest) kmsg.Response {
	return listAPIs(req.Version)
}

// Consoles take the broker's version from this feature. The level stands for Kafka 4.0, so that all tools of 4.x know it.
const (
	metadataVersion = "metadata.version"
	metadataLevel   = 25
)

func listAPIs(version int16) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version, resp.FinalizedFeaturesEpoch = version, 0
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: metadataVersion, MinVersion: metadataLevel, MaxVersion: metadataLevel}}
	resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: metadataVersion, MinVersionLevel: metadataLevel, MaxVersionLevel: metadataLevel}}
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MinVersion: apis[key].oldest, MaxVersion: apis[key].newest})
	}
	return resp
}

// consumerGroupHeartbeat refuses KIP-848, as Kafka does if that is turned off. If the API were not
// listed, librdkafka would send nothing, and neither side would report why it gets no records.
func (c *conn) consumerGroupHeartbeat(_ context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	err := reason.New(reason.Unsupported, "group %.249q: Tidemark does not have group.protocol=consumer (KIP-848): set group.protocol=classic", req.Group)
	resp.ErrorCode, resp.ErrorMessage = c.code(err), message(err)
	return resp
}

// refuseVersion handles a request outside the table, without decoding it. If its response has no
// field for an error, the connection ends, as it does with Kafka.
func (c *conn) refuseVersion(t *turn, key kmsg.Key, version int16) error {
	if key == kmsg.ApiVersions { // the client tries again with a version from this list
		resp := listAPIs(0)
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		c.alone(t, func() kmsg.Response { return resp })
		return nil
	}
	err := reason.New(reason.Unsupported, "the server does not have the API %s (%d)", key.Name(), key)
	if a, known := apis[key]; known {
		err = reason.New(reason.Unsupported, "the client has sent %s in version %d, want %d to %d", key.Name(), version, a.oldest, a.newest)
	}
	resp := errorResponse(key, version, kerr.UnsupportedVersion, err)
	if resp == nil || c.principal == "" {
		return err
	}
	c.code(err)
	c.alone(t, func() kmsg.Response { return resp })
	return nil
}

// errorResponse returns a response that has only an error, or nil if that version has no such field.
func errorResponse(key kmsg.Key, version int16, code *kerr.Error, cause error) kmsg.Response {
	resp := key.Response()
	if resp == nil || version < 0 || version > resp.MaxVersion() {
		return nil
	}
	resp.SetVersion(version)
	fields, without := reflect.ValueOf(resp).Elem(), resp.AppendTo(nil)
	if field := fields.FieldByName("ErrorCode"); field.IsValid() {
		field.SetInt(int64(code.Code))
	}
	if slices.Equal(without, resp.AppendTo(nil)) {
		return nil
	}
	if field := fields.FieldByName("ErrorMessage"); field.IsValid() && field.Type() == reflect.TypeFor[*string]() {
		field.Set(reflect.ValueOf(message(cause)))
	}
	return resp
}
