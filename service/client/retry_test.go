package client_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/reason"
)

// Each connection is cut a little later than the one before: in the preface, in the headers, in
// messages and between them.
func TestCutAtAnyByteLosesAndRepeatsNothing(t *testing.T) {
	for name, d := range map[string]direction{"requests": up, "answers": down} {
		for _, mode := range []string{"anonymous", "named"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				s := startOnDisk(t)
				p := newProxy(t, s.Addr)
				options := *modes[mode]
				options.BatchBytes = 30
				c := connect(t, p.address, &options)
				values := numbers(100_000)
				put(t, c.Log("l"), values[0])
				n, step := 1, scale.Pick(t, 19, 11, 1, 1)
				for at := 0; at < 600; at += step {
					_, before := p.counts()
					p.cutAfter(d, at)
					p.hangUp()
					for cuts := before; cuts == before; n += 20 {
						putAsync(t, c.Log("l"), values[n:n+20]...)
						require.NoError(t, c.Log("l").Flush(t.Context()))
						_, cuts = p.counts()
					}
				}
				require.Equal(t, values[:n], contents(t, s))
				require.Positive(t, c.Stats().Resent)
				require.True(t, d == up || c.Stats().Duplicates > 0)
				t.Logf("%d appends, %+v", n, c.Stats())
			})
		}
	}
}

func TestWithoutIdempotenceNothingIsSentTwice(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	c := connect(t, p.address, &client.Options{NoIdempotence: true})
	put(t, c.Log("l"), "0")
	p.hold(down)
	lost := putAsync(t, c.Log("l"), "1")[0]
	await(t, func() bool { return len(contents(t, s)) == 2 })
	putAsync(t, c.Log("l"), "2")
	p.hangUp()
	put(t, c.Log("l"), "3")
	requireReason(t, reason.UnknownOutcome, errorOf(lost.Wait(t.Context())))
	require.Equal(t, numbers(4), contents(t, s))
	require.Zero(t, c.Stats().Resent)
}

func TestRepeatedCompareAndAppendDoesNotConflictWithItself(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	c := connect(t, p.address, nil)
	put(t, c.Log("l"), "0")
	p.hold(down)
	result := make(chan error)
	go func() { result <- c.Log("l").AppendAt(t.Context(), 1, record("1")) }()
	await(t, func() bool { return len(contents(t, s)) == 2 })
	p.hangUp()
	require.NoError(t, <-result)
	require.Equal(t, client.Stats{Batches: 2, Resent: 1, Duplicates: 1}, c.Stats())
}

// The server refuses the second copy of a batch. The first copy arrives later, and would now pass.
func TestRefusedRetryIsUnknownAndItsLateCopyIsShutOut(t *testing.T) {
	s := start(t, &client.LogConfig{MaxRecordBytes: 2000})
	p := newProxy(t, s.Addr)
	c := connect(t, p.address, nil)
	put(t, c.Log("l"), "0")
	p.hold(up)
	doubtful := putAsync(t, c.Log("l"), strings.Repeat("x", 2000)+"end")[0]
	p.awaitHeld("end")
	p.hangUp()
	_, err := doubtful.Wait(t.Context())
	requireReason(t, reason.UnknownOutcome, err)
	require.ErrorContains(t, err, "TOO_LARGE")

	must(c.UpdateLog(t.Context(), "l", new(client.LogConfig)))
	put(t, c.Log("l"), "1")
	p.deliver("epoch")
	put(t, c.Log("l"), "2")
	require.Equal(t, numbers(3), contents(t, s))
}

func TestNamedProducerStopsAfterItGivesUpABatch(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, &client.Options{Producer: "p", RetryFor: -1}).Log("l")
	put(t, log, "0")
	p.hold(up)
	doubtful := putAsync(t, log, "held")[0]
	p.awaitHeld("held")
	p.hangUp()
	requireReason(t, reason.UnknownOutcome, errorOf(doubtful.Wait(t.Context())))
	requireReason(t, reason.Fenced, errorOf(log.Append(t.Context(), record("same sequence"))))
}

func TestAppendsSurviveRestartsOfTheServer(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"anonymous", "named"} {
		s := startOnDisk(t)
		log := connect(t, s.Addr, modes[mode]).Log("l")
		for values := range slices.Chunk(numbers(900), 300) {
			put(t, log, values[0])
			putAsync(t, log, values[1:150]...)
			s.Stop()
			putAsync(t, log, values[150:]...)
			s.Restart()
		}
		require.NoError(t, log.Flush(t.Context()), mode)
		require.Equal(t, numbers(900), contents(t, s))
	}
}

func TestMissingServerFailsEveryCallForCertain(t *testing.T) {
	t.Parallel()
	address := ports.Reserve(t)
	c := connect(t, address, &client.Options{RetryFor: time.Hour})
	calls := []func() error{
		func() error { return errorOf(c.Log("l").Append(t.Context(), record("x"))) },
		func() error {
			return errorOf(connect(t, address, modes["named"]).Log("l").Append(t.Context(), record("x")))
		},
		func() error { return errorOf(c.Status(t.Context())) },
		func() error { return c.DeleteLog(t.Context(), "l") },
		func() error { return errorOf(collect(c.Log("l").Tail(t.Context(), client.Earliest(), nil))) },
	}
	results := make(chan error, len(calls))
	for _, call := range calls {
		go func() { results <- call() }()
	}
	for range calls {
		err := <-results
		requireReason(t, reason.None, err)
		require.ErrorIs(t, err, client.ErrUnreachable)
		require.ErrorContains(t, err, address)
	}
}

func TestClientRecoversAfterItHasGivenUp(t *testing.T) {
	s := startOnDisk(t)
	log := connect(t, s.Addr, &client.Options{RetryFor: 50 * time.Millisecond}).Log("l")
	put(t, log, "0")
	s.Stop()
	require.Error(t, errorOf(log.Append(t.Context(), record("lost"))))
	s.Restart()
	put(t, log, "1")
	require.Equal(t, numbers(2), contents(t, s))
}

func TestChangeWithoutAnAnswerIsNotRepeated(t *testing.T) {
	p := newProxy(t, start(t, nil).Addr)
	c := connect(t, p.address, nil)
	must(c.Status(t.Context()))
	p.hold(up)
	result := make(chan error)
	go func() { result <- errorOf(c.CreateLog(context.Background(), "held", nil)) }()
	p.awaitHeld("held")
	p.hangUp()
	requireReason(t, reason.UnknownOutcome, <-result)
	require.Empty(t, must(c.ListLogs(t.Context(), "held")))
}
