package partition

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/entry"
)

func TestProducersAreForgotten(t *testing.T) {
	all := producers{}
	batch := func(id uint64, at time.Duration) entry.Header {
		return entry.Header{Count: 1, Base: id, Time: at.Milliseconds(), Producer: entry.Producer{ID: id}}
	}
	for id := range uint64(maxProducers + 1) {
		all.apply(batch(id+1, 0), 0)
	}
	require.Len(t, all, maxProducers+1-maxProducers/8)
	require.Zero(t, all[maxProducers/8])
	require.NotZero(t, all[maxProducers/8+1])

	all.apply(batch(1, ProducerLife), 0)
	require.NotZero(t, all[maxProducers])
	all.apply(batch(2, ProducerLife+time.Hour), ProducerLife.Milliseconds())
	require.Len(t, all, 2)
}

func TestSequenceWraps(t *testing.T) {
	p := producer{}.with(entry.Header{Count: 3, Producer: entry.Producer{Sequence: entry.MaxSequence}})
	original, err := p.check("", entry.Producer{Sequence: 2}, 1)
	require.NoError(t, err)
	require.Nil(t, original)
}

func FuzzCheckpoint(f *testing.F) {
	s := EmptyState()
	s.apply(entry.Header{Count: 2, Producer: entry.Producer{ID: 7}}, 0)
	f.Add(encodeCheckpoint(s, "me")[checkpointHeader:])
	f.Fuzz(func(t *testing.T, message []byte) {
		decodeCheckpoint(message, "me")
		if s, err := decodeCheckpoint(frameCheckpoint(message), "me"); err == nil {
			again, err := decodeCheckpoint(encodeCheckpoint(s, "me"), "me")
			require.NoError(t, err)
			require.Equal(t, s.Position, again.Position)
		}
	})
}
