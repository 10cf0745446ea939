package etcdraft_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
)

func FuzzDecodeMeta(f *testing.F) {
	g, _ := created(f, "group")
	require.NoError(f, g.of("group").Save(etcdraft.NewGroup(voters(1), nil)))
	meta := must(g.Set().Stream("group")).Meta()
	for n := range len(meta) + 1 {
		f.Add(meta[:n])
	}
	f.Add([]byte("etcdraft/1\n" + strings.Repeat("\x00", 12)))
	f.Fuzz(func(t *testing.T, meta []byte) {
		m, err := etcdraft.DecodeMeta(meta)
		if err != nil {
			require.True(t, errors.Is(err, etcdraft.ErrForeign) || errors.Is(err, wal.ErrVersion) || errors.Is(err, wal.ErrCorrupt), err)
			return
		}
		require.True(t, slices.IsSorted([]uint64{m.Compacted, m.Snapshot, m.Commit, m.Last}), "%+v", m)
	})
}
