package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// commit commits offsets without being a member, and returns the error of each. Package kadm
// would answer for some topics by itself.
func (s *groupSite) commit(group string, offsets ...kadm.Offset) (errs []error) {
	s.t.Helper()
	req := &kmsg.OffsetCommitRequest{Group: group, Generation: -1}
	for _, o := range offsets {
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: o.Partition, Offset: o.At, Metadata: &o.Metadata}}})
	}
	for _, topic := range s.inVersion(8)(req).(*kmsg.OffsetCommitResponse).Topics {
		errs = append(errs, kerr.ErrorForCode(topic.Partitions[0].ErrorCode))
	}
	return errs
}

// offsetFetch returns a request for group "g" that fits every version. No topic means all.
func offsetFetch(topic string, partitions ...int32) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Group: "g", Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}
	if topic != "" {
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: partitions}}
		req.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: partitions}}
	}
	return req
}

// fetchedOffsets has a line for each partition in an answer of any version, and for a group's error.
func fetchedOffsets(answer kmsg.Response) (lines []string) {
	resp := answer.(*kmsg.OffsetFetchResponse)
	name := func(code int16) string {
		if code == 0 {
			return ""
		}
		return " " + kerr.TypedErrorForCode(code).Message
	}
	add := func(topic string, p kmsg.OffsetFetchResponseTopicPartition) {
		lines = append(lines, fmt.Sprintf("%s %d: %d%s%s", topic, p.Partition, p.Offset, *p.Metadata, name(p.ErrorCode)))
	}
	if resp.ErrorCode != 0 {
		lines = append(lines, "group:"+name(resp.ErrorCode))
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			add(topic.Topic, p)
		}
	}
	for _, g := range resp.Groups {
		if g.ErrorCode != 0 {
			lines = append(lines, "group:"+name(g.ErrorCode))
		}
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				add(topic.Topic, kmsg.OffsetFetchResponseTopicPartition(p))
			}
		}
	}
	return lines
}

func TestKafkaAndGRPCSeeTheSameOffsets(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	c, err := client.New(s.URL, nil)
	require.NoError(t, err)
	defer c.Close()
	m := s.member()
	s.round(0, m)
	s.round(1, m)
	info, err := c.DescribeGroup(s.ctx, "g")
	require.NoError(t, err)
	id, _ := m.GroupMetadata()
	p := info.Partitions[3]
	require.Equal(t, []any{"orders", uint64(2), uint64(2), id}, []any{p.Log, p.GetOffset(), p.HighWatermark, p.MemberId})

	back := &pb.GroupOffset{Log: "orders", Partition: 3, Offset: 1}
	require.Equal(t, reason.GroupInUse, reason.Of(c.CommitOffsets(s.ctx, "g", back)))
	require.Equal(t, []error{kerr.UnknownMemberID}, s.commit("g", kadm.Offset{Topic: "orders"}))
	m.Close()
	require.NoError(t, c.CommitOffsets(s.ctx, "g", back))
	records := s.member().PollFetches(s.ctx).Records()
	require.Len(t, records, 1)
	require.Equal(t, []int64{3, 1}, []int64{int64(records[0].Partition), records[0].Offset})
}

func TestEachPartitionOfACommitHasItsOwnResult(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	s.commit("g", kadm.Offset{Topic: "audit", At: 1}, kadm.Offset{Topic: "orders", Partition: 2, At: 1})
	require.Equal(t, []error{nil, kerr.OffsetMetadataTooLarge, nil, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition}, s.commit("g",
		kadm.Offset{Topic: "orders", At: 5, Metadata: " note\xff"},
		kadm.Offset{Topic: "orders", Partition: 1, Metadata: strings.Repeat("m", engine.MaxOffsetMetadata+1)},
		kadm.Offset{Topic: "orders", Partition: 2, At: -2},
		kadm.Offset{Topic: "orders", Partition: 4},
		kadm.Offset{Topic: "no such topic"},
	))
	for _, version := range []int16{2, 8} {
		send := s.inVersion(version)
		require.Equal(t, []string{"audit 0: 1", "orders 0: 5 note\uFFFD", "orders 2: -2"}, fetchedOffsets(send(offsetFetch(""))))
		require.Equal(t, []string{"none -1: -1"}, fetchedOffsets(send(offsetFetch("none", -1))))
	}
}

func TestOffsetsOfATopicInUseAreNotDeleted(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	topics := kadm.TopicsSet{"orders": {0: {}}, "audit": {0: {}, 9: {}}}
	_, err := s.admin.DeleteOffsets(s.ctx, "g", topics)
	require.ErrorIs(t, err, kerr.GroupIDNotFound)
	s.commit("g", kadm.Offset{Topic: "audit"}, kadm.Offset{Topic: "orders"})
	s.share(s.member())
	results, err := s.admin.DeleteOffsets(s.ctx, "g", topics)
	require.NoError(t, err)
	require.Equal(t, kadm.DeleteOffsetsResponses{"orders": {0: kerr.GroupSubscribedToTopic}, "audit": {0: nil, 9: kerr.UnknownTopicOrPartition}}, results)
	require.Equal(t, []string{"orders 0: 0"}, fetchedOffsets(s.inVersion(8)(offsetFetch(""))))
}

func TestARepeatedNameIsAnsweredOnce(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	s.commit("g", kadm.Offset{Topic: "orders", At: 1})
	for _, version := range []int16{7, 8} {
		send, req := s.inVersion(version), offsetFetch("orders", 0, 0)
		req.Topics, req.Groups[0].Topics = slices.Repeat(req.Topics, 2), slices.Repeat(req.Groups[0].Topics, 2)
		req.Groups = slices.Repeat(req.Groups, 2)
		require.Equal(t, []string{"orders 0: 1"}, fetchedOffsets(send(req)))
		require.Len(t, send(&kmsg.DescribeGroupsRequest{Groups: []string{"g", "h", "g"}}).(*kmsg.DescribeGroupsResponse).Groups, 2)
	}
}

func TestAFailedDiskMakesTheCoordinatorUnavailable(t *testing.T) {
	disk := waltest.New(512)
	s := startGroupSite(t, servertest.Options{Engine: engine.Options{Dir: "data", Disk: &engine.Disk{Files: disk, Logs: disk.FS()}}})
	s.commit("g", kadm.Offset{Topic: "orders", At: 1})
	disk.Kill()
	send := s.inVersion(8)
	require.Equal(t, []error{kerr.CoordinatorNotAvailable}, s.commit("g", kadm.Offset{Topic: "orders", At: 2}))
	deleted := send(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).(*kmsg.DeleteGroupsResponse)
	require.Equal(t, kerr.CoordinatorNotAvailable.Code, deleted.Groups[0].ErrorCode)
	require.Equal(t, []string{"orders 0: 1"}, fetchedOffsets(send(offsetFetch(""))))
}

// startGuardedGroupSite allows only the log "orders" and one group. Group "g" has offsets
// of both logs.
func startGuardedGroupSite(t *testing.T, group string) *groupSite {
	acl := filepath.Join(t.TempDir(), "acl.json")
	rules := fmt.Appendf(nil, `{"rules": [{"principals": ["*"], "actions": ["read", "group"], "logs": ["orders"], "groups": [%q], "effect": "allow"}]}`, group)
	require.NoError(t, os.WriteFile(acl, rules, 0o600))
	s := startGroupSite(t, servertest.Options{Auth: auth.Config{ACLFile: acl}})
	require.NoError(t, s.Engine.CommitOffsets("g", []*pb.GroupOffset{{Log: "orders", Offset: 1}, {Log: "audit", Offset: 2}}))
	return s
}

func TestEveryRequestNeedsTheRightToItsGroup(t *testing.T) {
	s := startGuardedGroupSite(t, "other")
	send := s.inVersion(8)
	require.Equal(t, []error{kerr.GroupAuthorizationFailed}, s.commit("g", kadm.Offset{Topic: "orders"}))
	require.Equal(t, slices.Repeat([]int16{kerr.GroupAuthorizationFailed.Code}, 7), []int16{
		send(&kmsg.JoinGroupRequest{Group: "g"}).(*kmsg.JoinGroupResponse).ErrorCode,
		send(&kmsg.SyncGroupRequest{Group: "g"}).(*kmsg.SyncGroupResponse).ErrorCode,
		send(&kmsg.HeartbeatRequest{Group: "g"}).(*kmsg.HeartbeatResponse).ErrorCode,
		send(&kmsg.LeaveGroupRequest{Group: "g"}).(*kmsg.LeaveGroupResponse).ErrorCode,
		send(&kmsg.OffsetDeleteRequest{Group: "g"}).(*kmsg.OffsetDeleteResponse).ErrorCode,
		send(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).(*kmsg.DescribeGroupsResponse).Groups[0].ErrorCode,
		send(&kmsg.DeleteGroupsRequest{Groups: []string{"unknown"}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode,
	})
	require.Empty(t, send(new(kmsg.ListGroupsRequest)).(*kmsg.ListGroupsResponse).Groups)
	for version, want := range map[int16]string{1: "orders 0: -1", 7: "group:", 8: "group:"} {
		require.Equal(t, []string{want + " GROUP_AUTHORIZATION_FAILED"}, fetchedOffsets(s.inVersion(version)(offsetFetch("orders", 0))))
	}
	require.ErrorIs(t, s.member().PollFetches(s.ctx).Err(), kerr.GroupAuthorizationFailed)
}

func TestOffsetsNeedTheRightToReadTheirLog(t *testing.T) {
	s := startGuardedGroupSite(t, "g")
	send := s.inVersion(8)
	require.Equal(t, []error{nil, kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed},
		s.commit("g", kadm.Offset{Topic: "orders", At: 3}, kadm.Offset{Topic: "audit"}, kadm.Offset{Topic: "unknown"}))
	require.Equal(t, []string{"orders 0: 3"}, fetchedOffsets(send(offsetFetch(""))))
	require.Equal(t, []string{"audit 0: -1 TOPIC_AUTHORIZATION_FAILED"}, fetchedOffsets(send(offsetFetch("audit", 0))))
	results, err := s.admin.DeleteOffsets(s.ctx, "g", kadm.TopicsSet{"audit": {0: {}}})
	require.NoError(t, err)
	require.ErrorIs(t, results["audit"][0], kerr.TopicAuthorizationFailed)
	_, err = s.admin.DeleteGroup(s.ctx, "g")
	require.ErrorIs(t, err, kerr.GroupAuthorizationFailed)
	require.EqualValues(t, 2, s.Engine.Group("g").Offsets[0].Offset)
}
