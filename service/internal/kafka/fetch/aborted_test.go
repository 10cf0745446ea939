package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// abortedSince is a cursor at a batch of the transaction that has begun at that offset.
type abortedSince struct {
	engine.Cursor
	first uint64
}

func (c abortedSince) Aborted() (uint64, bool) { return c.first, true }

func TestAResultWithAnAbortEndsBeforeACompactedBatch(t *testing.T) {
	var s source
	tail := entry.Entry{Header: entry.Header{Producer: entry.Producer{ID: 7}}}
	compacted := tail
	compacted.Compacted = true
	require.False(t, s.mayLackMarker(compacted))

	for _, first := range []uint64{0, 0, 5} {
		s.noteAborted(abortedSince{first: first}, tail)
	}
	require.Equal(t, []abortedTransaction{{ProducerID: 7}, {ProducerID: 7, FirstOffset: 5}}, s.result.AbortedTransactions)
	require.False(t, s.mayLackMarker(tail))
	require.True(t, s.mayLackMarker(compacted))
}

// notAborted is a cursor at a batch of no aborted transaction.
type notAborted struct{ engine.Cursor }

func (notAborted) Aborted() (uint64, bool) { return 0, false }

func TestAListedAbortBeginsAfterTheCompactedBatches(t *testing.T) {
	var s source
	s.noteAborted(notAborted{}, entry.Entry{Header: entry.Header{Compacted: true, Base: 1, Count: 3}})
	s.noteAborted(abortedSince{first: 2}, entry.Entry{Header: entry.Header{Base: 4, Count: 1, Producer: entry.Producer{ID: 7}}})
	require.Equal(t, []abortedTransaction{{ProducerID: 7, FirstOffset: 4}}, s.result.AbortedTransactions)
}
