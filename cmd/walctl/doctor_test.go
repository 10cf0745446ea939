package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/probe"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

func TestDoctorPrintsVerdictFindingsAndOptions(t *testing.T) {
	good := probe.Facts{System: "linux", Cost: probe.Cost{Synced: 120 * time.Microsecond, Unsynced: 4 * time.Microsecond},
		Places: []probe.Place{{Mount: probe.Mount{Type: "xfs", Source: "/dev/sda1", Point: "/srv"}}}}
	warned, bad := good, good
	warned.Space = probe.Space{Known: true, Bytes: 100 << 20}
	bad.Cost.Synced = 5 * time.Microsecond
	var s strings.Builder
	for _, c := range []struct {
		facts *probe.Facts
		exit  int
	}{{&good, exitSound}, {&warned, exitSound}, {&bad, exitError}} {
		s.WriteString(printed(t, func(out printer) error {
			exit, err := diagnose(out, "/srv/log", c.facts)
			require.Equal(t, c.exit, exit)
			return err
		}))
		s.WriteByte('\n')
	}
	golden(t, "doctor", s.String())
	requireDocumented(t, "$ walctl doctor \n"+s.String())
}

func TestDoctorWarnsOfF2FSUntilTheLogMoves(t *testing.T) {
	on := func(fileSystem string) string {
		facts := probe.Facts{System: "linux", Cost: probe.Cost{Synced: 120 * time.Microsecond, Unsynced: 4 * time.Microsecond},
			Places: []probe.Place{{Mount: probe.Mount{Type: fileSystem, Source: "/dev/sda1", Point: "/srv"}}}}
		return printed(t, func(out printer) error {
			exit, err := diagnose(out, "/srv/log", &facts)
			require.Equal(t, exitSound, exit)
			return err
		})
	}
	warned := on("f2fs")
	require.Contains(t, warned, `"verdict":"warning","checks":["file_system"]`)
	require.Contains(t, warned, "power cuts lost acknowledged records")
	require.Contains(t, warned, "Put the log on a local disk with ext4 or XFS.")
	for _, advised := range []string{"ext4", "xfs"} {
		require.Contains(t, on(advised), `"verdict":"ok"`)
	}
}

// TestProbesLeaveALogAlone runs both commands in the directory of a log in use.
func TestProbesLeaveALogAlone(t *testing.T) {
	dir := t.TempDir()
	if free, ok := probe.FreeSpace(dir); ok && free < 4*probe.NeedsSpace {
		t.Skip("too little space")
	}
	l, err := wal.Open(dir, nil)
	require.NoError(t, err)
	defer l.Close()
	appendAll(t, l, "one")
	for _, args := range [][]string{{"doctor", dir, "-json"}, {"fsync-test", "-for", "1ms", "-json", dir}} {
		r := walctl(vfs.OS(), "", args...)
		require.Empty(t, r.errors)
		lines := strings.Split(strings.TrimSpace(r.out), "\n")
		require.Greater(t, len(lines), 5)
		for _, line := range lines {
			require.True(t, json.Valid([]byte(line)), line)
		}
		require.Contains(t, lines[0], `"dir":`)
		if args[0] == "doctor" {
			require.Equal(t, strings.Contains(lines[0], `"verdict":"bad"`), r.exit == exitError)
		} else {
			require.Equal(t, exitSound, r.exit)
		}
		hidden, err := filepath.Glob(filepath.Join(dir, ".*"))
		require.NoError(t, err)
		require.Empty(t, hidden)
		appendAll(t, l, "after "+args[0])
	}
	require.NoError(t, l.Close())
	require.Equal(t, exitSound, walctl(vfs.OS(), "", "verify", dir).exit)
}

func TestProbesThatCannotRun(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct{ args, says string }{
		{"doctor " + filepath.Join(dir, "none"), "none"},
		{"fsync-test " + filepath.Join(dir, "none"), "none"},
		{"fsync-test -for 0s " + dir, "want more than 0"},
	} {
		r := walctl(vfs.OS(), "", strings.Fields(c.args)...)
		require.Equal(t, exitError, r.exit)
		require.Contains(t, r.errors, c.says)
		require.Empty(t, r.out)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, name := range []string{"doctor", "fsync-test"} {
		var errs bytes.Buffer
		require.Equal(t, exitInterrupted, runOn(ctx, vfs.OS(), []string{name, dir}, nil, &bytes.Buffer{}, &errs), errs.String())
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}
