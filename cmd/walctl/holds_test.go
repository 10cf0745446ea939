package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestHolds(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		for range 3 {
			appendAll(t, l, "a", "b")
			require.NoError(t, l.Rotate())
		}
		_, err := l.Hold("follower b", 2)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		_, err = l.Hold("backup", 4)
		require.NoError(t, err)
		s := session(fsys, "holds log")
		require.NoError(t, l.TruncateFront(6))
		synctest.Wait() // for the file
		s += session(fsys, "holds log", "holds -json log", "verify log", "ls log")
		write(t, fsys, "log/HOLDS", []byte("hold 7\n"))
		s += session(fsys, "holds log")
		write(t, fsys, "log/HOLDS", nil)
		s += session(fsys, "holds log")
		require.NoError(t, l.Close())
		s += session(fsys, "holds log", "holds -json log")
		golden(t, "holds", s)
	})
}
