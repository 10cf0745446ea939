package stream

import (
	"encoding/binary"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// FuzzReader reads any bytes. What it accepts, it reads again from what it has written of it. With
// sums, the checksums of the items are made right first.
func FuzzReader(f *testing.F) {
	for _, json := range []bool{false, true} {
		f.Add(false, seed(json))
	}
	f.Add(true, seed(false))
	f.Fuzz(func(t *testing.T, sums bool, b []byte) {
		if sums {
			fixSums(b)
		}
		list, next, err := readAll(b)
		if err != io.EOF {
			return
		}
		if next == 0 || len(list) == 0 {
			return
		}
		for _, json := range []bool{false, true} {
			got, _, err := readAll(written(t, json, next, list...))
			require.Equal(t, io.EOF, err)
			require.Len(t, got, len(list))
			for i := range got {
				require.Equal(t, list[i].Kind, got[i].Kind)
				require.Equal(t, list[i].Codec, got[i].Codec)
				require.Equal(t, list[i].Data, got[i].Data)
				if got[i].Kind == recovery.PieceRecord && list[i].LSN != 0 {
					require.Equal(t, list[i].LSN, got[i].LSN)
				}
			}
		}
	})
}

func seed(json bool) []byte {
	return written(&testing.T{}, json, 11, pieces...)
}

// fixSums makes the checksum of each item right.
func fixSums(b []byte) {
	for at := len(magic); at+headSize+8 <= len(b); {
		n := int(binary.LittleEndian.Uint32(b[at:]))
		end := at + headSize + n
		if n > len(b) || end+8 > len(b) {
			return
		}
		binary.LittleEndian.PutUint64(b[end:], segment.Hash(b[at:end]))
		at = end + 8
	}
}
