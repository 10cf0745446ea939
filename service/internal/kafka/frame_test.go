package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"maps"
	"net"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// script is a client that sends some bytes, and then closes its side.
type script struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

var loopback = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}

func (s *script) Read(p []byte) (int, error)     { return s.in.Read(p) }
func (s *script) Write(p []byte) (int, error)    { return s.out.Write(p) }
func (*script) Close() error                     { return nil }
func (*script) LocalAddr() net.Addr              { return loopback }
func (*script) RemoteAddr() net.Addr             { return loopback }
func (*script) SetDeadline(time.Time) error      { return nil }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }

// failures is Metrics that fails the test if the server has failed, as after a panic.
type failures struct{ t testing.TB }

func (failures) Appended(uint32, int, engine.Result, time.Time) {}
func (failures) Read(int)                                       {}
func (failures) KafkaRequest(string)                            {}
func (failures) KafkaConnections(int)                           {}

func (f failures) Rejected(err error) {
	if r := reason.Of(err); r == reason.Failed || r == reason.Corrupt {
		f.t.Error(err)
	}
}

func bareBroker(t testing.TB) *broker {
	e, err := engine.Open(engine.Options{Memory: 16 << 20})
	require.NoError(t, err)
	guard, _ := auth.Load(auth.Config{})
	logger := slog.New(slog.DiscardHandler)
	groups := group.New(e, group.Config{Logger: logger})
	t.Cleanup(func() { groups.Close(); e.Close() })
	return newBroker(Config{
		Engine: e, Groups: groups, Guard: guard, Logger: logger, Metrics: failures{t},
		Requests: &budget.Budget{Limit: 256 << 20}, Answers: &budget.Budget{Limit: 128 << 20},
	})
}

// greeted is a connection whose reader and writer do not run.
type greeted struct {
	*conn
	subjects *subjects
}

// connect greets a client that sends data.
func (b *broker) connect(ctx context.Context, data []byte) *greeted {
	c := b.newConn(ctx, &script{in: bytes.NewReader(data)})
	subjects, _ := c.greet() // only TLS can fail
	return &greeted{c, subjects}
}

// ask gives a request straight to its subject.
func (c *greeted) ask(request kmsg.Request) kmsg.Response {
	return apis[kmsg.Key(request.Key())].serve(c.ctx, c.subjects, request).Response
}

// receiveOne reads one request from data. It returns the bytes that it has booked and allocated.
func (b *broker) receiveOne(data []byte) (booked, allocated int64, err error) {
	c := b.connect(context.Background(), data)
	r := c.newReader(c.subjects)
	t := new(turn)
	t.memory.Budget = b.Requests
	defer t.memory.Release()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = r.receive(c.ctx, t)
	runtime.ReadMemStats(&after)
	return t.memory.Size(), int64(after.TotalAlloc - before.TotalAlloc), err
}

// populate gives each string, number and array in v a content.
func populate(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case reflect.Struct:
		if tags, ok := v.Addr().Interface().(*kmsg.Tags); ok {
			tags.Set(99, []byte("?"))
			return
		}
		for _, field := range v.Fields() {
			populate(field)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		populate(v.Index(0))
		populate(v.Index(1))
	case reflect.String:
		v.SetString("abc")
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(1)
	}
}

// specimens returns a request with all its fields for each API and version.
func specimens() (requests []kmsg.Request) {
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		for version := apis[key].oldest; version <= apis[key].newest; version++ {
			request := key.Request()
			populate(reflect.ValueOf(request).Elem())
			request.SetVersion(version)
			requests = append(requests, request)
		}
	}
	return requests
}

func framed(request kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, request, 7)
}

func TestEachShapeEndsWhereItsRequestEnds(t *testing.T) {
	for _, request := range specimens() {
		body := request.AppendTo(nil)
		for _, size := range []int{len(body), len(body) - 1} {
			if size < 0 {
				continue
			}
			w := walker{rest: body[:size], version: request.GetVersion(), flexible: request.IsFlexible(), limit: maxElements(0)}
			apis[kmsg.Key(request.Key())].shape(&w)
			require.Equal(t, size < len(body), w.cut, "%T version %d", request, w.version)
			require.Empty(t, w.rest, "%T version %d", request, w.version)
		}
	}
}

func TestALengthAloneAllocatesLittle(t *testing.T) {
	b := bareBroker(t)
	_, allocated, err := b.receiveOne(append(binary.BigEndian.AppendUint32(nil, wire.MaxProduce), 0, 0, 0, 9))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Less(t, allocated, int64(4*progressBytes))

	for key, limit := range map[kmsg.Key]uint32{kmsg.Produce: wire.MaxProduce, kmsg.Metadata: maxRequest} {
		_, _, err = b.receiveOne(append(binary.BigEndian.AppendUint32(nil, limit+1), 0, byte(key), 0, 9))
		require.Equal(t, reason.TooLarge, reason.Of(err))
	}
}

// bomb is a Metadata request that claims a topic for each of its bytes.
func bomb(size int) []byte {
	frame := binary.BigEndian.AppendUint32(nil, uint32(size+14))
	frame = append(frame, 0, 3, 0, 1, 0, 0, 0, 7, 0, 0)
	return append(binary.BigEndian.AppendUint32(frame, uint32(size)), make([]byte, size)...)
}

func TestManyElementsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	_, allocated, err := bareBroker(t).receiveOne(bomb(1 << 20))
	require.Equal(t, reason.TooLarge, reason.Of(err))
	require.Less(t, allocated, int64(3<<20))
}

func TestARequestCanNameAllPartitions(t *testing.T) {
	e, err := engine.Open(engine.Options{Memory: 16 << 20, PartitionLimit: 12_000})
	require.NoError(t, err)
	defer e.Close()
	config := bareBroker(t).Config
	config.Engine = e
	topics := slices.Repeat([]kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}, 12_000)
	_, _, err = newBroker(config).receiveOne(framed(&kmsg.OffsetFetchRequest{
		Version: 8,
		Groups:  []kmsg.OffsetFetchRequestGroup{{Topics: topics}},
	}))
	require.NoError(t, err)
}

// FuzzFrame checks that the reader allocates only what it books and what the input pays for. It may
// book more: the length that a request claims.
func FuzzFrame(f *testing.F) {
	for _, request := range specimens() {
		f.Add(framed(request))
	}
	f.Add(bomb(maxElements(0)))
	f.Add(bomb(2 << 20)[:100])
	f.Add(framed(&kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: strings.Repeat("t", 249), Partitions: make([]kmsg.ProduceRequestTopicPartition, 5000)},
	}}))
	b := bareBroker(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		b.callers.Metrics = failures{t}
		booked, allocated, _ := b.receiveOne(data)
		const slack = 4 * progressBytes
		paid := int64(5*len(data) + min(len(data), maxElements(0))*elementCost + slack)
		var claimed int64
		if len(data) >= 4 {
			claimed = int64(binary.BigEndian.Uint32(data))
		}
		require.LessOrEqual(t, booked, max(paid, min(claimed, wire.MaxProduce)))
		// The total includes garbage: outgrown frames, and the texts of errors.
		require.LessOrEqual(t, allocated, 3*min(booked, paid)+2*int64(len(data))+slack)
	})
}

// FuzzConnection sends bytes to a server that has the log "abc".
func FuzzConnection(f *testing.F) {
	records, err := entry.Pack([]*pb.Record{{Key: []byte("k"), Value: []byte("v")}}, entry.None)
	require.NoError(f, err)
	batch, err := entry.AppendKafka(nil, entry.Entry{
		Header:  entry.Header{Kind: entry.KindRecords, Codec: records.Codec, Count: 1},
		Payload: records.Payload,
	})
	require.NoError(f, err)
	produce := framed(&kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "abc", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 1, Records: batch}}},
	}})
	for _, request := range specimens() {
		f.Add(slices.Concat(produce, produce, framed(request)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b := bareBroker(t)
		_, err := b.Engine.CreateLog("abc", &pb.LogConfig{Partitions: 2})
		require.NoError(t, err)
		// A request that waits ends with the server, if more bytes hide the end of the input from it.
		ctx, stop := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer stop()
		client := &script{in: bytes.NewReader(data)}
		b.serve(ctx, client)
		require.Zero(t, b.Requests.Used())
		require.Zero(t, b.Answers.Used())
		for rest := client.out.Bytes(); len(rest) > 0; {
			size := 4 + int(binary.BigEndian.Uint32(rest))
			require.LessOrEqual(t, size, len(rest))
			rest = rest[size:]
		}
	})
}
