package pressure

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// excess is a request just past a limit.
type excess struct {
	name, want string // want is a regexp for the answer
	send       func(*caller) string
}

const closed = "^EOF$|connection reset"

func overHTTP(name, want, line string, body []byte, headers ...string) excess {
	data := request(line, body, headers...)
	return excess{name, want, func(c *caller) string { return c.http(data) }}
}

func overKafka(name, want string, request []byte) excess {
	return excess{"Kafka: " + name, want, func(c *caller) string { return c.produce(request) }}
}

func webExcesses() []excess {
	const records, appendRPC = "POST /v1/logs/default/records", "POST " + rpc.LogServiceAppendProcedure
	list := func(n int, record string) []byte {
		return []byte(`{"records":[` + strings.Repeat(record+",", n-1) + record + "]}")
	}
	commit := func(name, want, group, metadata string) excess {
		body := fmt.Appendf(nil, `{"group":%q,"offsets":[{"log":"default","metadata":%q}]}`, group, metadata)
		return overHTTP(name, want, "POST "+rpc.AdminServiceCommitOffsetsProcedure, body, asJSON)
	}
	fourMiB := list(4, `{"value":"`+strings.Repeat("x", 1<<20)+`"}`)
	all := []excess{
		overHTTP("name of a log", "^400 .*1 to 249", "PUT /v1/logs/"+strings.Repeat("x", 250), nil),
		overHTTP("partitions", "^4.*10000", "PUT /v1/logs/wide", []byte(`{"partitions":9997}`)),
		overHTTP("record", "^413 .*max_record_bytes", records, make([]byte, 1<<20+1)),
		overHTTP("records", "^413 .*65536", records, list(entry.MaxItems+1, "{}"), asJSON),
		overHTTP("append", "^413 .*4194304", records, fourMiB, asJSON),
		overHTTP("body", "^413 .*8388608", records, make([]byte, 8<<20+1)),
		overHTTP("timestamp", "^400 .*timestamp", records, list(1, fmt.Sprintf(`{"timestamp_ms":%d}`, time.Now().Add(25*time.Hour).UnixMilli())), asJSON),
		overHTTP("wait", "^400 .*60s", "GET /v1/logs/default/records?wait=61s", nil),
		commit("name of a group", "^400 .*255", strings.Repeat("x", 256), ""),
		commit("metadata of an offset", "^400 .*4096", "g", strings.Repeat("x", 4097)),
		overHTTP("name of a producer", "^400 .*limit", "POST "+rpc.LogServiceInitProducerProcedure, fmt.Appendf(nil, `{"name":"%01025d"}`, 0), asJSON),
		overHTTP("RPC: expanding gzip", "^400 .*8388608", appendRPC, gzipped(make([]byte, 8<<20+1)), asJSON, "Content-Encoding: gzip"),
	}
	for _, c := range []string{"snappy", "lz4", "zstd"} {
		all = append(all,
			overHTTP("append to a log with "+c, "^413 .*4194304", "POST /v1/logs/"+c+"/records", fourMiB, asJSON),
			overHTTP("RPC: encoding "+c, "^501 .*gzip", appendRPC, []byte("{}"), asJSON, "Content-Encoding: "+c))
	}
	return all
}

func stream(data []byte, open func(io.Writer) io.WriteCloser) []byte {
	var out bytes.Buffer
	w := open(&out)
	w.Write(data)
	w.Close()
	return out.Bytes()
}

func gzipped(data []byte) []byte {
	return stream(data, func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) })
}

// zstdZeros returns a frame that does not say its size, with a window of 1<<windowLog bytes.
func zstdZeros(size int, windowLog byte) []byte {
	const block, repeated, last = 128 << 10, 1 << 1, 1
	data := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, (windowLog - 10) << 3}
	for ; size > block; size -= block {
		data = binary.LittleEndian.AppendUint32(data, block<<3|repeated) // the fourth byte is the zero
	}
	return binary.LittleEndian.AppendUint32(data, uint32(size)<<3|repeated|last)
}

// kafkaExcesses has batches that expand to just past the limit, and to each of the further sizes.
func kafkaExcesses(further []int) []excess {
	const tooLarge = "^MESSAGE_TOO_LARGE .*"
	plain := func(records ...kmsg.Record) []byte {
		return producing("default", entry.None, int32(len(records)), encode(records...))
	}
	all := []excess{
		overKafka("record", tooLarge+"max_record_bytes", plain(kmsg.Record{Value: make([]byte, 1<<20+1)})),
		overKafka("batch", tooLarge+"4194304", plain(slices.Repeat([]kmsg.Record{{Value: make([]byte, 1<<20)}}, 4)...)),
		overKafka("headers", tooLarge+"65536", plain(kmsg.Record{Headers: make([]kmsg.Header, entry.MaxItems+1)})),
		overKafka("timestamp", "^INVALID_TIMESTAMP", plain(kmsg.Record{TimestampDelta64: time.Now().Add(25 * time.Hour).UnixMilli()})),
		overKafka("Produce request", closed, append(binary.BigEndian.AppendUint32(nil, 100<<20+1), 0, 0)),
		overKafka("other request", closed, append(binary.BigEndian.AppendUint32(nil, 4<<20+1), 0, 3)),
		overKafka("elements", closed, frame(&kmsg.DeleteGroupsRequest{Groups: make([]string, 20_017)})),
		overKafka("zstd window of 256 MiB", "^INVALID_RECORD .*window", producing("default", entry.Zstd, 1, zstdZeros(1000, 28))),
		{"Kafka: session timeout", "INVALID_SESSION_TIMEOUT", func(c *caller) string { return c.join("g", 30*time.Minute+time.Millisecond) }},
	}
	sized, _ := zstd.NewWriter(nil)
	for _, size := range append([]int{entry.MaxKafkaExpanded - 60}, further...) { // the header of a batch has 61 bytes
		add := func(name string, c entry.Compression, data []byte) {
			all = append(all, overKafka(fmt.Sprintf("%s to %d bytes", name, size), tooLarge+"expands", producing("default", c, 1, data)))
		}
		zeros, xerial := make([]byte, size), []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
		for chunk := range slices.Chunk(zeros, 32<<10) {
			block := snappy.Encode(nil, chunk)
			xerial = append(binary.BigEndian.AppendUint32(xerial, uint32(len(block))), block...)
		}
		add("gzip", entry.Gzip, gzipped(zeros))
		add("snappy", entry.Snappy, snappy.Encode(nil, zeros))
		add("framed snappy", entry.Snappy, xerial)
		add("lz4", entry.LZ4, stream(zeros, func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) }))
		add("zstd", entry.Zstd, sized.EncodeAll(zeros, nil))
		add("zstd, window of 128 KiB,", entry.Zstd, zstdZeros(size, 17))
		add("zstd, window of 128 MiB,", entry.Zstd, zstdZeros(size, 27))
	}
	return all
}

// join asks for a member's id. The group keeps a place for it.
func (c *caller) join(group string, session time.Duration) string {
	response := &kmsg.JoinGroupResponse{Version: 4}
	if err := c.ask(frame(&kmsg.JoinGroupRequest{
		Version: 4, Group: group, SessionTimeoutMillis: int32(session.Milliseconds()), ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}},
	}), response); err != nil {
		return err.Error()
	}
	return fmt.Sprint(kerr.ErrorForCode(response.ErrorCode))
}

// fillGroups makes groups with that many members each.
func (c *caller) fillGroups(prefix string, groups, members int) {
	var joins errgroup.Group
	joins.SetLimit(100)
	for i := range groups * members {
		joins.Go(func() error {
			if answer := c.join(fmt.Sprint(prefix, i%groups), 30*time.Minute); !strings.HasPrefix(answer, "MEMBER_ID_REQUIRED") {
				return fmt.Errorf("join %d: %s", i, answer)
			}
			return nil
		})
	}
	require.NoError(c.t, joins.Wait())
}

func TestJustPastEachLimitIsAClearRefusal(t *testing.T) {
	c := start(t).from(1)
	for _, name := range []string{"snappy", "lz4", "zstd"} {
		c.must("PUT /v1/logs/"+name, fmt.Appendf(nil, `{"compression":%q}`, name))
	}
	further := scale.Pick(t, nil, []int{34 << 20}, []int{34 << 20}, []int{64 << 20})
	for _, e := range slices.Concat(webExcesses(), kafkaExcesses(further)) {
		c.exceed(e)
	}
	if scale.Of(t) == scale.Long {
		c.fillGroups("large", 1, 1000)
		c.exceed(excess{"Kafka: members of a group", "GROUP_MAX_SIZE_REACHED", func(c *caller) string { return c.join("large0", time.Minute) }})
		c.fillGroups("small", 9999, 1)
		c.exceed(excess{"Kafka: groups with members", "COORDINATOR_NOT_AVAILABLE", func(c *caller) string { return c.join("last", time.Minute) }})
	}
	require.Zero(t, c.metric("tidemark_appended_records_total"))
	c.appendAndRead("default", 1_000_000)
}

func TestJustPastTheLimitOfAllGroupsIsAClearRefusal(t *testing.T) {
	c := start(t).from(1)
	c.must("PUT /v1/logs/wide", []byte(`{"partitions":50}`))
	var offsets []string
	for p := range 50 {
		offsets = append(offsets, fmt.Sprintf(`{"log":"wide","partition":%d,"metadata":"%04096d"}`, p, 0))
	}
	commit := func(group int) excess {
		body := fmt.Appendf(nil, `{"group":"g%d","offsets":[%s]}`, group, strings.Join(offsets, ","))
		return overHTTP("all groups", "^400 .*16777216", "POST "+rpc.AdminServiceCommitOffsetsProcedure, body, asJSON)
	}
	groups := 0
	for groups < 100 && strings.HasPrefix(commit(groups).send(c), "200") {
		groups++
	}
	c.exceed(commit(groups))
	require.Greater(t, c.metric("tidemark_groups_size_bytes"), 15.5*(1<<20))
}

func TestJustPastTheLimitOfConnectionsIsAClearRefusal(t *testing.T) {
	const limit = 100
	c := start(t, fmt.Sprint("--max-connections=", limit)).from(1)
	for range limit {
		conn, err := c.send(c.web, request("GET /v1/logs/default/tail", nil))
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
		require.NoError(t, err)
	}
	c.exceed(overHTTP("connections", "^503 .*100 connections", "POST /v1/logs/default/records", nil))
}

// exceed sends e. The long test also checks the time, and then sends e many times at once.
func (c *caller) exceed(e excess) {
	t, began := c.t, time.Now()
	require.Regexp(t, e.want, e.send(c), e.name)
	alone := time.Since(began)
	if scale.Of(t) < scale.Long {
		t.Logf("%-54s %4d ms", e.name, alone.Milliseconds())
		return
	}
	require.Less(t, alone, 2*time.Second, e.name)

	var senders sync.WaitGroup
	answers := make([]string, 50)
	began = time.Now()
	for i := range answers {
		senders.Go(func() { answers[i] = e.send(c) })
	}
	senders.Wait()
	t.Logf("%-54s %4d ms; %d at once: %4d ms", e.name, alone.Milliseconds(), len(answers), time.Since(began).Milliseconds())
	for _, answer := range answers {
		require.Regexp(t, e.want+"|OVERLOADED|resource_exhausted", answer, e.name)
	}
}
