package apache

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// The tests with kills do not run in parallel. On an overloaded machine, their transactions would time out.

func TestStreamsProcessesEachRecordOnceAcrossKills(t *testing.T) {
	Need(t)
	c, state := startCluster(t, "a", "b", "c"), t.TempDir()
	copyAcrossKills(t, c, func() *exec.Cmd { return Java(t, "Counter", c.brokers(), state) })
}

func TestTheCopierCopiesEachRecordOnceAcrossKills(t *testing.T) {
	Need(t)
	c := startCluster(t, "a", "b", "c")
	copyAcrossKills(t, c, func() *exec.Cmd {
		cmd := Java(t, "org.apache.kafka.tools.TransactionalMessageCopier", "--broker-list", c.brokers(),
			"--input-topic=in", "--input-partition=0", "--output-topic=out", "--consumer-group=copier", "--transactional-id=copier",
			"--group-mode", "--use-group-metadata", "--enable-random-aborts", "--transaction-size=100")
		cmd.Stdout = io.Discard // it has a line for each transaction
		return cmd
	})
}

// copyAcrossKills checks an application that copies the topic "in" to "out". The values of each key count up from 1.
//
// Each kill has a round with its own part of the input. So a fast application cannot finish before the last kill.
// Each round starts the application anew, because the copier stops at the end of the input that it has seen at its start.
func copyAcrossKills(t *testing.T, c cluster, application func() *exec.Cmd) {
	const records, keys, partitions, recordsBeforeKill = 100_000, 1000, 3, 3000
	s := connect(t, c.brokers())
	// The times in "out" show whether a record was appended after a kill.
	_, err := s.CreateTopics(t.Context(), partitions, -1, map[string]*string{"message.timestamp.type": new("LogAppendTime")}, "in", "out")
	require.NoError(t, err)
	out := readOutput(t, c)

	victims := []string{"the leader", "the application", "the coordinator"}
	for round, victim := range victims {
		first, end := records*round/len(victims), records*(round+1)/len(victims)
		var input []*kgo.Record
		for i := first; i < end; i++ {
			input = append(input, &kgo.Record{Topic: "in", Partition: int32(i % keys % partitions), Key: fmt.Append(nil, i%keys), Value: fmt.Append(nil, i/keys+1)})
		}
		require.NoError(t, s.client.ProduceSync(t.Context(), input...).FirstErr())
		app := daemon.StartFor(t, "the application", application())
		out.readUntil("the start of the work", func() bool { return out.n >= first+recordsBeforeKill })

		var member *server
		switch coordinator := coordinatorOf(t, c); victim {
		case "the leader":
			out.readUntil("a record from a leader that is not the coordinator", func() bool {
				member = leaderOf(t, c, "out", out.partition)
				return member != coordinator
			})
		case "the coordinator":
			member = coordinator
		}
		time.Sleep(rand.N(100 * time.Millisecond)) // otherwise each kill would follow right after a commit
		if member == nil {
			app.Kill()
			app = daemon.StartFor(t, "the application after its kill", application())
		} else {
			member.Kill()
		}
		killed, before, partition := time.Now(), out.n, out.partition
		resumed := func() bool { return out.times[partition].After(killed) }
		out.readUntil("a record after the kill of "+victim, func() bool { return resumed() || out.n == end })
		require.True(t, resumed(), "the work had ended before the kill of %s", victim)
		t.Logf("killed %s after %d of %d records; the output went on after %v", victim, before, end, time.Since(killed).Round(time.Millisecond))
		if member != nil {
			member.start(t)
		}

		out.readUntil("the end of the work", func() bool { return out.n == end })
		c.settle(t)
		app.Kill()
	}

	// A duplicate may follow the last record. A transaction that hangs would keep the reader from the end.
	ends, err := s.ListEndOffsets(t.Context(), "out")
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	offsets := int64(0)
	ends.Each(func(end kadm.ListedOffset) {
		out.readUntil(fmt.Sprint("the end of partition ", end.Partition), func() bool { return out.next[end.Partition] >= end.Offset })
		offsets += end.Offset
	})
	require.Equal(t, records, out.n)
	t.Logf("the output has %d committed records, %d aborted ones and %d markers", out.n, int(offsets)-out.n-out.markers, out.markers)
}

// output reads the topic "out" with read_committed.
type output struct {
	t      *testing.T
	client *kgo.Client

	n, markers int                 // n counts the records that are not markers
	partition  int32               // of the last record
	counts     map[string]int      // by key
	times      map[int32]time.Time // of the last record, by partition
	next       map[int32]int64     // the offset, by partition
}

func readOutput(t *testing.T, c cluster) *output {
	s := connect(t, c.brokers(), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	return &output{t: t, client: s.client, counts: map[string]int{}, times: map[int32]time.Time{}, next: map[int32]int64{}}
}

// readUntil fails the test if a record is lost, repeated or out of order, or if the output stalls.
func (o *output) readUntil(goal string, reached func() bool) {
	o.t.Helper()
	const patience = 3 * time.Minute
	ctx, cancel := context.WithCancel(o.t.Context())
	defer cancel()
	stalled := time.AfterFunc(patience, cancel)
	defer stalled.Stop()
	for !reached() {
		require.NoError(o.t, ctx.Err(), "waiting for %s: the output has had %d records for %v", goal, o.n, patience)
		for r := range o.client.PollFetches(ctx).RecordsAll() {
			o.next[r.Partition] = r.Offset + 1
			if r.Attrs.IsControl() {
				o.markers++
				continue
			}
			stalled.Reset(patience)
			o.n++
			o.counts[string(r.Key)]++
			require.Equal(o.t, fmt.Sprint(o.counts[string(r.Key)]), string(r.Value), "key %s at offset %d of partition %d", r.Key, r.Offset, r.Partition)
			o.partition = r.Partition
			o.times[r.Partition] = r.Timestamp
		}
	}
}

func TestKafkasToolShowsAndAbortsTransactions(t *testing.T) {
	Need(t)
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	c[0].run(t, "logs", "create", "out")
	tool := func(args string) string {
		t.Helper()
		text, err := Java(t, "org.apache.kafka.tools.TransactionsCommand", strings.Fields("--bootstrap-server "+c.brokers()+" "+args)...).CombinedOutput()
		require.NoError(t, err, "%s: %s", args, text)
		return string(text)
	}
	begin := func(id string) *kgo.Client {
		client := connect(t, c.brokers(), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute)).client
		require.NoError(t, client.BeginTransaction())
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "out", Key: []byte(id), Value: []byte("1")}).FirstErr())
		return client
	}
	first, second := begin("first"), begin("second")
	require.NoError(t, begin("third").EndTransaction(t.Context(), kgo.TryCommit))
	producer, epoch, err := first.ProducerID(t.Context())
	require.NoError(t, err)

	require.Regexp(t, fmt.Sprintf(`first\s+\d+\s+%d\s+Ongoing`, producer), tool("list"))
	require.Regexp(t, fmt.Sprintf(`first\s+%d\s+%d\s+Ongoing\s+600000\s+\d+\s+\d+\s+out-0`, producer, epoch), tool("describe --transactional-id first"))
	// The last columns are the sequence, the time, and the first offset of the open transaction.
	require.Regexp(t, fmt.Sprintf(`(?m)^%d\s+%d\s+\S+\s+0\s+\d+\s+0\s*$`, producer, epoch), tool("describe-producers --topic out --partition 0"))
	// The tool suspects both open transactions, and then finds that the coordinator knows them.
	require.Regexp(t, `Duration\(min\)\s*$`, tool("find-hanging --topic out --max-transaction-timeout 0"))

	tool("abort --topic out --partition 0 --start-offset 0")
	tool("forceTerminateTransaction --transactionalId second")
	require.Error(t, first.EndTransaction(t.Context(), kgo.TryCommit))
	require.Error(t, second.EndTransaction(t.Context(), kgo.TryCommit))
	require.NotContains(t, tool("list"), "Ongoing")
	out := readOutput(t, c)
	out.readUntil("the three markers", func() bool { return out.markers == 3 })
	require.Equal(t, map[string]int{"third": 1}, out.counts)
}
