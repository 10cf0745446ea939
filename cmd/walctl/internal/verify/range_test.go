package verify

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// randomSpans returns spans below LSN 64, and a bit for each of their records.
func randomSpans(r *rand.Rand) (s spans, bits uint64) {
	for range r.IntN(5) {
		first, last := 1+r.Uint64N(63), r.Uint64N(64)
		s = s.with(segment.LSN(first), segment.LSN(last))
		for lsn := first; lsn <= last; lsn++ {
			bits |= 1 << lsn
		}
	}
	return s, bits
}

func bitsOf(s spans) (bits uint64) {
	for _, span := range s {
		for lsn := span.First; lsn <= span.Last; lsn++ {
			bits |= 1 << lsn
		}
	}
	return bits
}

func TestSpansAreSetsOfRecords(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		have, haveBits := randomSpans(r)
		lost, lostBits := randomSpans(r)
		require.Equal(t, haveBits, bitsOf(have), have)
		require.Equal(t, haveBits&^lostBits, bitsOf(have.without(lost)), "%v without %v", have, lost)
		require.Equal(t, haveBits&^lostBits&(1<<40-1), bitsOf(have.without(lost.with(40, recovery.Unknown))))
	}
}

func FuzzParseLoss(f *testing.F) {
	for _, text := range []string{"none", "3-6", "9-,1-2", "1-2,3-4", "0-", "6-3", "-", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		loss, err := ParseLoss(text)
		if err != nil {
			return
		}
		again, err := ParseLoss(loss)
		require.NoError(t, err)
		require.Equal(t, loss, again)
	})
}
