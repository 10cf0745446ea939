package fuzz_test

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// rescueAllowance is what a rescue allocates whatever it reads, in bytes: a buffer for each look at a
// file.
const rescueAllowance = 16 << 20

// FuzzRescue saves what can be read of the directories of [FuzzOpenDir], and looks for repairs. It
// changes nothing, the LSNs rise, and a gap is where some are missing.
func FuzzRescue(f *testing.F) {
	for _, s := range dirSeeds() {
		if s.target == "FuzzOpenDir" {
			f.Add(s.args[1].([]byte))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		list := bases(t)
		p := &tape{data}
		d := newDirImage(list[p.below(len(list))])
		for n := 0; n < 16 && !p.done(); n++ {
			editDir(p, d, list)
		}
		d.explain(t)
		mem := d.mem(t)
		before := mem.Hash()
		bounded(t, int(mem.Used()), rescueAllowance, func() { rescue(t, mem) })
		_, err := recovery.FindRepairs(recovery.Config{FS: mem, Dir: corpusDir}, 0)
		rescueUnderstood(t, err)
		require.Equal(t, before, mem.Hash(), "a look changed something")
	})
}

func rescue(t *testing.T, mem *memfs.Mem) {
	next := segment.LSN(0)
	for p, err := range recovery.Rescue(recovery.Config{FS: mem, Dir: corpusDir}) {
		rescueUnderstood(t, err)
		if err != nil {
			return
		}
		if p.Kind == recovery.PieceMeta {
			continue
		}
		if next != 0 {
			require.Equal(t, next, p.LSN, "after a record or a gap")
		}
		if next = p.LSN + 1; p.Kind == recovery.PieceGap {
			require.Error(t, p.Why)
			next = p.Last + 1 // after Unknown comes nothing
		}
	}
}

func rescueUnderstood(t *testing.T, err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, segment.ErrVersion) {
		require.NoError(t, err)
	}
}
