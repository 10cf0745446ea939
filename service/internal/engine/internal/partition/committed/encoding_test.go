package committed

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/entry"
)

func FuzzCheckpoint(f *testing.F) {
	s := Empty()
	s.Apply(entry.Entry{Header: entry.Header{Count: 2, Producer: entry.Producer{ID: 7}, Transaction: 1}})
	f.Add(EncodeCheckpoint(s, "me")[checkpointHeader:])
	f.Fuzz(func(t *testing.T, message []byte) {
		DecodeCheckpoint(message, "me")
		if s, err := DecodeCheckpoint(frameCheckpoint(message), "me"); err == nil {
			again, err := DecodeCheckpoint(EncodeCheckpoint(s, "me"), "me")
			require.NoError(t, err)
			require.Equal(t, s.Position, again.Position)
		}
	})
}

// Never change these bytes: every later release must read them. Producer 7 has the owner 9.
const (
	storedOwnedEntry = "0101012201000000" + "0100000000000000" + "0000000000000000" + "e803000000000000" + "e803000000000000" +
		"0700000000000000" + "0000000000000000" + "0900000000000000" + "0a03120121"
	storedOwnedState = "08011801" + "3a12" + "0807" + "1a05100120d00f" + "210900000000000000"
)

func TestStoredOwnersOpenWhole(t *testing.T) {
	data, _ := hex.DecodeString(storedOwnedEntry)
	e, err := entry.Decode(data)
	require.NoError(t, err)
	require.Equal(t, data, e.Append(nil))
	require.Len(t, data, e.Size())
	_, err = entry.Decode(data[:60])
	require.ErrorIs(t, err, entry.ErrMalformed)

	data, _ = hex.DecodeString(storedOwnedState)
	s, err := DecodeSnapshot(data)
	require.NoError(t, err)
	require.Equal(t, dedup.Table{{ID: 7, Owner: 9}: dedup.Producer{}.With(e.Header)}, s.Producers)
}
