package entry

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// skims reports whether skimKafka accepts n records. If so, the scanner must accept them too, with the same result.
func skims(t *testing.T, records []byte, n uint32, base int64) bool {
	want := Batch{Count: n, MinTime: math.MaxInt64, MaxTime: math.MinInt64}
	got := want
	accepted := got.skimKafka(records, base)
	if accepted {
		batch := plain.wrap(int(n), records, func(b *kmsg.RecordBatch) { b.FirstTimestamp = base })
		s := scan(Entry{Header{Kind: KindRecords, Codec: Kafka, Count: n}, batch})
		defer s.close()
		for s.next() {
			want.MaxRecord = max(want.MaxRecord, s.size)
			want.noteTime(s.time, s.untimed)
		}
		require.NoError(t, s.cause, "the skim has accepted % x", records)
	}
	require.Equal(t, want, got)
	return accepted
}

var usualRecords = encoded(
	kmsg.Record{Key: []byte("k"), TimestampDelta64: -1 << 20},
	kmsg.Record{Value: []byte{0, 0}, TimestampDelta64: 1<<20 - 1},
	kmsg.Record{Key: []byte{}, Value: []byte{}, TimestampDelta64: 100},
)

func TestSkimAcceptsOnlyWhatTheScannerAccepts(t *testing.T) {
	require.True(t, skims(t, usualRecords, 3, baseTime))
	require.True(t, skims(t, encoded(kmsg.Record{Value: make([]byte, 100_000)}), 1, baseTime))
	require.False(t, skims(t, usualRecords, 2, baseTime))
	require.False(t, skims(t, usualRecords, 4, baseTime))
	require.False(t, skims(t, encoded(kmsg.Record{TimestampDelta64: 1 << 33}), 1, baseTime))
	for _, base := range []int64{math.MinInt64, absent, 1<<20 - 1, 1 << 20, math.MaxInt64 - 1<<20, math.MaxInt64} {
		skims(t, usualRecords, 3, base)
	}
	for at := range usualRecords {
		require.False(t, skims(t, usualRecords[:at], 3, baseTime))
		changed := slices.Clone(usualRecords)
		for value := range 256 {
			changed[at] = byte(value)
			skims(t, changed, 3, baseTime)
		}
	}
}
