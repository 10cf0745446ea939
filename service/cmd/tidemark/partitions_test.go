package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// spread makes the log "default" one with three partitions, and a record in each. The last has two.
func spread(t *testing.T) *servertest.Server {
	s := connect(t)
	tidemark("logs", "update", "default", "--partitions=3").ok(t)
	tidemark("append", "tea").ok(t)
	tidemark("append", "-p1", "--key=ann", "milk").ok(t)
	tidemark("append", "-p2", "sugar", "salt").ok(t)
	return s
}

func TestReadersCoverAllPartitions(t *testing.T) {
	dir := spread(t).Options.Engine.Dir
	for _, reader := range [][]string{{"read"}, {"read", "--from=earliest"}, {"read", "--since=1h"}, {"dump", dir}} {
		require.Equal(t, "tea\nmilk\nsugar\nsalt\n", tidemark(append(reader, "--values")...).ok(t))
		require.Regexp(t, `^0@0 .*\n1@0 .*\n2@0 .*\n2@1 .*salt\n$`, tidemark(reader...).ok(t))
		require.Regexp(t, `^0 .*milk\n$`, tidemark(append(reader, "-p1")...).ok(t))
	}
	require.Equal(t, "tea\nmilk\nsalt\n", tidemark("read", "--last=1", "--values").ok(t))
	require.Equal(t, "tea\nmilk\n", tidemark("read", "-n2", "--values").ok(t))
	require.ElementsMatch(t, []string{"tea", "milk", "sugar", "salt"}, strings.Fields(tidemark("tail", "-n4", "--values").ok(t)))
	require.Regexp(t, `\n0 +0 +1 +1\n1 +0 +1 +1\n2 +0 +2 +2\n$`, tidemark("offsets").ok(t))
	require.Contains(t, tidemark("offsets", "--json").ok(t), `{"partition":2,"start_offset":0,"high_watermark":2,`)
}

func TestNoCommandGuessesAPartition(t *testing.T) {
	dir := spread(t).Options.Engine.Dir
	for _, args := range [][]string{
		{"append", "--key=k", "v"}, {"append", "--records", `{"key":"ann"}`}, {"trim", "--before=1"}, {"read", "--from=1"}, {"tail", "--from=1", "-n1"},
		{"dump", dir, "--from=1"}, {"groups", "reset", "g", "--log=default", "--to=1"},
	} {
		before := tidemark("offsets").ok(t)
		tidemark(args...).fails(t, exitError, "--partition N")
		require.Equal(t, before, tidemark("offsets").ok(t))
		tidemark(append(args, "--partition=0")...).ok(t)
	}
}

func TestAppendPutsEachRecordBackIntoItsPartition(t *testing.T) {
	s := spread(t)
	want := tidemark("read", "--json").ok(t)
	require.Equal(t, want, tidemark("dump", s.Options.Engine.Dir, "--json").ok(t))
	tidemark("logs", "create", "copy", "--partitions=3").ok(t)
	require.Equal(t, "Appended 4 records to 3 partitions of copy.\n", piped(want, "append", "-lcopy", "--records", "-f-").ok(t))
	require.Equal(t, want, tidemark("read", "-lcopy", "--json").ok(t))

	tidemark("logs", "create", "narrow").ok(t)
	tidemark("logs", "create", "one").ok(t)
	piped(want, "append", "-lnarrow", "--records", "-f-").fails(t, exitError, "pass --partitions", "In the log: line 1.")
	piped(want, "append", "-lone", "--records", "-f-", "--partition=0").ok(t)
	require.Equal(t, "tea\nmilk\nsugar\nsalt\n", tidemark("read", "-lone", "--values").ok(t))
	piped(want, "append", "-lcopy", "--records", "-f-", "--expect=1").fails(t, exitError, "--expect is for one partition")
	tidemark(append([]string{"append", "-lcopy", "--records"}, strings.Fields(want)...)...).fails(t, exitError, "another partition")
}

func TestTailFollowsANewPartition(t *testing.T) {
	connect(t)
	defer func(usual time.Duration) { growthCheck = usual }(growthCheck)
	growthCheck = time.Millisecond
	tidemark("append", "old").ok(t)
	stdout, stop := background(t, nil, "tail")
	defer stop()
	until(t, stdout, "old")
	tidemark("logs", "update", "default", "--partitions=2").ok(t)
	tidemark("append", "-p1", "new").ok(t)
	require.Regexp(t, "^1@0 ", until(t, stdout, "new"))
}

func TestDumpFailsForAPartitionThatTheMemberLacks(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{})
	d.run("logs", "create", "placed", "--partitions=2", "--replication-factor=1").ok(t)
	d.run("append", "-lplaced", "-p0", "kept").ok(t)
	d.run("append", "-lplaced", "-p1", "kept").ok(t)
	tidemark("dump", c.Members[0].Options.Engine.Dir, "-lplaced").fails(t, exitError, "kept", "is not on this member")
}

func TestOnlyAStaleReadDoesWithoutAMajority(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 3, engine.Cluster{})
	follower := c.Others(c.Leader("default", 0))[0]
	follower.Isolate()
	d.run("append", "missed", "--server", c.Others(follower)[0].URL).ok(t)
	require.Empty(t, tidemark("read", "--stale", "-s", follower.URL).ok(t))
	r := tidemark("read", "--values", "--retry-for=0", "-s", follower.URL)
	if r.code != exitDone { // the member may still name the leader
		r.fails(t, exitUnavailable, "--stale")
	} else {
		require.Equal(t, "missed\n", r.stdout)
	}
}

func TestEachRecordOfAKafkaProducerCanBeCopied(t *testing.T) {
	noise := make([]byte, 9<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for name, c := range map[string]struct {
		settings []string
		record   kgo.Record
	}{
		"compressed":   {nil, kgo.Record{Key: []byte{}, Value: make([]byte, 1600<<10)}},
		"above-a-call": {[]string{"--max-record=16MiB"}, kgo.Record{Value: noise}},
		"time-zero":    {nil, kgo.Record{Timestamp: time.UnixMilli(0)}},
		"many-headers": {nil, kgo.Record{Headers: make([]kgo.RecordHeader, entry.MaxItems)}},
	} {
		t.Run(name, func(t *testing.T) {
			s := connect(t)
			for _, log := range []string{"old", "new"} {
				tidemark(slices.Concat([]string{"logs", "create", log}, c.settings)...).ok(t)
			}
			producer := kafkaClient(t, []string{s.KafkaAddr}, kgo.DefaultProduceTopic("old"), kgo.ProducerBatchMaxBytes(16<<20))
			for _, r := range []*kgo.Record{kgo.StringRecord("first"), &c.record, kgo.StringRecord("last")} {
				require.NoError(t, producer.ProduceSync(t.Context(), r).FirstErr())
			}
			saved := tidemark("dump", s.Options.Engine.Dir, "-lold", "--json").ok(t)
			piped(saved, "append", "-lnew", "--records", "-f-", "--expect=0").ok(t)
			require.True(t, saved == tidemark("read", "-lnew", "--json").ok(t))
		})
	}
}

// A producer may compress better than the command does.
func TestTheAdviceOnACopyThatIsTooLargeWorks(t *testing.T) {
	connect(t)
	noise := make([]byte, 2<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	saved := string(plain.Marshal(&client.Record{TimestampMs: 1, Value: noise}))
	piped(saved, "append", "--records", "-f-").fails(t, exitError, "tidemark logs update default --max-record 16MiB")
	tidemark("logs", "update", "default", "--max-record", "16MiB").ok(t)
	piped(saved, "append", "--records", "-f-").ok(t)
}

func TestACopyIntoAMissingLogAdvisesToCreateIt(t *testing.T) {
	connect(t)
	saved := `{"partition":1,"offset":0,"timestamp_ms":1,"value":"tea"}`
	require.Contains(t, piped(saved, "append", "-lnew", "--records", "-f-").stderr, `"tidemark logs create"`)
	tidemark("logs", "create", "new", "--partitions=2").ok(t)
	piped(saved, "append", "-lnew", "--records", "-f-").ok(t)
}

// A Kafka client with gzip fits this record into a batch of the default size. The usual levels of Go do not.
func TestACopyIsCompressedAsTightlyAsItNeeds(t *testing.T) {
	connect(t)
	genes := make([]byte, 3_500_000)
	rand.NewChaCha8([32]byte{}).Read(genes)
	for i, b := range genes {
		genes[i] = "ACGT"[b%4]
	}
	saved := string(plain.Marshal(&client.Record{TimestampMs: 1, Value: genes}))
	piped(saved, "append", "--records", "-f-").ok(t)
}
