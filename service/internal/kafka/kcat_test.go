package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// kcatClient runs kcat, and with it librdkafka, on the log "orders" of one server.
type kcatClient struct {
	t        *testing.T
	server   *servertest.Server
	settings []string // of librdkafka
}

func kcatStart(t *testing.T, options servertest.Options, config *pb.LogConfig) kcatClient {
	need.Programs(t, "kcat")
	s := servertest.Start(t, options)
	_, err := s.Engine.CreateLog("orders", config)
	require.NoError(t, err)
	// A consumer sees the end of a log only when a fetch returns empty.
	return kcatClient{t, s, []string{"fetch.wait.max.ms=10"}}
}

var allCompressions = []entry.Compression{entry.None, entry.Gzip, entry.Snappy, entry.LZ4, entry.Zstd}

// atQuickOnly returns one compression at the scale quick, and all at the others.
func atQuickOnly(t *testing.T, c entry.Compression) []entry.Compression {
	if scale.Of(t) == scale.Quick {
		return []entry.Compression{c}
	}
	return allCompressions
}

// kcatEachCompression runs test once for each of the compressions, with a server of its own.
func kcatEachCompression(t *testing.T, compressions []entry.Compression, config *pb.LogConfig, test func(*testing.T, kcatClient, entry.Compression)) {
	t.Parallel()
	for _, compression := range compressions {
		t.Run(compression.String(), func(t *testing.T) {
			t.Parallel()
			test(t, kcatStart(t, servertest.Options{}, config).with("compression.codec="+compression.String()), compression)
		})
	}
}

func (k kcatClient) with(settings ...string) kcatClient {
	k.settings = slices.Concat(k.settings, settings)
	return k
}

func (k kcatClient) try(input string, args ...string) (stdout, stderr string, err error) {
	flags := []string{"-F", os.DevNull, "-b", k.server.KafkaAddr} // -F: not the user's kcat.conf
	for _, setting := range k.settings {
		flags = append(flags, "-X", setting)
	}
	ctx, cancel := context.WithTimeout(k.t.Context(), time.Minute)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, "kcat", append(flags, args...)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errs
	err = cmd.Run()
	require.NoError(k.t, ctx.Err(), "%v hangs:\n%s", cmd, &errs)
	return out.String(), errs.String(), err
}

func (k kcatClient) run(input string, args ...string) string {
	k.t.Helper()
	stdout, stderr, err := k.try(input, args...)
	require.NoError(k.t, err, "kcat %v:\n%s", args, stderr)
	return stdout
}

// fail returns the stderr of a kcat that must fail.
func (k kcatClient) fail(input string, args ...string) string {
	k.t.Helper()
	stdout, stderr, err := k.try(input, args...)
	require.Error(k.t, err, "kcat %v:\n%s%s", args, stdout, stderr)
	return stderr
}

// produce sends lines of "key:value" to partition 0. An empty key or value is null.
func (k kcatClient) produce(lines string, args ...string) {
	k.t.Helper()
	k.run(lines, append([]string{"-P", "-t", "orders", "-p", "0", "-K", ":", "-Z"}, args...)...)
}

// consume prints partition 0 from an offset to its end.
func (k kcatClient) consume(from, format string) string {
	k.t.Helper()
	return k.with("check.crcs=true").run("", "-C", "-t", "orders", "-p", "0", "-o", from, "-e", "-Z", "-f", format)
}

// stored returns the records of partition 0. It checks the compression of each batch, because
// librdkafka silently sends none if it doubts that the server has the right one.
func (k kcatClient) stored(want entry.Compression) (records []*pb.Record) {
	k.t.Helper()
	log, err := k.server.Engine.Log("orders")
	require.NoError(k.t, err)
	p, err := log.Partition(0)
	require.NoError(k.t, err)
	cursor, err := p.Cursor(0)
	require.NoError(k.t, err)
	defer cursor.Close()
	for e, err := range cursor.Entries() {
		require.NoError(k.t, err)
		for r, err := range entry.Records(e) {
			require.NoError(k.t, err)
			require.Equal(k.t, entry.Kafka, e.Codec)
			require.Equal(k.t, want.String(), entry.KafkaCompression(e.Payload).String(), "the batch at offset %d", e.Base)
			records = append(records, &pb.Record{Offset: r.Offset, TimestampMs: r.TimestampMs})
		}
		cursor.Advance(e.Next())
	}
	return records
}

// kcatValue shrinks under each compression. Each record needs it: librdkafka may put any record in a
// batch of its own, and sends a batch uncompressed if it does not shrink.
var kcatValue = strings.Repeat("tide", 100)

func TestKcatConsumesWhatItHasProduced(t *testing.T) {
	kcatEachCompression(t, allCompressions, nil, func(t *testing.T, k kcatClient, compression entry.Compression) {
		expand := strings.NewReplacer("KEY", strings.ToUpper(kcatValue), "VALUE", kcatValue).Replace
		lines := expand("KEY:VALUE\n:VALUE\nKEY:\n")
		k.produce(lines, "-H", "colour=red", "-H", "size=9")
		k.with("enable.idempotence=true").produce(lines)
		require.Len(t, k.stored(compression), 6)

		want := expand("0 KEY VALUE [colour=red,size=9]\n1 NULL VALUE [colour=red,size=9]\n2 KEY NULL [colour=red,size=9]\n" +
			"3 KEY VALUE []\n4 NULL VALUE []\n5 KEY NULL []\n")
		require.Equal(t, want, k.consume("beginning", `%o %k %s [%h]\n`))
		require.Equal(t, "4:400 5:-1 ", k.consume("-2", "%o:%S "), "offsets and sizes of the last two")
	})
}

func TestKcatListsTheLogs(t *testing.T) {
	kcatEachCompression(t, atQuickOnly(t, entry.None), &pb.LogConfig{Partitions: 2}, func(t *testing.T, k kcatClient, _ entry.Compression) {
		k.produce("ann:" + kcatValue + "\n")
		var got struct{ Brokers, Topics json.RawMessage }
		require.NoError(t, json.Unmarshal([]byte(k.run("", "-L", "-J")), &got))
		require.JSONEq(t, fmt.Sprintf(`[{"id": 1, "name": %q}]`, k.server.KafkaAddr), string(got.Brokers))
		require.JSONEq(t, fmt.Sprintf(`[
			{"topic": "default", "partitions": [{"partition": 0, %s}]},
			{"topic": "orders", "partitions": [{"partition": 0, %[1]s}, {"partition": 1, %[1]s}]}
		]`, `"leader": 1, "replicas": [{"id": 1}], "isrs": [{"id": 1}]`), string(got.Topics))
	})
}

func TestKcatFindsAnOffsetByTime(t *testing.T) {
	kcatEachCompression(t, atQuickOnly(t, entry.LZ4), nil, func(t *testing.T, k kcatClient, compression entry.Compression) {
		for range 3 {
			k.produce(strings.Repeat("ann:"+kcatValue+"\n", 4))
		}
		// kcat takes the timestamps from the clock.
		records := k.stored(compression)
		for _, ms := range []int64{1, records[3].TimestampMs + 1, records[11].TimestampMs, records[11].TimestampMs + 3600_000} {
			want := slices.IndexFunc(records, func(r *pb.Record) bool { return r.TimestampMs >= ms })
			require.Equal(t, fmt.Sprintf("orders [0] offset %d\n", want), k.run("", "-Q", "-t", fmt.Sprint("orders:0:", ms)))
		}
	})
}

func TestKcatGroupResumesAtItsCommittedOffset(t *testing.T) {
	kcatEachCompression(t, atQuickOnly(t, entry.Gzip), nil, func(t *testing.T, k kcatClient, compression entry.Compression) {
		lines := strings.Repeat("ann:"+kcatValue+"\n", 2)
		member := func() string {
			return k.with("auto.offset.reset=earliest").run("", "-G", "billing", "-e", "-f", "%o ", "orders")
		}
		k.produce(lines)
		require.Equal(t, "0 1 ", member())
		k.produce(lines)
		require.Equal(t, "2 3 ", member())
		k.produce(lines)
		k.server.Restart()
		require.Equal(t, "4 5 ", member())
		require.Len(t, k.stored(compression), 6)
	})
}

func TestKcatReadsACompactedLog(t *testing.T) {
	kcatEachCompression(t, atQuickOnly(t, entry.Zstd), &pb.LogConfig{Compact: true}, func(t *testing.T, k kcatClient, compression entry.Compression) {
		var lines strings.Builder
		for offset := range 1000 {
			key := "often"
			if slices.Contains([]int{150, 152, 700}, offset) {
				key = fmt.Sprint("once", offset)
			}
			fmt.Fprintf(&lines, "%s:%s\n", key, kcatValue)
		}
		k.with("batch.num.messages=100").produce(lines.String())
		require.NoError(t, k.server.Engine.CompactLog(t.Context(), "orders"))
		require.Len(t, k.stored(compression), 4)

		require.Equal(t, "150:once150 152:once152 700:once700 999:often ", k.consume("beginning", "%o:%k "))
		require.Equal(t, "152 700 999 ", k.consume("151", "%o "), "from a gap within a batch")
		require.Equal(t, "700 999 ", k.consume("400", "%o "), "from a gap between batches")
	})
}

func TestKcatWritesInATransaction(t *testing.T) {
	t.Parallel()
	k := kcatStart(t, servertest.Options{}, nil)
	k.with("transactional.id=pay").produce("a:1\nb:2\n")
	k.with("transactional.id=pay").produce("c:3\n")
	require.Equal(t, "0 a,1 b,3 c,", k.with("isolation.level=read_committed").consume("beginning", "%o %k,"))
}

// kcatStartTLS starts a server that accepts the token of ann, and the certificate in the settings.
func kcatStartTLS(t *testing.T) (k kcatClient, token string, certificate []string) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	require.NoError(t, ca.WriteFile(file("ca")))
	for name, spec := range map[string]devcert.Spec{
		"server": devcert.Localhost(),
		"client": {Usage: devcert.Client, URIs: []string{"spiffe://dev/bob"}},
	} {
		issued, err := ca.Issue(spec)
		require.NoError(t, err)
		require.NoError(t, issued.WriteFiles(file(name), file(name+".key")))
	}
	token, line, err := auth.NewToken("ann")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file("tokens"), []byte(line), 0o600))

	k = kcatStart(t, servertest.Options{Auth: auth.Config{
		CertFile: file("server"), KeyFile: file("server.key"), ClientCAFile: file("ca"), TokensFile: file("tokens"),
	}}, nil)
	return k.with("security.protocol=SSL", "ssl.ca.location="+file("ca")), token,
		[]string{"ssl.certificate.location=" + file("client"), "ssl.key.location=" + file("client.key")}
}

func TestKcatLogsInWithAToken(t *testing.T) {
	t.Parallel()
	k, token, _ := kcatStartTLS(t)
	k = k.with("security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "sasl.username=ann")
	ann := k.with("sasl.password=" + token)
	ann.produce("a:right\n")
	require.Contains(t, k.with("sasl.password=x"+token).fail("wrong\n", "-P", "-t", "orders"), "SASL authentication error")
	require.Equal(t, "right ", ann.consume("beginning", "%s "))
}

func TestKcatLogsInWithACertificate(t *testing.T) {
	t.Parallel()
	k, _, certificate := kcatStartTLS(t)
	bob := k.with(certificate...)
	bob.produce("a:with\n")
	k.with("message.timeout.ms=300").fail("without\n", "-P", "-t", "orders")
	require.Equal(t, "with ", bob.consume("beginning", "%s "))
}
