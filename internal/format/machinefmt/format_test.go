package machinefmt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestRootOfANewerFormatIsNoDamage(t *testing.T) {
	meta := Root{Kind: InLog}.Append(nil)
	meta[len(magic)]++
	_, err := ParseRoot(append(meta, "more"...))
	require.ErrorIs(t, err, segment.ErrVersion)
}

func TestRootsThatNoMachineWritesAreRefused(t *testing.T) {
	for _, r := range []Root{
		{},
		{Kind: InLog, Size: 1},
		{Kind: InStore, First: 1, Last: 1},
		{Kind: InLog, Covered: 1, First: 1, Last: 1},
		{Kind: InLog, First: 2, Last: 1},
		{Kind: InLog, First: 1, Last: 1, Size: -1},
	} {
		_, err := ParseRoot(r.Append(nil))
		require.ErrorIs(t, err, segment.ErrCorrupt, "%+v", r)
	}
}

// Any bytes are a record of the user. Bytes that parse have only that one encoding.
func FuzzMachineFormat(f *testing.F) {
	f.Add(Root{Kind: InLog, Covered: 7, First: 8, Last: 10, Size: 99}.Append(nil))
	f.Add(append(AppendChunkHeader(nil, 7, 50), "data"...))
	f.Add(End())
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseRecord(Escape(b))
		require.NoError(t, err)
		require.Equal(t, Record{Data: b}, r)

		if root, err := ParseRoot(b); err == nil {
			require.Equal(t, b, root.Append(nil))
		}
		r, err = ParseRecord(b)
		switch {
		case err != nil:
			require.ErrorIs(t, err, segment.ErrCorrupt)
		case r.IsEnd:
			require.Equal(t, b, End())
		case r.IsChunk:
			require.Equal(t, b, append(AppendChunkHeader(nil, r.Covered, r.Offset), r.Data...))
		default:
			require.Equal(t, b, Escape(r.Data))
		}
	})
}
