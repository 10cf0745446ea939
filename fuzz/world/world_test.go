//go:build linux

package main

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// controls are broken promises that a scene must see.
var controls = []situation{
	{"a lost record", func(s *scene) {
		s.open(small)
		s.append(10)
		s.acked[11] = record(11, 2000)
		s.reopen()
	}},
	{"a changed record", func(s *scene) {
		s.open(small)
		s.append(10)
		s.acked[7] = record(8, 2000)
		s.reopen()
	}},
	{"a record that was refused", func(s *scene) {
		s.open(small)
		s.append(10)
		delete(s.acked, 10)
		s.reopen()
	}},
	{"a wrong error", func(s *scene) {
		s.open(small)
		s.want("Close", s.log.Close())
		s.append(1)
	}},
	{"an open log that does not notice", func(s *scene) {
		s.open(small)
		s.ends()
	}},
	{"a panic", func(s *scene) { s.append(1) }},
}

func TestMain(m *testing.M) {
	situations = append(situations, controls...)
	playIfAsked()
	situations = situations[:len(situations)-len(controls)]
	os.Exit(m.Run())
}

// TestSituationsThatNeedNoRoot plays on the file system for temporary files. The command plays all
// of them, on five.
func TestSituationsThatNeedNoRoot(t *testing.T) {
	need.Programs(t, "sh", "rm", "mv", "cp")
	for _, s := range situations {
		t.Run(s.name, func(t *testing.T) {
			if !slices.ContainsFunc(directories, func(d situation) bool { return d.name == s.name }) {
				t.Skip("NIGHT: needs root, and a file system of its own: go run ./fuzz/world")
			}
			t.Parallel() // each plays in a process of its own, and waits for the disk
			switch c := play(t.Context(), s.name, here, t.TempDir()); c.result {
			case isNone:
				t.Skip("NIGHT: " + c.says)
			case isBroken, isUnset:
				t.Fatal(c.says)
			}
		})
	}
}

// TestBrokenPromisesAreSeen plays the controls.
func TestBrokenPromisesAreSeen(t *testing.T) {
	for name, says := range map[string]string{
		"a lost record":                    "1 of 11 acknowledged records are lost: the log has 1 to 10",
		"a changed record":                 `LSN 7 is "record 7 hhhhhhhhhhh", and was acknowledged as "record 8 iiiiiiiiiii"`,
		"a record that was refused":        `LSN 10 is "record 10 kkkkkkkkkk", which was refused or dropped`,
		"a wrong error":                    "append 1: wal: closed",
		"an open log that does not notice": "append and rotate: succeeded, want wal: failed",
		"a panic":                          "nil pointer dereference",
	} {
		c := play(t.Context(), name, here, t.TempDir())
		require.Equal(t, isBroken, c.result, name)
		require.Contains(t, c.says, says)
	}
}
