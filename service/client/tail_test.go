package client_test

import (
	"context"
	"iter"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

func collect(tail iter.Seq2[*client.Record, error]) (values []string, err error) {
	for r, err := range tail {
		if err != nil {
			return values, err
		}
		values = append(values, string(r.Value))
	}
	return values, nil
}

func until(offset uint64) *client.TailOptions { return &client.TailOptions{StopAt: &offset} }

func TestTailStartsAndStopsWhereItIsTold(t *testing.T) {
	log := connect(t, start(t, nil).Addr, nil).Log("l")
	for i, v := range numbers(6) {
		must(log.Append(t.Context(), &client.Record{Value: []byte(v), TimestampMs: int64(1000 + i)}))
	}
	require.EqualValues(t, 1, must(log.Trim(t.Context(), 1)))
	for first, start := range map[int]client.Start{
		1: client.Earliest(), 2: client.From(2), 3: client.Since(time.UnixMilli(1003)), 4: client.Last(2),
	} {
		tail := log.Tail(t.Context(), start, until(5))
		require.Equal(t, numbers(5)[first:], must(collect(tail)))
		require.Equal(t, numbers(5)[first:], must(collect(tail)), "a second loop starts again")
	}
	require.Empty(t, must(collect(log.Tail(t.Context(), client.Start{}, until(6)))))
	requireReason(t, reason.Trimmed, errorOf(collect(log.Tail(t.Context(), client.From(0), nil))))
	require.EqualValues(t, 3, must(log.OffsetAt(t.Context(), time.UnixMilli(1003))))
	require.EqualValues(t, 6, must(log.OffsetAt(t.Context(), time.UnixMilli(2000))))
}

func TestTailResumesAfterACutAtAnyByte(t *testing.T) {
	s := start(t, nil)
	direct := connect(t, s.Addr, nil).Log("l")
	putAsync(t, direct, numbers(20)...)
	require.NoError(t, direct.Flush(t.Context()))
	p := newProxy(t, s.Addr)
	for at := 0; at < 600; at += scale.Pick(t, 19, 11, 1, 1) {
		c := connect(t, p.address, nil)
		p.cutAfter(down, at)
		tail := c.Log("l").Tail(t.Context(), client.Last(20), &client.TailOptions{StopAt: new(uint64(20)), MaxBytes: 3})
		require.Equal(t, numbers(20), must(collect(tail)), "cut at %d", at)
		c.Close()
	}
	_, cuts := p.counts()
	require.Greater(t, cuts, 10)
}

func TestTailResumesAfterARestart(t *testing.T) {
	s := startOnDisk(t)
	log := connect(t, s.Addr, nil).Log("l")
	put(t, log, "0", "1")
	var values []string
	for r, err := range log.Tail(t.Context(), client.Last(1), until(4)) {
		require.NoError(t, err)
		if values = append(values, string(r.Value)); r.Offset == 1 {
			s.Stop()
			s.Restart()
			put(t, log, "2", "3")
		}
	}
	require.Equal(t, numbers(4)[1:], values)
}

func TestTailReplacesASilentConnection(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	direct := connect(t, s.Addr, nil).Log("l")
	put(t, direct, "0")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second) // before a ping would notice
	defer cancel()
	options := &client.TailOptions{StopAt: new(uint64(2)), Heartbeat: 100 * time.Millisecond}
	var values []string
	for r, err := range connect(t, p.address, nil).Log("l").Tail(ctx, client.From(0), options) {
		require.NoError(t, err)
		if values = append(values, string(r.Value)); r.Offset == 0 {
			p.hold(down)
			put(t, direct, "1")
		}
	}
	require.Equal(t, numbers(2), values)
}

func TestSlowConsumerKeepsItsConnection(t *testing.T) {
	need.Night(t, "the client rightly reconnects if the machine delays three heartbeats")
	t.Parallel()
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, nil).Log("l")
	put(t, log, "0")
	const heartbeat = 300 * time.Millisecond
	for r, err := range log.Tail(t.Context(), client.From(0), &client.TailOptions{StopAt: new(uint64(2)), Heartbeat: heartbeat}) {
		require.NoError(t, err)
		if r.Offset == 0 {
			time.Sleep(4 * heartbeat)
			put(t, log, "1")
		}
	}
	connections, _ := p.counts()
	require.Equal(t, 1, connections)
}

func TestTailEndsWithItsContext(t *testing.T) {
	log := connect(t, start(t, nil).Addr, nil).Log("l")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.Equal(t, context.DeadlineExceeded, errorOf(collect(log.Tail(ctx, client.Earliest(), nil))))
}

func TestTailNoticesAnotherLogOfTheSameName(t *testing.T) {
	s := startOnDisk(t)
	log := connect(t, s.Addr, nil).Log("l")
	put(t, log, "old")
	next, stop := iter.Pull2(log.Tail(t.Context(), client.Earliest(), until(2)))
	defer stop()
	next()

	s.Restart()
	require.NoError(t, s.Engine.DeleteLog("l"))
	must(s.Engine.CreateLog("l", nil))
	put(t, log, "new 0", "new 1")
	_, err, _ := next()
	requireReason(t, reason.NoSuchLog, err)
}
