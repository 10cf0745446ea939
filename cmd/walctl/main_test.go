package main

import (
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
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

// TestMain is walctl itself if it runs under that name. So no test waits for the linker.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "walctl" {
		main()
	}
	// With the race detector, each such process would sleep for a second at its end.
	os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" { // a benchmark reports the size of the heap
		testheap.Pad(16 << 20)
	}
	m.Run()
}

func TestBadUsage(t *testing.T) {
	for line, says := range map[string]string{
		"":                          "Look at a log:",
		"list log":                  `no command "list"`,
		"help list":                 "No help topic for 'list'",
		"ls":                        "ls: got 0 arguments, want: walctl ls [options] DIR",
		"ls log other":              "got 2 arguments",
		"verify -expect x log":      `invalid value "x"`,
		"dump -q log":               "flag provided but not defined: -q",
		"dump nowhere":              "nowhere",
		"ls nowhere":                "nowhere",
		"append -batch 0 log":       "-batch is 0",
		"append -segment-size 9 x":  "SegmentSize is 9",
		"append log no-such-file":   "no-such-file",
		"dump log/FRONT":            "log/FRONT",
		"dump log/short":            "neither copy of the header",
		"append log -segment-size":  "flag needs an argument",
		"verify log/FRONT -expect=": "invalid value",
	} {
		t.Run(line, func(t *testing.T) {
			fsys := threeSegments(t)
			write(t, fsys, "log/short", []byte("TIDEMARK"))
			r := walctl(fsys, "", strings.Fields(line)...)
			require.Contains(t, r.out+r.errors, says)
			if !strings.HasPrefix(line, "dump log/") {
				require.Equal(t, 1, r.exit, "%s%s", r.out, r.errors)
			}
		})
	}
}
