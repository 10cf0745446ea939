package queue_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/codectest"
	"github.com/tidemark/tidemark/internal/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// The sample has format 1. The plain queue was not closed, and has its last save in the file LEDGER.
func TestStoredQueuesOpenWhole(t *testing.T) {
	dir := sample.Unpack(t, "b8ff3b19-queues", "7ef1cae617edd41c3232a5ed37c3586830604f036871e5a13c423144b5628984")
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	for name, codec := range map[string]*wal.Codec{"plain": nil, "encrypted": codec} {
		q, err := queue.Open(filepath.Join(dir, name), &queue.Options{Log: wal.Options{Codec: codec}})
		require.NoError(t, err)
		r := &rig{Queue: q, t: t}
		r.put(1, 100)
		s := r.stats()
		require.Equal(t, 1, s.Consumers[0].Delayed)
		require.EqualValues(t, 2, s.Consumers[1].Dropped)
		require.Equal(t, "2027-01-02", s.Oldest.UTC().Format(time.DateOnly))
		require.Equal(t, queue.Item{ID: 2, Data: dataOf(2, 100), Time: s.Oldest, Attempts: 3}, r.next("a"))
		require.Equal(t, span(5, 7), r.take("a"))
		require.Equal(t, span(3, 7), r.take("b"))
		require.NoError(t, q.Close())
	}
}
