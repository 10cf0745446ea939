package entry

import (
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/reason"
)

func TestABatchThatJustFillsItsBufferExpandsWithinItsCost(t *testing.T) {
	frames := framing{"zstd in several frames", Zstd, func(b []byte) []byte {
		skippable := []byte("\x50\x2a\x4d\x18\x03\x00\x00\x00tea")
		return slices.Concat(zstdWindow(21)(b[:9]), skippable, franz(kgo.ZstdCompression())(b[9:]))
	}}
	for _, f := range append(slices.Clone(framings[1:]), frames) {
		for _, size := range []int{1 << 20, 1<<20 + 1} {
			records := encoded(kmsg.Record{Value: make([]byte, size-11)})
			require.Equal(t, size, len(records))
			batch := f.wrap(1, records)
			cost := ExpansionCost(stored(Batch{Codec: Kafka, Count: 1, Payload: batch}))
			runtime.GC() // empties the pools
			var err error
			const decoder = 512 << 10 // one of zstd may be new
			require.Less(t, allocated(func() { _, _, err = FromKafka(batch) }), uint64(cost+decoder), f.name)
			require.NoError(t, err, f.name)
			require.Less(t, cost, 11<<20, f.name)
		}
	}
}

func TestABatchThatUnderstatesItsSizeGetsNoMoreMemory(t *testing.T) {
	batch := framing{"gzip", Gzip, func(b []byte) []byte {
		b = franz(kgo.GzipCompression())(b)
		return le.AppendUint32(b[:len(b)-4], 1)
	}}.batch(kmsg.Record{Value: make([]byte, 1<<20)})
	var err error
	require.Less(t, allocated(func() { _, _, err = FromKafka(batch) }), uint64(256<<10))
	require.Equal(t, reason.Invalid, reason.Of(err))
}
