package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

var timesOfUse = regexp.MustCompile(`("used_ms":)"?\d+"?|(  )\d{4}-\d\d-\d\dT[\d:.]+Z`)

func withoutTimesOfUse(session string) string {
	return timesOfUse.ReplaceAllString(session, "${1}${2}TIME")
}

func TestGroupsAndProducerNamesAreDeletedInBulk(t *testing.T) {
	s := connect(t)
	for _, name := range []string{"billing", "job-1", "job-2", "job-3"} {
		tidemark("append", "--producer", name, "x").ok(t)
		tidemark("groups", "reset", name, "--log=default", "--to=0").ok(t)
	}
	tidemark("append", "--producer", "two\nlines", "x").ok(t)
	member := &pb.MemberState{Member: &pb.GroupMember{Id: "two\nlines", Host: "::1"}, SessionTimeoutMs: 600_000}
	require.NoError(t, s.Engine.SetMembership("job-3", &pb.Membership{Leader: "two\nlines", Members: []*pb.MemberState{member}}))
	s.Restart()
	golden(t, "leftovers.txt", withoutTimesOfUse(transcript(`groups delete
		groups delete --prefix= --idle 0
		groups delete job-3
		groups delete job-1 --dry-run --json
		groups delete --prefix job- --dry-run
		groups delete --prefix job- --idle 1h
		groups delete --prefix job-
		groups
		groups delete --force --idle 1h
		groups delete --force --prefix job-
		producers delete
		producers delete --prefix job- --dry-run
		producers delete --idle 1h
		producers delete job-1 --json
		producers delete job-1
		producers delete --prefix job-
		producers
		producers delete --principal user:ann
		producers delete --principal anonymous`)))
}

func TestDroppingADamagedRecordMakesACompactedLogHealthy(t *testing.T) {
	s := connect(t)
	tidemark("logs", "update", "default", "--compact").ok(t)
	for _, key := range []string{"a", "b", "c"} {
		tidemark("append", "--key", key, "value-"+key).ok(t)
	}
	tidemark("logs", "compact", "default").ok(t)
	s.Stop()
	flip(t, filepath.Join(s.Options.Engine.Dir, "logs/1/0/runs/*/*.seg"), "value-b")
	s.Restart()
	tidemark("logs", "compact", "default").fails(t, exitDamaged, "--drop-damaged")
	require.Contains(t, tidemark("logs", "compact", "default", "--drop-damaged").ok(t), "Log default: gave up offset 1.")
	require.Equal(t, "value-a\nvalue-c\n", tidemark("read", "--values").ok(t))
	tidemark("status").ok(t)
}
