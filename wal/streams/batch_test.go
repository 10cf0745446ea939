package streams

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBatchHasOnePartForEachStream(t *testing.T) {
	const sameBit = 64 * uint64(len(idFilter{}))
	all := []*Stream{{id: 1}, {id: 2}, {id: 1 + sameBit}, nil, {id: 3}}
	var b Batch
	for range 2 {
		b.Create("new", 1)
		for i, st := range all {
			b.Stream(st).Add(nil)
			require.Equal(t, 1, b.Stream(all[i/2]).Len())
		}
		for i, st := range all {
			require.Same(t, b.parts[1+i], b.Stream(st))
		}
		b.Reset()
	}
}
