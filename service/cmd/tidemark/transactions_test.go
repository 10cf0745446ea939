package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

// begin appends a batch for each value to the log "default", in a transaction that stays open.
func begin(t *testing.T, s *servertest.Server, id string, values ...string) *kgo.Client {
	producer := kafkaClient(t, []string{s.KafkaAddr}, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic("default"))
	require.NoError(t, producer.BeginTransaction())
	for _, value := range values {
		require.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	return producer
}

// fillWithTransactions gives the log "default" these offsets, and returns the producer of the open transaction:
//
//	0 committed, 1 its marker, 2 and 3 aborted, 4 their marker, 5 open, 6 plain
func fillWithTransactions(t *testing.T, s *servertest.Server) *kgo.Client {
	require.NoError(t, begin(t, s, "good", "committed").EndTransaction(t.Context(), kgo.TryCommit))
	require.NoError(t, begin(t, s, "bad", "aborted", "aborted too").EndTransaction(t.Context(), kgo.TryAbort))
	open := begin(t, s, "slow", "open")
	tidemark("append", "plain", "-s", s.URL).ok(t)
	return open
}

var unsteadyInTransactions = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|(Ongoing +)[\dm]+s|((?:age|used|time)_ms":|producer |"id":|"producer_id":")\d+`)

func TestTransactionsLookAsTheGoldenFileSays(t *testing.T) {
	s := connect(t)
	session := transcript(`transactions
		transactions list --all`)
	open := fillWithTransactions(t, s)
	later, err := engine.TransactionsOf(s.Engine).Init(t.Context(), engine.TransactionStart{
		Producer: engine.TransactionProducer{Name: "later"}, Timeout: 15 * time.Minute,
	})
	require.NoError(t, err)
	require.NoError(t, engine.TransactionsOf(s.Engine).AddGroup(t.Context(), later, "billing"))
	session += transcript(`transactions
		transactions list --prefix s --json
		transactions list --all --prefix g
		transactions list --prefix g
		read --values
		read --values --from 6
		read --values --uncommitted
		tail --values --uncommitted --last 2 --limit 2
		offsets
		offsets --json
		offsets --uncommitted
		groups reset billing --log default --to 7
		groups reset billing --log default --to 8
		groups reset billing --log default --to latest
		groups
		transactions abort good
		transactions abort absent
		transactions abort slow
		transactions abort later --json
		transactions
		read --values
		read --values --from 3
		read --values --last 1
		offsets
		dump ` + s.Options.Engine.Dir + ` --values
		dump ` + s.Options.Engine.Dir + ` --values --uncommitted
		dump ` + s.Options.Engine.Dir + ` --entries
		dump ` + s.Options.Engine.Dir + ` --entries --from 6 --json`)
	session = regexp.MustCompile(`dump \S+`).ReplaceAllString(session, "dump DIR")
	session = unsteadyInTransactions.ReplaceAllString(session, "$1$2*")
	golden(t, "transactions.txt", regexp.MustCompile(`\* +`).ReplaceAllString(session, "*  "))
	require.Error(t, open.EndTransaction(t.Context(), kgo.TryCommit))
}

func TestTheListHasTheProducerThatVerifyNames(t *testing.T) {
	s := connect(t)
	id, _, err := begin(t, s, "slow", "open").ProducerID(t.Context())
	require.NoError(t, err)
	require.Contains(t, transcript("verify "+s.Options.Engine.Dir), fmt.Sprintf("producer %d has a transaction", id))
	require.Contains(t, transcript("transactions --json"), fmt.Sprintf(`"producer_id":"%d"`, id))
}

func TestTailGoesOnWhenTheTransactionCommits(t *testing.T) {
	open := fillWithTransactions(t, connect(t))
	lines, _ := background(t, nil, "tail", "--values")
	require.Equal(t, "committed\n", until(t, lines, "committed"))
	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	require.Equal(t, "open\nplain\n", until(t, lines, "plain"))
	require.Equal(t, result{stdout: "committed\nopen\nplain\n"}, tidemark("read", "--values"))
}

func TestTheClientEndsAtEachOffsetOfALogWithTransactions(t *testing.T) {
	s := connect(t)
	require.NoError(t, fillWithTransactions(t, s).EndTransaction(t.Context(), kgo.TryAbort))
	c, err := client.New(s.URL, nil)
	require.NoError(t, err)
	defer c.Close()
	for log, offsets := range map[*client.Log][]uint64{c.Log("default"): {0, 6}, c.Log("default").Uncommitted().Partition(0): {0, 2, 3, 5, 6}} {
		for from := range uint64(9) {
			for stop := from; stop <= 8; stop++ {
				var got, want []uint64
				for _, offset := range offsets {
					if from <= offset && offset < stop {
						want = append(want, offset)
					}
				}
				for r, err := range log.Tail(t.Context(), client.From(from), &client.TailOptions{StopAt: &stop}) {
					require.NoError(t, err)
					got = append(got, r.Offset)
				}
				require.Equal(t, want, got, "from %d to %d", from, stop)
			}
		}
		page, err := log.Read(t.Context(), 0, nil)
		require.NoError(t, err)
		require.Len(t, page.Records, len(offsets))
		require.EqualValues(t, 8, page.NextOffset)
	}
}

func TestTransactionsAreListedAndAbortedThroughAnyMember(t *testing.T) {
	t.Parallel()
	c, _ := startCluster(t, 3, engine.Cluster{})
	begin(t, c.Members[0], "slow", "open")
	other := c.Others(c.Coordinator())[0].URL
	require.Contains(t, tidemark("transactions", "-s", other).ok(t), "default/0")
	tidemark("transactions", "abort", "slow", "-s", other).ok(t)
	tidemark("transactions", "abort", "slow", "-s", other).fails(t, exitConflict)
}

func TestForcedPromotionNamesTheUnfinishedTransactions(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 1, engine.Cluster{Manual: true})
	fillWithTransactions(t, c.Members[0])
	require.Contains(t, d.run("promote", "a", "--force", "--dry-run").ok(t), "LOG      PARTITION  TRANSACTION\ndefault  0          slow\n\n")
}

func TestTheStepsAfterAForcedPromotionPublishOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{Manual: true})
	a, b := c.Members[0], c.Members[1]
	d.run("members", "demote", "b").ok(t)
	d.run("promote", "b").ok(t)
	c.Settle()
	a.Stop()
	fillWithTransactions(t, b)
	b.Stop()
	a.Restart()
	steps := d.run("promote", "a", "--force").ok(t)
	b.Restart()
	d.run("members", "promote", "b").ok(t)

	fileOf := func(pattern string) string {
		require.Contains(t, steps, pattern)
		paths, err := filepath.Glob(filepath.Join(b.Options.Engine.Dir, pattern))
		require.NoError(t, err)
		require.Len(t, paths, 1)
		return paths[0]
	}
	d.run("append", "--records", "-f", fileOf("*.committed.diverged")).ok(t)
	require.Equal(t, "committed\nplain\n", tidemark("read", "--values", "-s", a.URL).ok(t))

	require.Contains(t, tidemark("dump", fileOf("*.undecided")).ok(t), `"value":"open"`)
	d.run("append", "--records", "-f", fileOf("*.undecided")).ok(t)
	require.Equal(t, "committed\nplain\nopen\n", tidemark("read", "--values", "-s", a.URL).ok(t))
}

func TestRestoreCountsTheTransactionsThatItAborts(t *testing.T) {
	fillWithTransactions(t, connect(t))
	t.Chdir(t.TempDir())
	tidemark("backup", "b").ok(t)
	require.Contains(t, tidemark("restore", "b", "--data", "new").ok(t), "It has aborted 1 transaction that")
	_, url, _ := serve(t, "--data", "new")
	require.Equal(t, "committed\nplain\n", tidemark("read", "--values", "-s", url).ok(t))
}

func TestLastCountsRecordsAndNoMarkers(t *testing.T) {
	s := connect(t)
	for _, value := range []string{"one", "two", "three"} {
		require.NoError(t, begin(t, s, "good", value).EndTransaction(t.Context(), kgo.TryCommit))
		require.NoError(t, begin(t, s, "bad", "a", "b", "c").EndTransaction(t.Context(), kgo.TryAbort))
	}
	for n, want := range []string{"", "three\n", "two\nthree\n", "one\ntwo\nthree\n", "one\ntwo\nthree\n"} {
		require.Equal(t, want, tidemark("read", "--values", "--last", fmt.Sprint(n)).ok(t))
	}
	require.Equal(t, "two\n", tidemark("tail", "--values", "--last=2", "--limit=1").ok(t))
	require.Equal(t, "c\n", tidemark("read", "--values", "--last=1", "--uncommitted").ok(t))

	tidemark("trim", "--before=7").ok(t)
	require.Equal(t, "three\n", tidemark("read", "--values", "--last=2").ok(t))
	require.Equal(t, "three\n", tidemark("read", "--values", "--last=18446744073709551615").ok(t))
}

func TestLastBeginsAtTheOldestRecordIfATrimPassesItsStart(t *testing.T) {
	server, err := client.New(connect(t).Addr, nil)
	require.NoError(t, err)
	defer server.Close()
	log := server.Log("default")
	tidemark("append", "one", "two", "three", "four").ok(t)
	last := selection{Last: new(uint64(3))}
	start, err := last.start(t.Context(), log, client.Earliest())
	require.NoError(t, err)
	tidemark("trim", "--before=2").ok(t)

	first := func(s selection) (*client.Record, error) {
		for r, err := range s.records(t.Context(), log, start, nil) {
			return r, err
		}
		return nil, nil
	}
	r, err := first(last)
	require.NoError(t, err)
	require.Equal(t, "three", string(r.Value))
	_, err = first(selection{From: &place{start: start}})
	require.Equal(t, reason.Trimmed, reason.Of(err), "--from skips nothing")
}

// newTable creates the compacted log "table", and returns a transactional producer for it.
func newTable(t *testing.T, s *servertest.Server) *kgo.Client {
	tidemark("logs", "create", "table", "--compact").ok(t)
	return kafkaClient(t, []string{s.KafkaAddr}, kgo.TransactionalID("app"), kgo.DefaultProduceTopic("table"))
}

// send begins a transaction with one record, whose key is its value.
func send(t *testing.T, producer *kgo.Client, value string) {
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord(value, value)).FirstErr())
}

func transact(t *testing.T, producer *kgo.Client, value string, end kgo.TransactionEndTry) {
	send(t, producer, value)
	require.NoError(t, producer.EndTransaction(t.Context(), end))
}

func TestDumpOfARestoreHasACommitWhoseMarkerCompactionHasDropped(t *testing.T) {
	producer := newTable(t, connect(t))
	t.Chdir(t.TempDir())
	send(t, producer, "unmarked")
	tidemark("backup", "b").ok(t)
	require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	transact(t, producer, "next", kgo.TryCommit)
	tidemark("logs", "compact", "table").ok(t)
	tidemark("backup", "b").ok(t)
	tidemark("restore", "b", "--data", "new").ok(t)
	require.Equal(t, result{stdout: "unmarked\nnext\n"}, tidemark("dump", "new", "--log", "table", "--values"))
}

// nextMillisecond returns a time for --at that is after all earlier calls, and before all later ones.
func nextMillisecond() string {
	at := time.Now().Add(2 * time.Millisecond)
	time.Sleep(4 * time.Millisecond)
	return at.UTC().Format(time.RFC3339Nano)
}

func TestRestoreToATimeAdmitsTheCommitsThatItAborts(t *testing.T) {
	producer := newTable(t, connect(t))
	t.Chdir(t.TempDir())
	tidemark("backup", "b").ok(t)
	transact(t, producer, "before", kgo.TryCommit)
	at := nextMillisecond()
	tidemark("backup", "b").ok(t)

	r := tidemark("restore", "b", "--data", "new", "--at", at)
	require.Equal(t, exitDoubtful, r.code)
	require.Contains(t, r.stdout, "Except in the partitions below, it has the records that were acknowledged before")
	require.Contains(t, r.stdout, "Log table ends before offset 2: from offset 0 on, transactions that were committed before that time are aborted")

	// The manual says that a later time has them.
	tidemark("restore", "b", "--data", "later", "--at", nextMillisecond()).ok(t)
	require.Equal(t, "before\n", tidemark("dump", "later", "--log", "table", "--values").ok(t))
}
