package recovery

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

func TestFlippedBitIsFoundInEachCopy(t *testing.T) {
	frontFile, err := newDir(t).fs.Open("log/FRONT", vfs.ReadOnly)
	require.NoError(t, err)
	front := make([]byte, frontfile.Size)
	_, err = frontFile.ReadAt(front, 0)
	require.NoError(t, err)
	files := []struct {
		find  func(io.ReaderAt) (segment.Flip, bool, error)
		bytes []byte
	}{
		{findHeaderFlip, segment.Header{ID: 2, Salt: 7, Unit: 8}.Encode()},
		{findFrontFlip, front},
	}
	for _, file := range files {
		each := len(file.bytes) / 2
		for _, off := range []int{0, 9, 60, each - 1, each, each + 57, 2*each - 3} {
			b := bytes.Clone(file.bytes)
			clear(b[(off/each+1)%2*each:][:each]) // the other copy
			_, ok, err := file.find(bytes.NewReader(b))
			require.NoError(t, err)
			require.False(t, ok)
			want := segment.Flip{Off: int64(off), Mask: 1 << (off % 8)}
			b[off] ^= want.Mask
			got, ok, err := file.find(bytes.NewReader(b))
			require.NoError(t, err)
			require.True(t, ok, "%+v", want)
			require.Equal(t, want, got)
		}
	}
}
