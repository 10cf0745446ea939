package kill

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	writers = 64
	tails   = 3
	logName = "kill"
)

// load is the clients of the server, and their history.
type load struct {
	t       *testing.T
	ctx     context.Context // ends with the first error of a goroutine
	fail    context.CancelCauseFunc
	log     *client.Log
	clients []*client.Client // of the writers

	history history // each goroutine owns its slice until it ends

	acks     atomic.Uint64
	known    atomic.Uint64        // the end of the offsets that a writer or a tail has learned
	audited  atomic.Uint64        // len(history.log)
	followed [tails]atomic.Uint64 // the next offset of each tail
	trimmed  atomic.Uint64

	stopping         atomic.Bool
	writing, tailing sync.WaitGroup
}

func startLoad(t *testing.T, address string) *load {
	c := connect(t, address, client.Options{})
	_, err := c.CreateLog(t.Context(), logName, &client.LogConfig{SegmentBytes: 64 << 10})
	require.NoError(t, err)
	l := &load{t: t, log: c.Log(logName)}
	l.ctx, l.fail = context.WithCancelCause(t.Context())
	l.history = history{acked: make([][]sighting, writers), seen: make([][]sighting, tails)}
	t.Cleanup(func() { l.writing.Wait(); l.tailing.Wait() })

	for w := range uint32(writers) {
		// Eight writers have a name. The last eight share one client, which merges their appends.
		if w < 8 {
			l.clients = append(l.clients, connect(t, address, client.Options{Producer: fmt.Sprint("writer", w)}))
		} else if w <= writers-8 {
			l.clients = append(l.clients, connect(t, address, client.Options{}))
		}
		log := l.clients[len(l.clients)-1].Log(logName)
		l.writing.Go(func() { l.report(l.write(log, w)) })
	}
	for i := range tails {
		log := connect(t, address, client.Options{}).Log(logName)
		l.tailing.Go(func() { l.report(l.follow(log, i)) })
	}
	l.writing.Go(func() { l.report(l.trim()) })
	return l
}

func (l *load) report(err error) {
	if err != nil {
		l.fail(err)
	}
}

// value returns the value of a record. Its size varies, so that frames end anywhere in a page.
func (r id) value() []byte {
	name := binary.BigEndian.AppendUint64(nil, uint64(r.writer)<<32|uint64(r.n))
	return bytes.Repeat(name, 1+int(r.writer+r.n)%32)
}

func identify(record *client.Record) (id, error) {
	if v := record.Value; len(v) >= 8 {
		if r := (id{binary.BigEndian.Uint32(v), binary.BigEndian.Uint32(v[4:])}); bytes.Equal(v, r.value()) {
			return r, nil
		}
	}
	return id{}, fmt.Errorf("no writer has written the record {%v}", record)
}

// write appends until the load stops. Every fourth writer pipelines. No append may fail.
func (l *load) write(log *client.Log, w uint32) error {
	random := rand.New(rand.NewPCG(2, uint64(w)))
	for n := uint32(0); !l.stopping.Load(); {
		burst := make([]*client.Pending, 1)
		if w%4 == 0 {
			burst = make([]*client.Pending, 1+random.IntN(12))
		}
		for i := range burst {
			var err error
			if burst[i], err = log.AppendAsync(l.ctx, &client.Record{Value: id{w, n + uint32(i)}.value()}); err != nil {
				return fmt.Errorf("writer %d: %w", w, err)
			}
		}
		for _, p := range burst {
			offset, err := p.Wait(l.ctx)
			if err != nil {
				return fmt.Errorf("writer %d: %w", w, err)
			}
			l.history.acked[w] = append(l.history.acked[w], sighting{offset, id{w, n}})
			l.learn(offset)
			l.acks.Add(1)
			n++
		}
	}
	return nil
}

func (l *load) follow(log *client.Log, i int) error {
	for record, err := range log.Tail(l.ctx, client.From(0), nil) {
		if err != nil {
			return fmt.Errorf("tail %d: %w", i, err)
		}
		r, err := identify(record)
		if err != nil {
			return err
		}
		l.history.seen[i] = append(l.history.seen[i], sighting{record.Offset, r})
		l.learn(record.Offset)
		l.followed[i].Store(record.Offset + 1)
	}
	return nil
}

func (l *load) learn(offset uint64) {
	for old := l.known.Load(); old <= offset && !l.known.CompareAndSwap(old, offset+1); {
		old = l.known.Load()
	}
}

func (l *load) slowestTail() uint64 {
	slowest := l.followed[0].Load()
	for i := range l.followed {
		slowest = min(slowest, l.followed[i].Load())
	}
	return slowest
}

// trim drops the records that the audit and all tails have read. Small steps spread the trims over
// a round, so that kills hit them.
func (l *load) trim() error {
	random := rand.New(rand.NewPCG(3, 0))
	for !l.stopping.Load() && l.ctx.Err() == nil {
		time.Sleep(upTo(20*time.Millisecond, random))
		before := (l.trimmed.Load() + min(l.audited.Load(), l.slowestTail())) / 2
		if _, err := l.log.Trim(l.ctx, before); err == nil {
			l.trimmed.Store(before)
		} else if reason.Of(err) != reason.UnknownOutcome {
			return fmt.Errorf("trim: %w", err)
		}
	}
	return nil
}

// audit copies the log below end into the history, after a restart. It also checks that the trims
// have survived.
func (l *load) audit(end uint64) {
	trimmed := l.trimmed.Load()
	offsets, err := l.log.Offsets(l.t.Context())
	require.NoError(l.t, err)
	require.GreaterOrEqual(l.t, offsets.StartOffset, trimmed, "an acknowledged trim is lost")

	stop := min(end, offsets.HighWatermark)
	for next := l.audited.Load(); next < stop; l.audited.Store(next) {
		page, err := l.log.Read(l.t.Context(), next, &client.ReadOptions{MaxRecords: uint32(stop - next)})
		require.NoError(l.t, err)
		require.NotEmpty(l.t, page.Records)
		for _, record := range page.Records {
			r, err := identify(record)
			require.NoError(l.t, err)
			require.Equal(l.t, next, record.Offset)
			l.history.log, next = append(l.history.log, r), next+1
		}
	}
}

func (l *load) await(what string, done func() bool) {
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(time.Millisecond) {
		require.NoError(l.t, context.Cause(l.ctx))
		require.True(l.t, time.Now().Before(deadline), "waiting for %s", what)
	}
}

// awaitProgress waits for some appends. Writers that come back late may still be in their retries.
func (l *load) awaitProgress() {
	want := l.acks.Load() + 4*writers
	l.await("appends", func() bool { return l.acks.Load() >= want })
}

func (l *load) stopWriters() {
	l.stopping.Store(true)
	l.writing.Wait()
	require.NoError(l.t, context.Cause(l.ctx))
}

// finish reads the rest of the log, and lets the tails catch up.
func (l *load) finish() (h *history, total client.Stats) {
	l.audit(1 << 63)
	l.await("the tails", func() bool { return l.slowestTail() >= l.audited.Load() })
	l.fail(nil)
	l.tailing.Wait()
	for _, c := range l.clients {
		total.Resent += c.Stats().Resent
		total.Duplicates += c.Stats().Duplicates
	}
	return &l.history, total
}
