package cluster

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

func (s *station) callOnLine(to *station) error {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second) // well below the time after which a line is idle
	defer cancel()
	_, err := s.Call(ctx, to.peer, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Transaction{Transaction: new(peerpb.TransactionCall)}})
	return err
}

func TestCallsShareALineAndDoNotWaitForOneAnother(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, between *pipes) {
		var dials, calls atomic.Int32
		a.config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return between.dial(ctx, network, address)
		}
		require.NoError(t, a.callOnLine(b))
		release := make(chan struct{})
		b.answer = func(context.Context) {
			if calls.Add(1) <= 100 {
				<-release
			}
		}
		var slow sync.WaitGroup
		for range 100 {
			slow.Go(func() { assert.NoError(t, a.callOnLine(b)) })
		}
		synctest.Wait()
		require.NoError(t, a.callOnLine(b))
		close(release)
		slow.Wait()
		require.EqualValues(t, 1, dials.Load())
	})
}

func TestALineThatHasLostBytesIsReplaced(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, between *pipes) {
		require.NoError(t, a.callOnLine(b))
		between.dark.Store(true)
		require.ErrorIs(t, a.callOnLine(b), context.DeadlineExceeded)
		between.dark.Store(false)
		require.NoError(t, a.callOnLine(b))
	})
}

func TestACallGetsANewLineAfterAnIdleOne(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		require.NoError(t, a.callOnLine(b))
		time.Sleep(3 * idleAfter)
		require.NoError(t, a.callOnLine(b))
	})
}

func TestTheEndOfALineWakesItsCalls(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		b.answer = func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
		}
		failed := make(chan error)
		go func() { failed <- a.callOnLine(b) }()
		synctest.Wait()
		b.Close()
		require.ErrorContains(t, <-failed, "no answer")
	})
}
