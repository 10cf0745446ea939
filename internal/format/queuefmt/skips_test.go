package queuefmt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestSkipsTranslateBothWays(t *testing.T) {
	skips := Skips{{LSN: 3, ID: 10}, {LSN: 5, ID: 20}}
	for lsn, id := range map[segment.LSN]segment.LSN{1: 1, 2: 2, 3: 10, 4: 11, 5: 20, 7: 22} {
		require.Equal(t, id, skips.ID(lsn))
		back, ok := skips.LSN(id)
		require.True(t, ok)
		require.Equal(t, lsn, back)
	}
	for id, next := range map[segment.LSN]segment.LSN{3: 3, 9: 3, 12: 5, 19: 5} {
		lsn, ok := skips.LSN(id)
		require.False(t, ok)
		require.Equal(t, next, lsn)
	}
}

func TestANewSkipKeepsOnlyThoseThatItemsNeed(t *testing.T) {
	skips := Skips{{3, 10}, {5, 20}, {8, 30}}
	require.Equal(t, Skips{{3, 10}, {5, 20}, {8, 30}, {9, 40}}, skips.With(Skip{9, 40}, 4))
	require.Equal(t, Skips{{5, 20}, {8, 40}}, skips.With(Skip{8, 40}, 5))
	require.Equal(t, Skips{{8, 40}}, skips.With(Skip{8, 40}, 8))
}

func TestBeyondMaxSkipsAllItemsGetNewIDs(t *testing.T) {
	var skips Skips
	for n := range segment.LSN(MaxSkips) {
		skips = skips.With(Skip{n + 2, 100 * (n + 1)}, 1)
	}
	require.Len(t, skips, MaxSkips)
	require.Equal(t, Skips{{1, 1 << 20}}, skips.With(Skip{MaxSkips + 2, 1 << 20}, 1))
}

func TestOnlyALedgerWithSkipsHasVersion2(t *testing.T) {
	l := worked
	l.Skips = Skips{{LSN: 9, ID: 100}}
	require.Equal(t, magic+"\x02"+workedBytes[len(magic)+1:]+"\x01\x09\x64", string(l.Encode()))
	got, err := ParseLedger(l.Encode())
	require.NoError(t, err)
	require.Equal(t, l, got)
	for _, l.Skips = range []Skips{{{0, 5}}, {{9, 9}}, {{9, 100}, {9, 200}}, {{9, 100}, {12, 103}}} {
		_, err := ParseLedger(l.Encode())
		require.ErrorIs(t, err, segment.ErrCorrupt)
	}
}
