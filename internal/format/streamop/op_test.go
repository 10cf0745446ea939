package streamop

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

// The bytes follow from the package comment. They never change.
func TestOpsHaveTheBytesOfTheFormat(t *testing.T) {
	places := []Place{{Pos: 70, Size: 3}, {Pos: 68, Size: 64, Joined: true}, {}}
	description := Description{Rewinds: 2, Name: "n", Meta: []byte("m")}
	for _, c := range []struct {
		op            Op
		record, brief string
	}{
		{Op{Kind: Append, Joined: true, Stream: 300, LSN: 5, Body: []byte("ab")}, "\x81\xac\x02\x05ab", "\x81\xac\x02\x05\x02"},
		{Op{Kind: Move, Stream: 1, LSN: 5, Arg: 9, Body: []byte("ab")}, "\x02\x01\x05\x09ab", "\x02\x01\x05\x09\x02"},
		{Op{Kind: Meta, Stream: 1, Body: []byte("ab")}, "\x03\x01ab", "\x03\x01\x02ab"},
		{Op{Kind: Front, Stream: 1, LSN: 5}, "\x04\x01\x05", "\x04\x01\x05\x00"},
		{Op{Kind: Back, Stream: 1, LSN: 5}, "\x05\x01\x05", "\x05\x01\x05\x00"},
		{Op{Kind: Reset, Stream: 1, LSN: 5}, "\x06\x01\x05", "\x06\x01\x05\x00"},
		{Op{Kind: Delete, Stream: 1}, "\x07\x01", "\x07\x01\x00"},
		{Op{Kind: Describe, Stream: 1, LSN: 5, Arg: 9, Body: description.Append(nil)}, "\x08\x01\x05\x09\x02\x01nm", "\x08\x01\x05\x09\x04\x02\x01nm"},
		{Op{Kind: Places, Stream: 1, LSN: 5, Body: AppendPlaces(nil, places)}, "\x09\x01\x05\x8c\x01\x06\x03\x81\x01\x87\x01\x00", "\x09\x01\x05\x09\x8c\x01\x06\x03\x81\x01\x87\x01\x00"},
		{Op{Kind: Recap, LSN: 5, Arg: 4, Body: []byte("\x0c\x00")}, "\x0a\x05\x04\x0c\x00", "\x0a\x05\x04\x02"},
		{Op{Kind: Pad, Body: []byte{0, 0}}, "\x0b\x00\x00", "\x0b\x02"},
		{Op{Kind: Lost}, "\x0c", "\x0c\x00"},
	} {
		require.Equal(t, c.record, string(c.op.AppendHeader(nil))+string(c.op.Body))
		require.Equal(t, c.brief, string(c.op.AppendBrief(nil)))
		var o Op
		require.NoError(t, o.Decode([]byte(c.record)))
		require.Equal(t, c.brief, string(o.AppendBrief(nil)))
		rest, err := o.DecodeBrief([]byte(c.brief + "rest"))
		require.NoError(t, err)
		require.Equal(t, "rest", string(rest))
		require.Equal(t, len(c.op.Body), o.Size)
		for n := range len(c.brief) {
			_, err := o.DecodeBrief([]byte(c.brief[:n]))
			require.ErrorIs(t, err, ErrMalformed, "%d bytes of %v", n, c.op.Kind)
		}
	}
	gotPlaces, err := DecodePlaces(nil, AppendPlaces(nil, places))
	require.NoError(t, err)
	require.Equal(t, places, gotPlaces)
	gotDescription, err := DecodeDescription(description.Append(nil))
	require.NoError(t, err)
	require.Equal(t, description, gotDescription)
}

func TestRootHasTheBytesOfTheFormat(t *testing.T) {
	const meta = "tmstream\x01\x02\x09\x08\x03"
	root, err := DecodeRoot([]byte(meta))
	require.NoError(t, err)
	require.Equal(t, Root{Start: 2, Recap: 9, Covered: 8, Next: 3}, root)
	require.Equal(t, meta, string(root.Append(nil)))
	_, err = DecodeRoot([]byte("tmstream\x02"))
	require.ErrorIs(t, err, segment.ErrVersion)
}
