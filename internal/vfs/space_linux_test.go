package vfs

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestSpaceIsCountedInFragments(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{"virtiofs": {Bsize: 1 << 20, Frsize: 4096}, "no f_frsize": {Bsize: 4096}} {
		st.Blocks, st.Bfree, st.Bavail = 1000, 300, 250
		space, err := statSpace(&st)
		require.NoError(t, err)
		require.Equal(t, Space{Free: 250 * 4096, Total: 1000 * 4096}, space, name)
	}
}
