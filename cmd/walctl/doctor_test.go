package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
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

// printed returns what print writes as text, and then as JSON.
func printed(t *testing.T, print func(printer) error) string {
	var out bytes.Buffer
	for _, asJSON := range []bool{false, true} {
		p := printer{stdout: bufio.NewWriter(&out), json: asJSON}
		require.NoError(t, print(p))
		require.NoError(t, p.stdout.Flush())
	}
	return out.String()
}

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

func TestFsyncTestPrintsTables(t *testing.T) {
	r := diskResult{
		verdict: syncVerdict{Dir: "/srv", Real: true, Sync: 117_300, one: 8412.3, many: 307_812, writers: 64},
		times: []syncTimes{
			{Way: "append, fsync", PerSecond: 5012.25, P50: 195_000, P90: 230_000, P99: 1_200_000, P999: 9_000_000, Max: 1_100_000_000},
			{Way: "written before, O_DIRECT|O_DSYNC", Error: "invalid argument"},
		},
		rates: []appendRate{{Writers: 1, PerSecond: 8412.3, Limit: 8525}, {Writers: 64, PerSecond: 307_812, Limit: 545_610}},
	}
	s := printed(t, func(out printer) error { return printDisk(out, r) })
	r.verdict.Real, r.times, r.rates = false, nil, []appendRate{{Writers: 1, PerSecond: 2_000_000}}
	s += printed(t, func(out printer) error { return printDisk(out, r) })
	golden(t, "fsync-test", s)
	requireDocumented(t, "$ walctl fsync-test \n"+s)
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

func TestCauseIsTheInnermostError(t *testing.T) {
	require.Equal(t, "boom", cause(&os.PathError{Op: "open", Path: "x", Err: errors.New("boom")}))
}
