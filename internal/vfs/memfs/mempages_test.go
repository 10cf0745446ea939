package memfs

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

func TestPagesHoldTheSameBytesAsASlice(t *testing.T) {
	flat, paged := NewMem(), NewPaged()
	var both [2]vfs.File
	for i, m := range []*Mem{flat, paged} {
		var err error
		both[i], err = m.Create("f")
		require.NoError(t, err)
	}
	random := rand.New(rand.NewPCG(1, 1))
	nearPage := func() int64 { return max(0, random.Int64N(8)*pageSize/2+random.Int64N(5)-2) }
	for step := range 500 {
		kind, off, n := random.IntN(5), nearPage(), nearPage()/2
		var read [2][]byte
		for i, f := range both {
			var err error
			switch kind {
			case 0:
				err = f.Truncate(off)
			case 1:
				err = f.Clear(off)
			case 2:
				err = f.Allocate(off)
			default:
				_, err = f.WriteAt(bytes.Repeat([]byte{byte(step) | 1}, int(n)), off)
			}
			require.NoError(t, err)
			read[i] = bytes.Repeat([]byte{0xfe}, int(off))
			got, _ := f.ReadAt(read[i], n) // the end of the file shows in got
			read[i] = read[i][:got]
		}
		require.True(t, bytes.Equal(read[0], read[1]), "step %d", step)
		require.Equal(t, flat.Hash(), paged.Hash(), "step %d", step)
	}
	require.Equal(t, flat.Dump(), paged.Dump())
}

func TestPagesTakeMemoryOnlyForWrittenBytes(t *testing.T) {
	f, err := NewPaged().Create("f")
	require.NoError(t, err)
	taken := func() (n int) {
		ino := f.(*memFile).ino
		for _, page := range ino.pages.at {
			n += cap(page)
		}
		return n + cap(ino.data)
	}
	require.NoError(t, f.Allocate(64<<20))
	_, err = f.WriteAt(make([]byte, 1<<20), 0)
	require.NoError(t, err)
	require.Equal(t, 1<<20, taken())
	require.NoError(t, f.Truncate(pageSize))
	require.Equal(t, pageSize, taken())
}
