package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// joining returns a valid first heartbeat for the group "g".
func joining(id string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: id, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: append([]string{}, topics...), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

func (w *wire) beat(req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	return w.ask(req).(*kmsg.ConsumerGroupHeartbeatResponse)
}

func (w *wire) describeModern() kmsg.ConsumerGroupDescribeResponseGroup {
	return w.ask(&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{"g"}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
}

func TestConsumersChangeTheirProtocolOneByOne(t *testing.T) {
	s := startGroupSite(t, servertest.Options{Server: server.Config{ConsumerSession: 4 * time.Second}})
	first := s.member()
	s.round(0, first)
	modern := s.member(kgo.ServerSideBalancer())
	s.share(first, modern)
	s.round(1, first, modern)
	require.EqualValues(t, 2, first.revoked.Load(), "the partitions that stay have no pause")
	described, err := s.admin.DescribeConsumerGroups(s.ctx, "g")
	require.NoError(t, err)
	require.Len(t, described["g"].Members, 2)

	first.Close()
	s.share(modern)
	s.round(2, modern)
	last := s.member()
	s.share(modern, last)
	modern.Close()
	s.share(last)
	s.round(3, last)
	require.Len(t, s.describe().Members, 1, "the group is classic again")
}

func TestAnInvalidHeartbeatChangesNothing(t *testing.T) {
	type request = kmsg.ConsumerGroupHeartbeatRequest
	r := simulate(t, func(*servertest.Options) {})
	w := r.dial()
	for _, c := range []struct {
		want  *kerr.Error
		says  string
		spoil func(*request)
	}{
		{kerr.InvalidGroupID, "name of a group", func(r *request) { r.Group = "" }},
		{kerr.InvalidRequest, "member id", func(r *request) { r.MemberID = "" }},
		{kerr.InvalidRequest, "member id", func(r *request) { r.MemberID = "\xff" }},
		{kerr.InvalidRequest, "instance id", func(r *request) { r.InstanceID = new(strings.Repeat("i", 256)) }},
		{kerr.InvalidRequest, "rack", func(r *request) { r.RackID = new("\xff") }},
		{kerr.InvalidRequest, "epoch", func(r *request) { r.MemberEpoch = -3 }},
		{kerr.InvalidRequest, "rebalance timeout", func(r *request) { r.RebalanceTimeoutMillis = -1 }},
		{kerr.InvalidRequest, "empty list", func(r *request) { r.Topics = nil }},
		{kerr.InvalidRequest, "subscription", func(r *request) { r.SubscribedTopicNames = nil }},
		{kerr.UnsupportedAssignor, "uniform or range", func(r *request) { r.ServerAssignor = new("sticky") }},
		{kerr.InvalidRegularExpression, "missing closing )", func(r *request) { r.SubscribedTopicRegex = new("(") }},
		{kerr.UnknownMemberID, "", func(r *request) { r.MemberEpoch = 1 }},
	} {
		req := joining("m", "default")
		c.spoil(req)
		resp := w.beat(req)
		requireCode(t, c.want, resp.ErrorCode, c.says)
		require.Contains(t, *resp.ErrorMessage, c.says)
	}
	requireCode(t, kerr.GroupIDNotFound, w.describeModern().ErrorCode)

	odd := w.beat(joining("m", "default", "default", "\xff", ""))
	requireCode(t, nil, odd.ErrorCode)
	require.Len(t, odd.Assignment.Topics, 1)
}

func TestAModernMemberNeedsTheRightsToItsGroupAndItsLogs(t *testing.T) {
	dir := t.TempDir()
	tokens, lines := map[string]string{}, ""
	for _, name := range []string{"ann", "bob", "eve"} {
		token, line := servertest.Token(t, name)
		tokens[name] = token
		lines += line + "\n"
	}
	config := auth.Config{TokensFile: filepath.Join(dir, "tokens"), ACLFile: filepath.Join(dir, "acl.json")}
	require.NoError(t, os.WriteFile(config.TokensFile, []byte(lines), 0o600))
	require.NoError(t, os.WriteFile(config.ACLFile, []byte(`{"rules": [
		{"principals": ["user:ann", "user:bob"], "actions": ["group"], "groups": ["g"], "effect": "allow"},
		{"principals": ["user:ann"], "actions": ["read"], "logs": ["anns"], "effect": "allow"},
		{"principals": ["user:ann"], "actions": ["append"], "logs": ["default"], "effect": "allow"}]}`), 0o600))
	r := simulate(t, func(o *servertest.Options) { o.Auth = config })
	anns, err := r.Engine.CreateLog("anns", &pb.LogConfig{})
	require.NoError(t, err)
	as := func(name string) *wire {
		w := r.dial()
		require.NoError(t, w.logIn(name, tokens[name]))
		return w
	}

	requireCode(t, kerr.GroupAuthorizationFailed, as("eve").beat(joining("e")).ErrorCode)
	requireCode(t, kerr.TopicAuthorizationFailed, as("ann").beat(joining("a", "anns", "default")).ErrorCode)
	requireCode(t, kerr.TopicAuthorizationFailed, as("ann").beat(joining("a", "missing")).ErrorCode)
	all := joining("a", "anns")
	all.SubscribedTopicRegex = new(".*")
	assigned := as("ann").beat(all).Assignment.Topics
	require.Len(t, assigned, 1)
	require.Equal(t, anns.UUID, assigned[0].TopicID)

	require.Equal(t, "anns", as("ann").describeModern().Members[0].Assignment.TopicPartitions[0].Topic)
	require.NotContains(t, fmt.Sprint(as("bob").describeModern()), "anns")
	requireCode(t, kerr.GroupAuthorizationFailed, as("eve").describeModern().ErrorCode)
}
