package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestGroupsLookAsTheGoldenFileSays(t *testing.T) {
	s := connect(t)
	tidemark("logs", "create", "orders", "--partitions=2").ok(t)
	tidemark("append", "-l", "orders", "--records", `{"value":"a","timestamp_ms":1000}`, `{"value":"b","timestamp_ms":2000}`, `{"value":"c"}`).ok(t)
	tidemark("append", "-l", "orders", "-p", "1", "d").ok(t)
	tidemark("trim", "-l", "orders", "-p0", "--before=1").ok(t)
	session := transcript(`groups
		groups reset billing --log orders --to earliest --dry-run
		groups describe billing
		groups reset billing --log orders --to earliest
		groups describe billing
		groups reset billing --log orders --to latest --json
		groups reset billing --log orders -p 0 --to 2000-01-01T00:00:00Z
		groups reset billing --log orders -p 0 --to 1
		groups reset billing --log orders -p 1 --to 2
		groups reset billing --log orders -p 0 --to 0 --dry-run
		groups reset billing --log order --to 0
		groups reset billing --log= -p 0 --to 0
		groups reset billing --log orders --to soon
		groups reset billing --log default --to 1h
		groups --prefix b --json`)

	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "orders", Partitions: []int32{0, 1}}}}
	require.NoError(t, s.Engine.CommitOffsets("shop", []*pb.GroupOffset{{Log: "orders", Offset: 2, Metadata: "\x1b]0;title\a"}}))
	require.NoError(t, s.Engine.SetMembership("shop", &pb.Membership{
		Generation: 4, ProtocolType: "consumer", Protocol: "range", Leader: "kcat-1",
		Members: []*pb.MemberState{
			{Member: &pb.GroupMember{Id: "kcat-1", ClientId: "kcat", Host: "10.0.0.7"}, SessionTimeoutMs: 600_000, Assignment: assignment.AppendTo(nil)},
			{Member: &pb.GroupMember{Id: "a\nb", ClientId: "\u009b2J\u202e", Host: "10.0.0.8", InstanceId: "a\tb"}, SessionTimeoutMs: 600_000},
		},
	}))
	s.Restart()
	session += transcript(`groups
		groups describe shop
		groups describe shop --json
		groups reset shop --log orders --to latest --dry-run
		groups delete shop
		groups delete billing
		groups delete billing --json`)
	require.Equal(t, harmless(session), session)
	golden(t, "groups.txt", withoutTimesOfUse(session))
}

// A user east of Greenwich has typed the time of the clock, and added Z.
func TestAResetToAFutureTimeSkipsNothing(t *testing.T) {
	s := connect(t)
	tidemark("append", "unread").ok(t)
	at := time.Now().Add(time.Hour)
	tidemark("groups", "reset", "g", "-ldefault", "--to", at.UTC().Format(time.RFC3339)).fails(t, exitError, "in the future", `"latest"`)
	require.Empty(t, s.Engine.Groups())
}
