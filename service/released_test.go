package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

// Each sample has a data directory for each server, and a listing. All have this content:
//
//   - orders: two partitions, with native and Kafka batches in each compression.
//   - tides: runs from two compactions, a tombstone, and newer records. Producer 7 has a batch in the
//     runs, and one after them.
//   - trimmed: a log with retention, after two trims. A fourth log was deleted.
//   - the meta log: a snapshot, a named producer, and three groups. One group has a Kafka member.
//
// The writer's clock was set to the year 2100. So no record, tombstone or producer expires before then.

func TestReleasedServerOpensWhole(t *testing.T) {
	t.Parallel()
	for name, checksum := range map[string]string{
		"2797597-closed": "e96efe6fda7deb948ee6f8ad33671b6ebbbec8c5a627073c00ee1d0f31cd27ab",
		"2797597-killed": "d595a6913fd1312c313416ada695d6d2b051ad1666066c48b5db3187da674918",
	} {
		t.Run(name, func(t *testing.T) {
			u := unpack(t, name, checksum, nil, "a")
			u.compareKafka()
			u.goOn()
		})
	}
}

// Member a began as a single server, and b and c have copied its snapshots and runs. Then c has
// stopped, and missed the last append. The other two got SIGKILL.
func TestReleasedMembersOpenWhole(t *testing.T) {
	t.Parallel()
	unpack(t, "2797597-members", "099c15941f0ada8310b1615eee7dc5de2915f1fdc32fd75ee0120684b35eacc5", &engine.Cluster{}, "a", "b", "c").goOn()
}

// Member b was promoted by force, and lacked four records. Member a has rejoined, and has saved
// them. Member c has not run since, so it still has them in its log.
func TestReleasedMembersOpenAfterAForcedPromotion(t *testing.T) {
	t.Parallel()
	u := unpack(t, "2797597-promoted", "a0ad48a0e5005cece8fb0637c05beed1a7b1818f051172a38a3a00b1dc041e23", &engine.Cluster{Manual: true}, "a", "b", "c")
	for _, member := range []string{"a", "c"} {
		paths, _ := filepath.Glob(filepath.Join(u.dir, member, "orders-0.*.diverged"))
		require.Len(t, paths, 1)
		saved, err := os.ReadFile(paths[0])
		require.NoError(t, err)
		u.atLeader(func(n *node) error {
			_, err := n.post("/v1/logs/orders/records?partition=0", http.Header{"Content-Type": {"application/x-ndjson"}}, string(saved))
			return err
		})
		for _, lost := range []string{
			`key=null value="no key"`, `key="" value=""`, `key="\x00\xff" value=null h="v" empty="" null=null`, `key="lost" value="value 20;"`,
		} {
			orders := &u.want.Records[0]
			orders.Lines = append(orders.Lines, fmt.Sprintf("offset=%d time=1700000020000 %s", orders.End, lost))
			orders.End++
		}
	}
	u.goOn()
}

// upgrade is a sample that the present code serves.
type upgrade struct {
	*rig
	names []string
	want  listing
}

// unpack verifies the files of a sample, starts its servers, and compares them with the listing.
func unpack(t *testing.T, name, checksum string, cluster *engine.Cluster, names ...string) *upgrade {
	u := &upgrade{rig: &rig{T: t, dir: sample.Unpack(t, name, checksum), cluster: cluster}, names: names}
	data, err := os.ReadFile(filepath.Join(u.dir, "listing.json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &u.want))
	for _, name := range names {
		reports, err := engine.Verify(t.Context(), filepath.Join(u.dir, name), nil, func(_, _ int64) {})
		require.NoError(t, err)
		require.Len(t, reports, 1+len(u.want.Records))
		for _, report := range reports {
			require.Equal(t, engine.Sound, report.Verdict, "%+v", report)
		}
	}
	u.restart(names...)
	u.compare()
	return u
}

// compare wants the content of the listing at each server.
func (u *upgrade) compare() {
	u.Helper()
	for _, n := range u.nodes {
		u.settle(func(t require.TestingT) {
			logs, records := listLogs(u.Context(), t, n)
			require.Equal(t, u.want.Logs, logs)
			require.Equal(t, u.want.Records, records)
			require.Equal(t, u.want.Members, listMembers(u.Context(), t, n))
		})
	}
	var groups []string
	u.atLeader(func(n *node) (err error) {
		groups, err = listGroups(u.Context(), n)
		return err
	})
	require.Equal(u, u.want.Groups, groups)
}

// compareKafka reads all records of a single server as a Kafka consumer.
func (u *upgrade) compareKafka() {
	ctx, cancel := context.WithTimeout(u.Context(), 30*time.Second)
	defer cancel()
	for _, p := range u.want.Records {
		from := map[string]map[int32]kgo.Offset{p.Log: {int32(p.Index): kgo.NewOffset().AtStart()}}
		consumer, err := kgo.NewClient(kgo.SeedBrokers(u.nodes[0].kafka), kgo.ConsumePartitions(from))
		require.NoError(u, err)
		defer consumer.Close()
		var lines []string
		for len(lines) < len(p.Lines) {
			fetches := consumer.PollFetches(ctx)
			require.NoError(u, fetches.Err())
			for k := range fetches.RecordsAll() {
				r := &client.Record{Offset: uint64(k.Offset), TimestampMs: k.Timestamp.UnixMilli(), Key: k.Key, Value: k.Value}
				for _, h := range k.Headers {
					r.Headers = append(r.Headers, &client.Header{Key: h.Key, Value: h.Value})
				}
				lines = append(lines, recordLine(r))
			}
		}
		require.Equal(u, p.Lines, lines)
	}
}

// goOn uses the producers, appends, compacts and commits. Then it restarts all servers, and compares.
func (u *upgrade) goOn() {
	ctx := u.Context()
	u.repeatBatches()
	named := new(pb.InitProducerResponse)
	u.atLeader(func(n *node) error { return n.call("InitProducer", &pb.InitProducerRequest{Name: "till"}, named) })
	require.Equal(u, u.want.Producer, named.Id)
	require.Greater(u, named.Epoch, uint32(1))

	for i := range u.want.Records {
		p := &u.want.Records[i]
		record := &client.Record{Offset: p.End, TimestampMs: 1_700_000_100_000, Key: []byte("key3"), Value: []byte("new")}
		u.atLeader(func(n *node) error {
			err := n.Log(p.Log).Partition(p.Index).AppendAt(ctx, p.End, record)
			if reason.Of(err) == reason.Conflict { // an earlier try may have stored it, as compare will show
				return nil
			}
			return err
		})
		// Only tides has an older record with this key, and the compaction below drops it from the runs.
		p.Lines = slices.DeleteFunc(p.Lines, func(line string) bool { return strings.Contains(line, `key="key3"`) })
		p.Lines, p.End = append(p.Lines, recordLine(record)), p.End+1
	}
	for _, n := range u.nodes {
		u.settle(func(t require.TestingT) {
			_, err := n.Log("tides").Linearizable().Offsets(ctx) // waits until this member has the append
			require.NoError(t, err)
			_, err = n.CompactLog(ctx, "tides")
			require.NoError(t, err)
		})
	}

	u.atLeader(func(n *node) error {
		return n.CommitOffsets(ctx, "billing", &client.GroupOffset{Log: "orders", Offset: 8, Metadata: "note"})
	})
	for i, line := range u.want.Groups {
		u.want.Groups[i] = strings.Replace(line, "billing reads orders/0: committed=true,7", "billing reads orders/0: committed=true,8", 1)
	}

	u.restart(u.names...)
	u.compare()
}

// repeatBatches wants the server to recognize both batches of producer 7.
func (u *upgrade) repeatBatches() {
	for sequence, offset := range map[uint32]uint64{0: 12, 2: 14} {
		original := new(pb.ReadResponse)
		u.atLeader(func(n *node) error {
			return n.call("Read", &pb.ReadRequest{Log: "tides", Offset: offset, MaxRecords: 2}, original)
		})
		request := &pb.AppendRequest{Log: "tides", Producer: &pb.ProducerRef{Id: 7, Epoch: 2, Sequence: sequence}, Records: original.Records}
		response := new(pb.AppendResponse)
		u.atLeader(func(n *node) error { return n.call("Append", request, response) })
		require.True(u, response.Duplicate, "sequence %d", sequence)
		require.Equal(u, offset, response.BaseOffset)
	}
}

// Each directory of the sample has the log wide, and only partition 3 of its 17 has files. "single" has gone on without its
// journal, and has the files .gave-up. The cursor of its backup says that the format was raised. The catalog of
// "member" says that the replicas of wide may begin without files.
func TestReleasedWideLogsAndAcceptedLossesGoOn(t *testing.T) {
	t.Parallel()
	dir := sample.Unpack(t, "1a442383-wide", "31443f7ca1fc525dfb3d68db282fc16c2753f78dcd33fe859b430f8f4f7dbadd")
	require.NoError(t, os.Rename(filepath.Join(dir, "member"), filepath.Join(dir, "a"))) // its name in the cluster
	_, err := engine.Restore(t.Context(), archive.Dir(filepath.Join(dir, "backup")), engine.RestoreOptions{Dir: filepath.Join(dir, "restored")})
	require.NoError(t, err)
	for name, cluster := range map[string]*engine.Cluster{"single": nil, "restored": nil, "a": {}} {
		r := &rig{T: t, dir: dir, cluster: cluster}
		r.requireSound(name)
		r.restart(name)
		for partition, want := range map[uint32][]string{3: {"three", "new"}, 16: {"new"}} {
			r.atLeader(func(n *node) error {
				err := n.Log("wide").Partition(partition).AppendAt(t.Context(), uint64(len(want)-1), &client.Record{Value: []byte("new")})
				if reason.Of(err) == reason.Conflict { // an earlier try may have stored it
					return nil
				}
				return err
			})
			records, _ := readAll(t.Context(), t, r.nodes[0].Log("wide").Partition(partition))
			var got []string
			for _, record := range records {
				got = append(got, string(record.Value))
			}
			require.Equal(t, want, got, name)
		}
		r.restart()
	}

	reports, err := engine.Verify(t.Context(), filepath.Join(dir, "single"), nil, func(_, _ int64) {})
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(reports), "log wide, partition 3 may have lost the records that it had from offset 1 on")
}
