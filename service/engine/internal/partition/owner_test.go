package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestProposalsPassTheirProducerOnToItsOwner(t *testing.T) {
	m := openOn(t, waltest.New(512))
	owned := func(n int) Conditions { return Conditions{Producer: sequence(uint32(n)).Producer, Owner: 1} }
	for n, allowed := range []bool{false, true, false, true} { // the third is at a leader that lags
		m.env.AllowsOwners = func() bool { return allowed }
		m.propose(owned(n))
	}
	for n := range 4 {
		require.True(t, m.propose(owned(n)).Result().Duplicate)
	}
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
	require.Equal(t, dedup.Table{{ID: 7, Owner: 9}: dedup.Producer{}.With(e.Header)}, s.producers)
}
