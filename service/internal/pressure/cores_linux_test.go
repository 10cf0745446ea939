package pressure

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

var codecs = []kgo.CompressionCodec{
	entry.Gzip: kgo.GzipCompression(), entry.Snappy: kgo.SnappyCompression(), entry.LZ4: kgo.Lz4Compression(), entry.Zstd: kgo.ZstdCompression(),
}

func compressed(c entry.Compression, data []byte) []byte {
	compressor, _ := kgo.DefaultCompressor(codecs[c])
	data, _ = compressor.Compress(new(bytes.Buffer), data)
	return data
}

// crowd runs each call 64 times at once. Some may be refused for lack of memory, but not all.
func crowd(t *testing.T, calls ...func() string) {
	answers := make([]string, 64*len(calls))
	var running sync.WaitGroup
	for i := range answers {
		running.Go(func() { answers[i] = fmt.Sprintf("%.200s", calls[i/64]()) })
	}
	running.Wait()
	require.Regexp(t, `(?m)^(ok|20\d |<nil>)`, strings.Join(slices.Compact(answers), "\n"))
}

func TestMemoryDoesNotGrowWithTheCores(t *testing.T) {
	daemon.Program(t) // builds it with the real cores
	t.Setenv("GOMAXPROCS", "64")
	value := make([]byte, 512<<10)
	records := encode(slices.Repeat([]kmsg.Record{{Value: value}}, 60)...)
	if scale.Of(t) < scale.Long {
		c, produce := start(t).from(1), producing("default", entry.Zstd, 60, compressed(entry.Zstd, records))
		crowd(t, func() string { return c.produce(produce) })
		return
	}
	native, _ := proto.Marshal(&pb.AppendRequest{Log: "native", Records: slices.Repeat([]*pb.Record{{Value: value}}, 7)})
	search := frame(&kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "default", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)},
	}})
	for codec := entry.Gzip; codec <= entry.Zstd; codec++ {
		t.Run(codec.String(), func(t *testing.T) {
			c := start(t).from(1)
			produce := func(topic string, codec entry.Compression) func() string {
				r := producing(topic, codec, 60, compressed(codec, records))
				return func() string { return c.produce(r) }
			}
			call := func(method string, body []byte, headers ...string) func() string {
				r := request("POST /commitlog.v1.LogService/"+method, body, headers...)
				return func() string { return c.http(r) }
			}
			c.must("PUT /v1/logs/native", fmt.Appendf(nil, `{"compression":%q,"recompress":true}`, codec))
			calls := []func() string{
				produce("default", codec),
				call("Append", compressed(entry.Gzip, native), "Content-Type: application/proto", "Content-Encoding: gzip"),
				produce("native", codec%entry.Zstd+1),
				call("Read", []byte(`{}`), asJSON),
				call("Read", []byte(`{"log":"native"}`), asJSON),
				call("GetOffsets", []byte(`{"timestamp_ms":0}`), asJSON),
				func() string { return fmt.Sprint(c.ask(search, &kmsg.ListOffsetsResponse{Version: 1})) },
				func() string { return fmt.Sprint(c.ask(fetching("native"), &kmsg.FetchResponse{Version: 4})) },
			}
			for _, call := range calls {
				crowd(t, call)
			}
			crowd(t, calls...)
		})
	}
	t.Run("largest batches", func(t *testing.T) {
		c := start(t).from(1)
		c.must("PUT /v1/logs/default", []byte(`{"max_record_bytes":16000000}`))
		require.Equal(t, "ok", c.produce(producing("default", entry.None, 30, records[:len(records)/2])))
		read := request("POST /commitlog.v1.LogService/Read", []byte(`{}`), asJSON)
		crowd(t, func() string { return c.http(read) },
			func() string { return fmt.Sprint(c.ask(search, &kmsg.ListOffsetsResponse{Version: 1})) },
			func() string { return fmt.Sprint(c.ask(fetching("default"), &kmsg.FetchResponse{Version: 4})) })
	})
}
