package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/entry"
)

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
