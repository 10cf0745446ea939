package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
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
