package storage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredListOfFilelessPartitionsSurvivesAFlippedBit(t *testing.T) {
	stored := strings.Repeat("5 tidemark/1 server abc log 7 0cc3dfc6\n", 2) // never change it
	d := New(Options{Memory: 1})
	d.identity.Store(&Identity{ServerID: "abc"})
	require.Zero(t, d.Fileless(8).decode([]byte(stored)).Int64(), "the list of another log counts")
	for bit := range 8 * len(stored) {
		data := []byte(stored)
		data[bit/8] ^= 1 << (bit % 8)
		require.EqualValues(t, 0b101, d.Fileless(7).decode(data).Int64())
	}
}
