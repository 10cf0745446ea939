//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	writersPerProtocol = 32
	burstEvery         = 100 * time.Millisecond // on average, for each writer
	maxBurst           = 9                      // records
	pinnedEvery        = 50 * time.Millisecond  // between the calls of a client of one member
	pinnedTimeout      = time.Second

	grpc  = "gRPC"
	kafka = "Kafka"

	padding = " is the writer and the number of this record of the rig."
)

var protocols = []string{grpc, kafka}

func encode(v check.Value) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(v.Writer)<<32|uint64(v.N)), padding...)
}

// decode returns the zero value, which no writer has, for bytes that encode cannot return.
func decode(b []byte) check.Value {
	if len(b) < 8 || string(b[8:]) != padding {
		return check.Value{}
	}
	return check.Value{Writer: binary.BigEndian.Uint32(b), N: binary.BigEndian.Uint32(b[4:])}
}

// load is the clients that run. They add all that they see to the history of the rig.
type load struct {
	r                        *rig
	writing, reading         context.Context
	stopWriters, stopReaders context.CancelFunc
	writers, readers         sync.WaitGroup
	following                map[string]*check.Reader // by member or protocol
}

// startLoad starts the idempotent writers and two readers, which all find their way in the cluster.
// It also pins a writer, a reader and a probe to each member.
func (r *rig) startLoad() {
	l := &load{r: r, following: map[string]*check.Reader{}}
	l.writing, l.stopWriters = context.WithCancel(context.Background())
	l.reading, l.stopReaders = context.WithCancel(context.Background())
	r.load = l
	for range r.crowd {
		l.startPair(logName, &r.mu.history)
	}
	if len(r.mu.wide) > 0 {
		for range r.crowd / 2 {
			l.startPair(wideName, r.mu.wide...)
		}
	}
	for _, m := range r.members {
		w, reader := l.newWriter(m.name), l.newReader(m.name)
		l.writers.Go(func() { repeat(l.writing, func(ctx context.Context) { w.appendOnce(ctx, m) }) })
		l.readers.Go(func() { repeat(l.reading, func(ctx context.Context) { l.read(ctx, m, reader) }) })
		l.readers.Go(func() { repeat(l.reading, func(ctx context.Context) { l.probe(ctx, m) }) })
	}
	c, a, b := r.cluster(), l.newReader(grpc), l.newReader(kafka)
	k := r.kafkaClient(kgo.AlwaysRetryEOF(), // A server may be killed before its first answer.
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{logName: {0: kgo.NewOffset().At(0)}}))
	l.readers.Go(func() { defer c.Close(); l.tail(c.Log(logName), a) })
	l.readers.Go(func() { defer k.Close(); l.consume(k, b) })
}

// startPair starts an idempotent writer on each protocol. The log has a history for each partition.
func (l *load) startPair(log string, histories ...*check.History) {
	c, k := l.r.cluster(), l.r.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	a, b := l.newWriter(grpc), l.newWriter(kafka)
	a.histories, b.histories = histories, histories
	l.writers.Go(func() { defer c.Close(); a.run(func() { a.appendBurst(c.Log(log)) }) })
	l.writers.Go(func() { defer k.Close(); b.run(func() { b.produceBurst(k, log) }) })
}

// kafkaClient returns a client that looks for a new leader as fast as the Go client does. With its
// defaults, franz-go would wait for up to 5 s.
func (r *rig) kafkaClient(options ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, m := range r.members {
		seeds = append(seeds, m.ip+":"+kafkaPort)
	}
	k, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(logName),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	r.must(err)
	return k
}

// stopLoad lets the writers finish, and the readers of the members that run reach the end.
func (r *rig) stopLoad() {
	l := r.load
	l.stopWriters()
	finished := make(chan struct{})
	go func() { l.writers.Wait(); close(finished) }()
	r.await("the writers to finish", func() bool { return isClosed(finished) })
	r.awaitReaders(r.leader())
	l.stopReaders()
	l.readers.Wait()
	r.load = nil
}

// awaitReaders waits until the readers have all records that the leader has now. It returns their
// number.
func (r *rig) awaitReaders(leader *member) (end uint64) {
	r.await("the end of the log", func() (ok bool) { var err error; end, err = leader.end(); return err == nil })
	names := []string{grpc, kafka}
	for _, m := range r.up() {
		if _, err := m.end(); err == nil { // A member that is cut off cannot catch up.
			names = append(names, m.name)
		}
	}
	for _, name := range names {
		r.await("the reader of "+name, func() bool { return r.load.position(r.load.following[name]) >= end })
	}
	return end
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func repeat(until context.Context, call func(context.Context)) {
	for ; until.Err() == nil; time.Sleep(pinnedEvery) {
		ctx, cancel := context.WithTimeout(context.Background(), pinnedTimeout)
		call(ctx)
		cancel()
	}
}

// writer makes the values of one producer.
type writer struct {
	*load
	lane      string
	histories []*check.History // by partition
	next      check.Value
}

func (l *load) newWriter(lane string) *writer {
	l.r.writers++
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	l.r.mu.lanes[l.r.writers] = lane
	return &writer{l, lane, []*check.History{&l.r.mu.history}, check.Value{Writer: l.r.writers}}
}

func (w *writer) run(burst func()) {
	for w.writing.Err() == nil {
		pause := time.After(rand.N(2 * burstEvery))
		burst()
		<-pause
	}
}

// begin puts an append into the history of a random partition, with an unknown outcome. The function
// finish sets the outcome.
func (w *writer) begin() (partition uint32, value []byte, finish func(offset uint64, err error)) {
	mu := &w.r.mu
	mu.Lock()
	defer mu.Unlock()
	partition = rand.N(uint32(len(w.histories)))
	history := w.histories[partition]
	i, v := len(history.Appends), w.next
	w.next.N++
	history.Appends = append(history.Appends, check.Append{Span: check.Span{Start: w.r.now()}, Value: v})
	return partition, encode(v), func(offset uint64, err error) {
		mu.Lock()
		defer mu.Unlock()
		a := &history.Appends[i]
		if a.End = w.r.now(); err == nil {
			a.Outcome, a.Offset = check.Acked, offset
			return
		}
		if w.lane != kafka && reason.Of(err) != reason.UnknownOutcome { // Only the Go client promises this.
			a.Outcome = check.Refused
		}
		mu.errors[failure{w.lane, describe(err)}]++
	}
}

// failure is a kind of failed append.
type failure struct{ lane, why string }

const unreachable = "no answer"

func describe(err error) string {
	if why := reason.Of(err); why != reason.None {
		return why.String()
	} else if errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded) {
		return unreachable
	}
	return err.Error()
}

func (w *writer) appendBurst(log *client.Log) {
	var waits []func()
	for range 1 + rand.N(maxBurst) {
		partition, value, finish := w.begin()
		if pending, err := log.Partition(partition).AppendAsync(w.reading, &client.Record{Value: value}); err != nil {
			finish(0, err)
		} else {
			waits = append(waits, func() { finish(pending.Wait(w.reading)) })
		}
	}
	for _, wait := range waits {
		wait()
	}
}

func (w *writer) produceBurst(k *kgo.Client, log string) {
	var pending sync.WaitGroup
	for range 1 + rand.N(maxBurst) {
		partition, value, finish := w.begin()
		pending.Add(1)
		k.Produce(w.reading, &kgo.Record{Topic: log, Partition: int32(partition), Value: value}, func(record *kgo.Record, err error) {
			finish(uint64(record.Offset), err)
			pending.Done()
		})
	}
	pending.Wait()
}

// appendOnce never retries. So the history shows which member has answered, and what it has said.
func (w *writer) appendOnce(ctx context.Context, m *member) error {
	_, value, finish := w.begin()
	offset, err := m.client.Log(logName).Append(ctx, &client.Record{Value: value})
	finish(offset, err)
	return err
}

func (l *load) newReader(name string) *check.Reader {
	reader := &check.Reader{Name: "the reader of " + name}
	l.following[name] = reader
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	l.r.mu.history.Readers = append(l.r.mu.history.Readers, reader)
	return reader
}

func (l *load) position(reader *check.Reader) uint64 {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	if len(reader.Polls) == 0 {
		return 0
	}
	last := reader.Polls[len(reader.Polls)-1]
	if len(last.Records) == 0 {
		return last.Start
	}
	return last.Records[len(last.Records)-1].Offset + 1
}

func (l *load) saw(reader *check.Reader, p check.Poll) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	p.End = l.r.now()
	reader.Polls = append(reader.Polls, p)
}

func (l *load) read(ctx context.Context, m *member, reader *check.Reader) {
	page, err := m.client.Log(logName).Stale().Read(ctx, l.position(reader), nil)
	if reason.Of(err) == reason.Trimmed {
		l.saw(reader, check.Poll{Start: reason.InfoOf(err).StartOffset})
	} else if len(page.GetRecords()) > 0 {
		records := make([]check.Record, len(page.Records))
		for i, record := range page.Records {
			records[i] = check.Record{Offset: record.Offset, Value: decode(record.Value)}
		}
		l.saw(reader, check.Poll{Records: records})
	}
}

func (l *load) probe(ctx context.Context, m *member) {
	start := l.r.now()
	if offsets, err := m.client.Log(logName).Linearizable().Offsets(ctx); err == nil {
		l.r.mu.Lock()
		defer l.r.mu.Unlock()
		l.r.mu.history.Probes = append(l.r.mu.history.Probes,
			check.Probe{Span: check.Span{Start: start, End: l.r.now()}, Member: m.name, Next: offsets.HighWatermark})
	}
}

// tail starts again only if it has no record yet. A new client gives up soon if no server answers.
func (l *load) tail(log *client.Log, reader *check.Reader) {
	for ; l.reading.Err() == nil && l.position(reader) == 0; time.Sleep(pinnedEvery) {
		for record, err := range log.Tail(l.reading, client.From(0), nil) {
			if err == nil {
				l.saw(reader, check.Poll{Records: []check.Record{{Offset: record.Offset, Value: decode(record.Value)}}})
			} else if l.position(reader) > 0 {
				l.complain(reader, err)
			}
		}
	}
}

func (l *load) consume(k *kgo.Client, reader *check.Reader) {
	for ; l.reading.Err() == nil; time.Sleep(pinnedEvery) {
		fetches := k.PollFetches(l.reading)
		fetches.EachError(func(_ string, _ int32, err error) { l.complain(reader, err) })
		var records []check.Record
		for record := range fetches.RecordsAll() {
			records = append(records, check.Record{Offset: uint64(record.Offset), Value: decode(record.Value)})
		}
		if len(records) > 0 {
			l.saw(reader, check.Poll{Records: records})
		}
	}
}

// complain notes an error that a client with retries must never return.
func (l *load) complain(reader *check.Reader, err error) {
	if l.reading.Err() == nil {
		l.r.mu.Lock()
		defer l.r.mu.Unlock()
		l.r.mu.problems = append(l.r.mu.problems, fmt.Sprintf("%s at %.1f s: %v", reader.Name, l.r.now().Seconds(), err))
	}
}
