package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

const planted = "planted-"

// filesWith returns the files below dir that contain text.
func filesWith(t *testing.T, dir, text string) (found []string) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) { // a server may remove it
			found = append(found, path)
		}
		return nil
	}))
	return found
}

func get(t *testing.T, url string) (status int, body string) {
	response, err := http.Get(url)
	require.NoError(t, err)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(data)
}

// foundCluster starts three members that encrypt, with their directories in dir.
func foundCluster(t *testing.T, dir, keys string) (urls string, brokers []string, stop func()) {
	tidemark("certs", "dev", dir, "--members=a,b,c").ok(t)
	a, stopA := serveMember(t, dir, "a", "--keys", keys, "--bootstrap")
	b, stopB := serveMember(t, dir, "b", "--keys", keys)
	c, stopC := serveMember(t, dir, "c", "--keys", keys)
	tidemark("members", "add", "-s", a.URL, "b", b.Peer).ok(t)
	tidemark("members", "add", "-s", a.URL, "c", c.Peer).ok(t)
	return b.URL + "," + c.URL + "," + a.URL, []string{a.Kafka, b.Kafka, c.Kafka}, func() {
		var all sync.WaitGroup
		for _, stop := range []func() int{stopA, stopB, stopC} {
			all.Go(func() { stop() })
		}
		all.Wait()
	}
}

func kafkaClient(t *testing.T, brokers []string, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(10*time.Millisecond), kgo.FetchMaxWait(50*time.Millisecond))...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestAClusterUnderLoadIsBackedUpDestroyedAndRestored(t *testing.T) {
	t.Parallel()
	const partitions = 3
	old, next, dest, keys := t.TempDir()+"/", t.TempDir()+"/", t.TempDir(), t.TempDir()+"/keys"
	tidemark("keys", "add", keys).ok(t)
	urls, brokers, destroy := foundCluster(t, old, keys)
	tidemark("logs", "create", "orders", "--partitions=3", "--segment-size=64KiB", "-s", urls).ok(t)

	// Each record names its place. The group commits after each poll.
	var acked, committed [partitions]atomic.Int64
	valueAt := func(partition int32, offset int64) string { return fmt.Sprint(planted, partition, "@", offset) }
	inGroup := []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()}
	producer := kafkaClient(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	consumer := kafkaClient(t, brokers, inGroup...)
	loading, stopLoad := context.WithCancel(t.Context())
	var load sync.WaitGroup
	for p := range int32(partitions) {
		load.Go(func() {
			for producer.ProduceSync(loading, &kgo.Record{Topic: "orders", Partition: p, Value: []byte(valueAt(p, acked[p].Load()))}).FirstErr() == nil {
				acked[p].Add(1)
			}
		})
	}
	load.Go(func() {
		for loading.Err() == nil {
			if records := consumer.PollRecords(loading, 5).Records(); consumer.CommitRecords(loading, records...) == nil {
				for _, r := range records {
					committed[r.Partition].Store(r.Offset + 1)
				}
			}
		}
	})
	snapshot := func(counters *[partitions]atomic.Int64) (now [partitions]int64) {
		for p := range now {
			now[p] = counters[p].Load()
		}
		return now
	}
	awaitProgress := func() {
		from := snapshot(&committed)
		require.Eventually(t, func() bool {
			now := snapshot(&committed)
			return min(now[0]-from[0], now[1]-from[1], now[2]-from[2]) >= 20
		}, time.Minute, 5*time.Millisecond)
	}
	awaitProgress()
	require.Contains(t, tidemark("backup", dest, "-s", urls).ok(t), "Began series 1")
	awaitProgress()
	wantEnd, atLeast := snapshot(&acked), snapshot(&committed)
	require.Contains(t, tidemark("backup", dest, "-s", urls).ok(t), "Added")
	awaitProgress()
	stopLoad()
	load.Wait()
	consumer.Close()
	producer.Close()
	destroy()
	require.Empty(t, append(filesWith(t, old, planted), filesWith(t, dest, planted)...))
	require.NoError(t, os.RemoveAll(old))

	tidemark("restore", dest, "--data", next+"a", "--keys", keys).ok(t)
	urls, brokers, _ = foundCluster(t, next, keys)
	tidemark("transfer", "c", "-s", urls).ok(t)
	c, err := client.New(urls, nil)
	require.NoError(t, err)
	defer c.Close()
	offsets, err := c.FetchOffsets(t.Context(), "billing")
	require.NoError(t, err)
	require.Len(t, offsets, partitions)
	var want [partitions]int64
	left := 0
	for _, o := range offsets {
		p, flag := int32(o.Partition), fmt.Sprint("--partition=", o.Partition)
		values := strings.Fields(tidemark("read", "--log=orders", flag, "--values", "-s", urls).ok(t))
		for offset, value := range values {
			require.Equal(t, valueAt(p, int64(offset)), value)
		}
		require.GreaterOrEqual(t, int64(len(values)), wantEnd[p])
		require.GreaterOrEqual(t, int64(o.Offset), atLeast[p])
		t.Logf("partition %d: %d acknowledged before the backup, %d restored; %d committed before it, and the group goes on at %d", p, wantEnd[p], len(values), atLeast[p], o.Offset)
		tidemark("append", "--log=orders", flag, valueAt(p, int64(len(values))), "-s", urls).ok(t)
		want[p], left = int64(o.Offset), left+len(values)+1-int(o.Offset)
	}
	consumer = kafkaClient(t, brokers, inGroup...)
	within, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for left > 0 {
		fetches := consumer.PollFetches(within)
		require.NoError(t, fetches.Err())
		for _, r := range fetches.Records() {
			require.Equal(t, valueAt(r.Partition, want[r.Partition]), string(r.Value))
			want[r.Partition], left = want[r.Partition]+1, left-1
		}
	}
	require.Empty(t, filesWith(t, next, planted))
}

func TestReadersCanTellARestoredLogFromTheLostOne(t *testing.T) {
	t.Chdir(t.TempDir())
	_, url, stop := serve(t, "--data", "old")
	lines, stopBackup := background(t, nil, "backup", "b", "--every=20ms", "-s", url)
	until(t, lines, "Began series 1")
	tidemark("append", "-s", url, "one").ok(t)
	until(t, lines, "Added")
	require.Equal(t, exitDone, stopBackup())
	_, metrics := get(t, url+"/metrics")
	require.Regexp(t, `tidemark_backup_timestamp_seconds \d\.\d+e\+09`, metrics)
	var page struct {
		LogID string `json:"log_id"`
	}
	_, body := get(t, url+"/v1/logs/default/records")
	require.NoError(t, json.Unmarshal([]byte(body), &page))
	stop()

	require.Contains(t, tidemark("restore", "b", "--data", "new").ok(t), "tidemark serve --data new")
	tidemark("verify", "new").ok(t)
	_, url, _ = serve(t, "--data", "new")
	require.Equal(t, "one\n", tidemark("read", "--values", "-s", url).ok(t))
	status, body := get(t, url+"/v1/logs/default/records?log_id="+page.LogID)
	require.Equal(t, http.StatusNotFound, status, body)
	tidemark("backup", "b", "-s", url).fails(t, exitConflict, "--full")
}

func TestEachPrintedTimeRestoresItsRun(t *testing.T) {
	t.Chdir(t.TempDir())
	connect(t)
	printed, appended := map[string]string{}, ""
	for _, flag := range []string{"--json=false", "--json"} {
		for _, isIdle := range []bool{false, true} {
			if !isIdle {
				tidemark("append", "record").ok(t)
				appended += "record\n"
			}
			printed[regexp.MustCompile(`\d{4}-\S+?Z`).FindString(tidemark("backup", "b", flag).ok(t))] = appended
		}
	}
	tidemark("logs", "delete", "default").ok(t)
	tidemark("backup", "b").ok(t)
	for at, want := range printed {
		dir := t.TempDir()
		tidemark("restore", "b", "--data", dir, "--at", at).ok(t)
		require.Equal(t, want, tidemark("dump", dir, "--values").ok(t))
	}
}

func TestAServerWithAllItsPartitionsIsBackedUp(t *testing.T) {
	t.Parallel()
	s, dest := servertest.Start(t, servertest.Options{Engine: engine.Options{Memory: 1 << 30}}), t.TempDir()
	tidemark("logs", "create", "wide", "--partitions=9999", "-s", s.URL).ok(t)
	tidemark("append", "--log=wide", "--partition=9998", "last", "-s", s.URL).ok(t)
	tidemark("backup", dest, "-s", s.URL).ok(t)
	require.Contains(t, tidemark("backup", dest, "-s", s.URL).ok(t), "Nothing is new")
	require.Len(t, filesWith(t, dest, "last"), 1)
}

func TestBadPlacesOfABackupAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	connect(t)
	tidemark("backup", "gs://bucket/x").fails(t, exitError, "want a directory or s3://")
	tidemark("backup", "").fails(t, exitError, "is empty")
	tidemark("backup", write(t, "file", "x")).fails(t, exitError, "file")
	tidemark("restore", "nowhere", "--data", "new").fails(t, exitError, "nowhere: there is no backup")
	tidemark("backup", "b").ok(t)
	tidemark("restore", "b", "--data", ".").fails(t, exitError, "is not empty")
	tidemark("restore", "b", "--data", "new", "--at", "1h").fails(t, exitError, "its oldest one is at")
	require.NoDirExists(t, "new")
}
