package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestEachRowHasItsVerdict(t *testing.T) {
	rows := map[Verdict]string{Sound: "@F @K", Unproved: "@G @L", Torn: "@H @I @M", Leftover: "@O @P", Corrupt: "@A @B @C @D @E @J @N"}
	everyFacts(func(f Facts) {
		row := Decide(f)
		require.Contains(t, rows[row.Verdict], row.Label)
		require.NotEmpty(t, row.Label)

		f.File = FileUnreadable
		require.Equal(t, Row{Verdict: Unreadable, Action: Refuse, Why: "the file cannot be read"}, Decide(f))
	})
}

func TestHasMetaSaysWhetherAMetaIsInForce(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().mark()
	require.False(t, d.plan(Strict).Last.HasMeta)
	a.batch("vote", 1).sync().mark()
	last := d.plan(Strict).Last
	require.True(t, last.HasMeta)
	require.Equal(t, "vote", string(last.Meta))
}

func TestFlippedListsNoBitThatTheRecoveryLeaves(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().group(1).sync()
	a.rot(a.start(1) + segment.GroupHeaderSize + segment.FrameHeaderSize)
	p := d.plan(Strict)
	require.Equal(t, LSN(2), p.Report.Last)
	require.Equal(t, []Place(nil), p.Report.Flipped)
	require.Empty(t, p.Last.Flips)
}

func TestALiteralOfScanHasItsPin(t *testing.T) {
	s := Scan{ID: 7, Header: segment.Header{Salt: 8}, End: 5000, EndFrame: 5000, EndChain: 9, EndLSN: 10}
	require.Equal(t, segment.Pin{ID: 7, Salt: 8, Length: 5000, Durable: 5000, Chain: 9, Last: 10}, s.Pin())
}
