package dedup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

func TestProducersAreForgotten(t *testing.T) {
	all := Table{}
	batch := func(id uint64, at time.Duration) entry.Header {
		return entry.Header{Count: 1, Base: id, Time: at.Milliseconds(), Producer: entry.Producer{ID: id}}
	}
	for id := range uint64(maxProducers + 1) {
		all.Apply(batch(id+1, 0), 0)
	}
	require.Len(t, all, maxProducers+1-maxProducers/8)
	require.Zero(t, all[Key{ID: maxProducers / 8}])
	require.NotZero(t, all[Key{ID: maxProducers/8 + 1}])

	all.Apply(batch(1, Life), 0)
	require.NotZero(t, all[Key{ID: maxProducers}])
	all.Apply(batch(2, Life+time.Hour), Life.Milliseconds())
	require.Len(t, all, 2)
}

func TestSequenceWraps(t *testing.T) {
	p := Producer{}.With(entry.Header{Count: 3, Producer: entry.Producer{Sequence: entry.MaxSequence}})
	original, err := p.Check("", entry.Producer{Sequence: 2}, 1)
	require.NoError(t, err)
	require.Nil(t, original)
}

func TestTheOwnerWithMostProducersLosesSome(t *testing.T) {
	all := Table{}
	for i, owner := range []uint64{1, 2, 2, 2, 2} {
		all.Apply(entry.Header{Count: 1, Base: uint64(i), Owner: owner, Producer: entry.Producer{ID: uint64(i + 1)}}, 0)
	}
	all.evict(3)
	require.Len(t, all, 2)
	require.Contains(t, all, Key{ID: 1, Owner: 1})
	require.Contains(t, all, Key{ID: 5, Owner: 2})
}
