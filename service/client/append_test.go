package client_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/reason"
)

// modes are the three ways in which a client numbers its batches.
var modes = map[string]*client.Options{
	"anonymous": {}, "named": {Producer: "p"}, "without idempotence": {NoIdempotence: true},
}

func eachMode(t *testing.T, test func(*testing.T, *client.Options)) {
	for name, options := range modes {
		t.Run(name, func(t *testing.T) { test(t, options) })
	}
}

func TestAsyncAppendsAreMergedAndKeepTheirOrder(t *testing.T) {
	eachMode(t, func(t *testing.T, options *client.Options) {
		s := start(t, nil)
		c := connect(t, s.Addr, options)
		pending := putAsync(t, c.Log("l"), numbers(2000)...)
		require.NoError(t, c.Log("l").Flush(t.Context()))
		require.Equal(t, numbers(2000), contents(t, s))
		for i, p := range pending {
			require.EqualValues(t, i, must(p.Wait(t.Context())))
		}
		require.Less(t, c.Stats().Batches, uint64(2000))
	})
}

func TestConcurrentAppendsAreAtomic(t *testing.T) {
	s := start(t, nil)
	log := connect(t, s.Addr, &client.Options{BatchBytes: 100, BufferBytes: 4000}).Log("l")
	offsets, errs := make([]uint64, 200), make([]error, 200)
	var group sync.WaitGroup
	for i := range offsets {
		group.Go(func() { offsets[i], errs[i] = log.Append(t.Context(), record(fmt.Sprint(i)), record(fmt.Sprint(-i))) })
	}
	group.Wait()
	values := contents(t, s)
	for i, offset := range offsets {
		require.NoError(t, errs[i])
		require.Equal(t, []string{fmt.Sprint(i), fmt.Sprint(-i)}, values[offset:offset+2])
	}
}

func TestMergedBatchesStayWithinTheLimitsOfTheServer(t *testing.T) {
	log := connect(t, start(t, nil).Addr, &client.Options{BatchBytes: 1 << 30, NoIdempotence: true}).Log("l")
	for range 4 {
		must(log.AppendAsync(t.Context(), slices.Repeat([]*client.Record{{}}, entry.MaxItems/2+1)...))
	}
	putAsync(t, log, slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 7)...)
	require.NoError(t, log.Flush(t.Context()))
}

func TestCallerMayReuseItsRecordAtOnce(t *testing.T) {
	s := start(t, nil)
	log, r := connect(t, s.Addr, nil).Log("l"), new(client.Record)
	for _, v := range numbers(100) {
		r.Value = append(r.Value[:0], v...)
		must(log.AppendAsync(t.Context(), r))
	}
	require.NoError(t, log.Flush(t.Context()))
	require.Equal(t, numbers(100), contents(t, s))
}

func TestRefusedRecordFailsOnlyItsOwnAppend(t *testing.T) {
	eachMode(t, func(t *testing.T, options *client.Options) {
		s := start(t, &client.LogConfig{MaxRecordBytes: 2000})
		log := connect(t, s.Addr, options).Log("l")
		var refused []*client.Pending
		for values := range slices.Chunk(numbers(200), 40) {
			refused = append(refused, putAsync(t, log, strings.Repeat("x", 2001))...)
			putAsync(t, log, values...)
		}
		requireReason(t, reason.TooLarge, log.Flush(t.Context()))
		require.NoError(t, log.Flush(t.Context()), "Flush reports an error once")
		for _, p := range refused {
			requireReason(t, reason.TooLarge, errorOf(p.Wait(t.Context())))
		}
		require.Equal(t, numbers(200), contents(t, s))
	})
}

func TestMalformedAppendIsRefusedWithoutAServer(t *testing.T) {
	log := connect(t, ports.Reserve(t), nil).Log("l")
	newer := record("x")
	newer.ProtoReflect().SetUnknown([]byte{15 << 3, 1})
	for want, cases := range map[reason.Reason][][]*client.Record{
		reason.Invalid: {{}, {nil}, {newer}, {{Headers: []*client.Header{nil}}}, {{Headers: []*client.Header{{Key: "\xff"}}}}},
		reason.TooLarge: {
			{{Value: make([]byte, entry.MaxPayload)}}, slices.Repeat([]*client.Record{{}}, entry.MaxItems+1),
		},
	} {
		for _, records := range cases {
			requireReason(t, want, errorOf(log.Append(t.Context(), records...)))
		}
	}
}

func TestConflictsDoNotDisturbOtherAppends(t *testing.T) {
	eachMode(t, func(t *testing.T, options *client.Options) {
		s := start(t, nil)
		log := connect(t, s.Addr, options).Log("l")
		require.NoError(t, log.AppendAt(t.Context(), 0, record("0")))
		errs := make([]error, 30)
		var group sync.WaitGroup
		for i := range errs {
			group.Go(func() { errs[i] = log.AppendAt(t.Context(), 0, record("late")) })
			put(t, log, fmt.Sprint(i+1))
		}
		group.Wait()
		for _, err := range errs {
			requireReason(t, reason.Conflict, err)
		}
		require.Equal(t, numbers(31), contents(t, s))
	})
}

func TestProducerGoesOnInALogThatWasMadeAgain(t *testing.T) {
	eachMode(t, func(t *testing.T, options *client.Options) {
		s := start(t, nil)
		c := connect(t, s.Addr, options)
		put(t, c.Log("l"), "old", "older")
		require.NoError(t, c.DeleteLog(t.Context(), "l"))
		must(c.CreateLog(t.Context(), "l", nil))
		putAsync(t, c.Log("l"), numbers(50)...)
		require.NoError(t, c.Log("l").Flush(t.Context()))
		require.Equal(t, numbers(50), contents(t, s))
	})
}

func TestAppendToAMissingLogFailsForCertain(t *testing.T) {
	eachMode(t, func(t *testing.T, options *client.Options) {
		c := connect(t, start(t, nil).Addr, options)
		for _, p := range putAsync(t, c.Log("m"), numbers(20)...) {
			requireReason(t, reason.NoSuchLog, errorOf(p.Wait(t.Context())))
		}
		requireReason(t, reason.NoSuchLog, errorOf(c.Log("l").Partition(1).Append(t.Context(), record("x"))))
		must(c.CreateLog(t.Context(), "m", nil))
		put(t, c.Log("m"), "x")
	})
}

func TestFencedProducerStaysFenced(t *testing.T) {
	s := start(t, nil)
	old, successor := connect(t, s.Addr, modes["named"]), connect(t, s.Addr, modes["named"])
	put(t, old.Log("l"), "0")
	require.NoError(t, successor.InitProducer(t.Context()))
	for range 2 {
		require.NoError(t, old.InitProducer(t.Context()))
		requireReason(t, reason.Fenced, errorOf(old.Log("l").Append(t.Context(), record("zombie"))))
	}
	put(t, successor.Log("l"), "1")
	require.Equal(t, numbers(2), contents(t, s))
}

func TestCancelBeforeSendingWithdrawsTheAppend(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, nil).Log("l")
	put(t, log, "0")
	p.hold(up)
	for i := range 5 { // They fill the window.
		putAsync(t, log, fmt.Sprint("held", i))
		p.awaitHeld(fmt.Sprint("held", i))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.Equal(t, context.DeadlineExceeded, errorOf(log.Append(ctx, record("withdrawn"))))
	p.hangUp()
	put(t, log, "1")
	require.Equal(t, []string{"0", "held0", "held1", "held2", "held3", "held4", "1"}, contents(t, s))
}

func TestCancelAfterSendingLeavesTheOutcomeUnknown(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, nil).Log("l")
	put(t, log, "0")
	p.hold(up)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- errorOf(log.Append(ctx, record("held"))) }()
	p.awaitHeld("held")
	cancel()
	err := <-result
	requireReason(t, reason.UnknownOutcome, err)
	require.ErrorIs(t, err, context.Canceled)
	p.hangUp()
	put(t, log, "1")
	require.Equal(t, []string{"0", "held", "1"}, contents(t, s))
}

func TestFullBufferBlocksUntilThereIsRoom(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, &client.Options{BufferBytes: 1}).Log("l")
	put(t, log, "0")
	p.hold(up)
	first := putAsync(t, log, "1")[0]
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.Equal(t, context.DeadlineExceeded, errorOf(log.AppendAsync(ctx, record("no room"))))
	requireReason(t, reason.UnknownOutcome, errorOf(first.Wait(ctx)))
	requireReason(t, reason.UnknownOutcome, log.Flush(ctx))
	p.hangUp()
	put(t, log, "2")
	require.EqualValues(t, 1, must(first.Wait(ctx)), "a result wins over a context that has ended")
	require.Equal(t, numbers(3), contents(t, s))
}
