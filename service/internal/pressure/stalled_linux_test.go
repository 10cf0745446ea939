package pressure

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// hog is a way to stall. tail reads the log "default" and takes nothing. upload never ends.
type hog struct{ tail, upload func(*caller) }

func hogs() map[string]hog {
	// A buffer that doubles is half empty at this size.
	large := make([]byte, 4<<20+100<<10)
	web := func(data []byte) func(*caller) { return func(c *caller) { c.stall(c.web, data) } }
	kafka := func(data []byte) func(*caller) { return func(c *caller) { c.stall(c.kafka, data) } }
	cut := func(data []byte) []byte { return data[:len(data)-1] }
	tail, _ := proto.Marshal(&pb.TailRequest{Start: &pb.TailRequest_Earliest{Earliest: true}})
	upload := cut(envelope(large))
	return map[string]hog{
		"HTTP": {
			web(request("GET /v1/logs/default/tail?from=0", nil)),
			web(cut(request("POST /v1/logs/default/records", make([]byte, 8<<20)))),
		},
		"Connect": {
			web(request("POST "+rpc.LogServiceTailProcedure, envelope([]byte(`{"earliest":true}`)), "Content-Type: application/connect+json")),
			web(cut(request("POST "+rpc.LogServiceAppendProcedure, large, asJSON))),
		},
		"gRPC": {
			func(c *caller) { c.stallGRPC(rpc.LogServiceTailProcedure, bytes.NewReader(envelope(tail))) },
			func(c *caller) {
				never, end := io.Pipe()
				c.t.Cleanup(func() { end.Close() })
				c.stallGRPC(rpc.LogServiceAppendProcedure, io.MultiReader(bytes.NewReader(upload), never))
			},
		},
		"Kafka": {
			kafka(bytes.Repeat(fetching("default"), 10)),
			kafka(cut(producing("default", entry.None, 1, large))),
		},
	}
}

func (c *caller) stall(address string, data []byte) {
	conn, err := c.send(address, data)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
}

// stallGRPC begins a call on an HTTP/2 connection of its own.
func (c *caller) stallGRPC(procedure string, body io.Reader) {
	transport := &http.Transport{DialContext: c.dialer.DialContext, Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	c.t.Cleanup(transport.CloseIdleConnections)
	r, _ := http.NewRequestWithContext(c.t.Context(), "POST", "http://"+c.web+procedure, body)
	r.Header.Set("Content-Type", "application/grpc")
	go transport.RoundTrip(r) // the end of the test closes the body
}

func TestStalledCallsOfOneCallerLeaveRoomForOthers(t *testing.T) {
	all := hogs()
	mixed := slices.Collect(maps.Values(all))
	if scale.Of(t) < scale.Long {
		stall(t, load{mixed, 40, 12, 1, 1_000_000, 0}, "--request-budget=24MiB", "--answer-budget=24MiB")
		return
	}
	const pastPatience = 7 * time.Second
	for name, h := range all {
		t.Run(name, func(t *testing.T) { stall(t, load{[]hog{h}, 1000, 100, 1, 1_000_000, pastPatience}) })
	}
	t.Run("mixed", func(t *testing.T) { stall(t, load{mixed, 1000, 100, 1, 1_000_000, pastPatience}) })
	t.Run("small records", func(t *testing.T) { stall(t, load{mixed, 1000, 100, 1000, 1000, pastPatience}) })
	t.Run("largest records", func(t *testing.T) { stall(t, load{mixed, 1000, 100, 1, 4_000_000, pastPatience}) })
}

type load struct {
	hogs           []hog
	tails, uploads int
	records, size  int // of each batch that the tails read
	lasts          time.Duration
}

func stall(t *testing.T, l load, flags ...string) {
	s := start(t, flags...)
	greedy, other := s.from(1), s.from(2)
	greedy.must("PUT /v1/logs/default", []byte(`{"max_record_bytes":4000000}`))
	batch := producing("default", entry.None, int32(l.records), encode(slices.Repeat([]kmsg.Record{{Value: make([]byte, l.size)}}, l.records)...))
	for range 10 {
		require.Equal(t, "ok", greedy.produce(batch))
	}
	for i := range l.uploads {
		l.hogs[i%len(l.hogs)].upload(greedy)
	}
	for i := range l.tails {
		l.hogs[i%len(l.hogs)].tail(greedy)
	}
	for began := time.Now(); min(other.metric("tidemark_request_memory_bytes"), other.metric("tidemark_answer_memory_bytes")) < 4<<20; {
		require.Less(t, time.Since(began), forever, "the stalled calls hold no memory")
	}

	var slowest time.Duration
	for began, rounds := time.Now(), 0; rounds < 3 || time.Since(began) < l.lasts; rounds++ {
		round := time.Now()
		other.appendAndRead("large", 1_000_000)
		slowest = max(slowest, time.Since(round))
		greedy.appendAndRead("small", 100)
		greedy.must("POST "+rpc.AdminServiceGetStatusProcedure, []byte("{}"), asJSON)
		greedy.must("GET /readyz", nil)
	}
	t.Logf("%d tails and %d uploads hold %.0f MiB of answers and %.0f MiB of requests; another caller's two appends and three reads of 1 MB took at most %v",
		l.tails, l.uploads, other.metric("tidemark_answer_memory_bytes")/(1<<20), other.metric("tidemark_request_memory_bytes")/(1<<20), slowest.Round(time.Millisecond))
}

// appendAndRead uses each kind of protocol once.
func (c *caller) appendAndRead(log string, size int) {
	value := strings.Repeat("x", size)
	c.must("POST /v1/logs/"+log+"/records", []byte(value))
	require.Equal(c.t, "ok", c.produce(producing(log, entry.None, 1, encode(kmsg.Record{Value: []byte(value)}))))

	require.Greater(c.t, len(c.must("GET /v1/logs/"+log+"/records/0", nil)), size)
	require.Greater(c.t, len(c.must("POST "+rpc.LogServiceReadProcedure, []byte(`{"log":"`+log+`"}`), asJSON)), size)
	fetched := &kmsg.FetchResponse{Version: 4}
	require.NoError(c.t, c.ask(fetching(log), fetched))
	require.Greater(c.t, len(fetched.Topics[0].Partitions[0].RecordBatches), size)
}
