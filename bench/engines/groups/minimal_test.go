package main

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/format/streamop"
)

func TestMinimalStoresTheSameAsEtcdraft(t *testing.T) {
	data := make([]byte, 4*entrySize)
	rand.Read(data)
	require.Equal(t, stored(t, onTidemark, data), stored(t, onMinimal, data))
}

// stored returns the meta and the records of each group, after enough steps for two recaps.
func stored(t *testing.T, target string, data []byte) (all []string) {
	dir, step := t.TempDir(), make([]save, 2*compactEvery)
	s, err := load{groups: len(step), writers: 1}.open(target, dir)
	require.NoError(t, err)
	for index := uint64(1); index <= 20; index++ {
		for group := range step {
			step[group] = saveOf(group, index, data)
		}
		require.NoError(t, s.step(step))
	}
	require.NoError(t, s.settle())
	require.NoError(t, s.Close())

	g, err := etcdraft.OpenGroups(dir, nil)
	require.NoError(t, err)
	defer g.Close()
	root, err := streamop.DecodeRoot(g.Set().Log().Meta())
	require.NoError(t, err)
	require.NotZero(t, root.Recap)
	for _, st := range g.Set().Streams() {
		const afterGroup = len("etcdraft/g1\n") + 8 // the number of a group is random
		all = append(all, st.Name(), string(st.Meta()[afterGroup:]))
		for r, err := range st.Records(st.FirstLSN()) {
			require.NoError(t, err)
			all = append(all, string(r.Data))
		}
	}
	return all
}
