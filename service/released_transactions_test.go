package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal/archive"
)

// transactionSamples have the formats 5 and 6. Each has a data directory for each server, the answers, and this content:
//
//   - orders has two partitions, and tides was compacted. Of the 17 partitions of wide, only 3 and 5 have files.
//   - The id "done" has two commits and an abort, with KIP-890. The id "classic" has an abort and a commit without it.
//   - The id "open" has an open transaction in all three logs, with an offset of the group "billing".
//   - The group "readers" has the KIP-848 members "ann" and "bob". The second is static.
//   - backup: two runs. The second commit of "done" was open during the first run.
//
// The writer's clock was set to the year 2077. So no transaction or id expires before then.
var transactionSamples = []struct {
	name, checksum string
	cluster        *engine.Cluster
	servers        []string
}{
	{"227d60c6-closed", "39ca0d6d7a5f6bdcac3e9a9215fb86c369cb33ae7e98745f39bc8c55aae1fc16", nil, []string{"a"}},
	{"227d60c6-killed", "455ec9be51ae2d30044ed96538a78f90b96c75808b9fe07b8ce74cb009af111a", nil, []string{"a"}},
	// Member c has stopped, and the other two got SIGKILL. The sample lacks their files "ballast", which have only noise.
	{"227d60c6-members", "3560aa6cf95f68860d1fe791b499c4e8da37780e788b4a59c857e5463ac33bc1", &engine.Cluster{}, []string{"a", "b", "c"}},
}

func TestReleasedTransactionsAndGroupsGoOn(t *testing.T) {
	t.Parallel()
	for _, s := range transactionSamples {
		t.Run(s.name, func(t *testing.T) {
			r := &rig{T: t, dir: sample.Unpack(t, s.name, s.checksum), cluster: s.cluster}
			r.requireSound(s.servers...)
			r.restart(s.servers...)
			r.givesStoredAnswers()

			r.continueReaders()
			r.commitOpenTransaction()
			r.transact("done")
			r.restart(s.servers...)
			r.hasCommitted(map[string]string{
				"orders/0": "k=first k=open k=plain k=new ", "orders/1": "k=first k=classic ", "tides/0": "j=first k=second o=open ",
				"wide/3": "k=second ", "wide/5": "k=open ", "wide/16": "k=new ",
			})
			r.hasOffset("billing", "orders/0: 2 open")
			r.restart()
			r.requireSound(s.servers...)
		})
	}
}

// A restore aborts the open transaction.
func TestReleasedBackupsWithTransactionsAreRestored(t *testing.T) {
	t.Parallel()
	for _, s := range transactionSamples {
		t.Run(s.name, func(t *testing.T) {
			r := &rig{T: t, dir: sample.Unpack(t, s.name, s.checksum)}
			backup := archive.Dir(filepath.Join(r.dir, "backup"))
			_, err := engine.Restore(t.Context(), backup, engine.RestoreOptions{Dir: filepath.Join(r.dir, "restored")})
			require.NoError(t, err)
			r.requireSound("restored")
			r.restart("restored")
			r.transact("open")
			_, err = r.nodes[0].CompactLog(t.Context(), "tides") // the first run has a record that the server has since dropped
			require.NoError(t, err)
			r.restart("restored")
			r.hasCommitted(map[string]string{
				"orders/0": "k=first k=plain k=new ", "orders/1": "k=first k=classic ", "tides/0": "j=first k=second ",
				"wide/3": "k=second ", "wide/16": "k=new ",
			})
			r.hasOffset("billing", "orders/0: 1 done")
			r.hasOffset("readers", "orders/0: 1 ann")
		})
	}
}

func (r *rig) requireSound(names ...string) {
	for _, name := range names {
		reports, err := engine.Verify(r.Context(), filepath.Join(r.dir, name), nil, func(_, _ int64) {})
		require.NoError(r, err)
		require.NotEmpty(r, reports)
		for _, report := range reports {
			require.Equal(r, engine.Sound, report.Verdict, "%+v", report)
		}
	}
}

func (r *rig) givesStoredAnswers() {
	var want answers
	data, err := os.ReadFile(filepath.Join(r.dir, "answers.json"))
	require.NoError(r, err)
	require.NoError(r, json.Unmarshal(data, &want))
	for _, n := range r.nodes {
		r.settle(func(t require.TestingT) {
			require.Equal(t, want.Logs, askLogs(r.Context(), t, n))
			require.Equal(t, want.Members, listMembers(r.Context(), t, n))
		})
	}
	var got []string
	r.atLeader(func(n *node) (err error) {
		got, err = askCoordinator(r.Context(), n)
		return err
	})
	require.Equal(r, want.Coordinator, got)
}

// continueReaders sends a heartbeat with the stored epoch of each member. The member must keep its partition.
func (r *rig) continueReaders() {
	c := r.franz()
	defer c.Close()
	for member, partition := range map[string]int32{"ann": 0, "bob": 1} {
		beat := &kmsg.ConsumerGroupHeartbeatRequest{
			Group: "readers", MemberID: member, MemberEpoch: 3, RebalanceTimeoutMillis: 60_000,
			SubscribedTopicNames: []string{"orders"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}
		if member == "bob" {
			beat.InstanceID = new("static")
		}
		r.settle(func(t require.TestingT) {
			answer, err := beat.RequestWith(r.Context(), c)
			require.NoError(t, err)
			require.NoError(t, kerr.ErrorForCode(answer.ErrorCode), member)
			require.NotNil(t, answer.Assignment, member)
			require.Len(t, answer.Assignment.Topics, 1, member)
			require.Equal(t, []int32{partition}, answer.Assignment.Topics[0].Partitions, member)
		})
	}
}

// commitOpenTransaction acts as the stored producer of the id "open". A new one would abort its transaction.
func (r *rig) commitOpenTransaction() {
	var open []*client.TransactionInfo
	r.atLeader(func(n *node) (err error) {
		open, err = n.ListTransactions(r.Context(), &client.TransactionFilter{Prefix: "open"})
		return err
	})
	require.Len(r, open, 1)
	producer, err := strconv.ParseInt(open[0].ProducerId, 10, 64)
	require.NoError(r, err)
	c := r.franz()
	defer c.Close()
	r.settle(func(t require.TestingT) {
		answer, err := (&kmsg.EndTxnRequest{TransactionalID: "open", ProducerID: producer, Commit: true}).RequestWith(r.Context(), c)
		require.NoError(t, err)
		require.NoError(t, kerr.ErrorForCode(answer.ErrorCode))
	})
}

// transact commits k=new to orders/0, and to a partition without files.
func (r *rig) transact(id string) {
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Minute)
	defer cancel()
	c := r.franz(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer c.Close()
	require.NoError(r, c.BeginTransaction())
	require.NoError(r, c.ProduceSync(ctx,
		&kgo.Record{Topic: "orders", Key: []byte("k"), Value: []byte("new")},
		&kgo.Record{Topic: "wide", Partition: 16, Key: []byte("k"), Value: []byte("new")},
	).FirstErr())
	require.NoError(r, c.EndTransaction(ctx, kgo.TryCommit))
}

// hasCommitted wants these records at each server, and none in the other partitions.
func (r *rig) hasCommitted(want map[string]string) {
	for _, n := range r.nodes {
		r.settle(func(t require.TestingT) {
			got := map[string]string{}
			for log, partitions := range map[string]uint32{"orders": 2, "tides": 1, "wide": 17} {
				for i := range partitions {
					records, _ := readAll(r.Context(), t, n.Log(log).Partition(i).Linearizable())
					for _, record := range records {
						got[fmt.Sprint(log, "/", i)] += fmt.Sprintf("%s=%s ", record.Key, record.Value)
					}
				}
			}
			require.Equal(t, want, got)
		})
	}
}

// hasOffset wants a group to have only this offset, with its metadata.
func (r *rig) hasOffset(group, want string) {
	var offsets []*client.GroupOffset
	r.atLeader(func(n *node) (err error) {
		offsets, err = n.FetchOffsets(r.Context(), group)
		return err
	})
	require.Len(r, offsets, 1)
	o := offsets[0]
	require.Equal(r, want, fmt.Sprintf("%s/%d: %d %s", o.Log, o.Partition, o.Offset, o.Metadata))
}
