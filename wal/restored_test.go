package wal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefuseRestoredRefusesABackupUntilAProgramAcceptsIt(t *testing.T) {
	fsys := NewMemFS()
	l, err := Open("log", &Options{FS: fsys})
	require.NoError(t, err)
	_, err = l.Checkpoint("backup")
	require.NoError(t, err)
	require.NoError(t, l.Close())

	for _, c := range []struct {
		refuses bool
		want    error
	}{{true, ErrRestored}, {true, ErrRestored}, {false, nil}, {true, nil}} {
		l, err := Open("backup", &Options{FS: fsys, RefuseRestored: c.refuses})
		require.ErrorIs(t, err, c.want)
		if err == nil {
			require.Equal(t, !c.refuses, l.Recovery().Copy)
			require.NoError(t, l.Close())
		}
	}
}
