package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// journaled returns a file system with the closed log data/log, and its journal.
func journaled(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	j := must(journal.Open("data", &journal.Options{FS: fsys, Sharing: journal.Always}))
	l := must(wal.Open("data/log", &wal.Options{FS: j.FS(), SegmentSize: 8 << 10}))
	appendAll(t, l, "one", "two")
	require.NoError(t, l.Close())
	require.NoError(t, j.Close())
	return fsys
}

func TestJournalThatCannotBeReadFailsTheCommand(t *testing.T) {
	for _, line := range []string{"verify data/log", "dump data/log", "backup data/log copy"} {
		inStillTime(t, func(t *testing.T) {
			args := strings.Fields(line)
			require.Equal(t, exitSound, walctl(journaled(t), "", args...).exit, line)

			unreadable := memfs.NewFaulty(journaled(t))
			unreadable.Set(memfs.Fault{Sticky: true, Match: func(c vfs.Call) bool {
				return c.Op == vfs.ReadAt && strings.Contains(c.Name, journal.Dir)
			}})
			damaged := journaled(t)
			zero(t, damaged, "data/journal/FRONT", 0, 8192)
			for want, fsys := range map[int]vfs.FS{exitError: unreadable, exitCorrupt: damaged} {
				r := walctl(fsys, "", args...)
				require.Contains(t, r.errors, "its journal cannot be read", line)
				require.Equal(t, want, r.exit, line)
			}
			for _, command := range []string{"verify", "repair"} {
				require.NotContains(t, walctl(damaged, "", command, "data/journal").errors, "its journal cannot be read")
			}
		})
	}
}
