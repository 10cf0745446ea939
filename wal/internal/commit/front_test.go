package commit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestTruncateFrontWritesOnlyTheAppendsBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, memfs.NewMem(), false)
		synctest.Wait()
		l.mu.Lock()
		l.push(&Entry{Data: []byte("earlier")}, nil, false)
		l.push(&Entry{Data: []byte("earlier")}, nil, false)
		l.mu.Unlock()
		require.NoError(t, l.TruncateFront(2), "the truncation has overtaken an append")
		synctest.Wait()

		l.mu.Lock()
		turn := l.take()
		l.mu.Unlock()
		truncated := make(chan error)
		go func() { truncated <- l.TruncateFront(3) }()
		synctest.Wait()
		l.mu.Lock()
		l.push(&Entry{Data: []byte("later")}, nil, false)
		l.mu.freeLead = turn
		l.passLead()
		l.mu.Unlock()
		require.NoError(t, <-truncated)
		require.EqualValues(t, 3, l.chain.First.Load())
		require.EqualValues(t, 2, l.chain.Durable.Load())

		time.Sleep(l.SyncAfter + WriteAfter)
		synctest.Wait()
		require.EqualValues(t, 3, l.chain.Durable.Load())
	})
}
