package wal

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

const manyLogsVariable = "TIDEMARK_TEST_MANY_LOGS"

// TestManyLogsShareTheDescriptorsOfAProcess opens as many logs as the process may have
// descriptors, except for 24. All append at once, rotate, truncate and are read.
func TestManyLogsShareTheDescriptorsOfAProcess(t *testing.T) {
	t.Parallel()
	if count, _ := strconv.Atoi(os.Getenv(manyLogsVariable)); count > 0 {
		useManyLogs(t, count)
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", manyLogsVariable, scale.Pick(t, 30, 100, 1000, 1000)))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func useManyLogs(t *testing.T, count int) {
	limit := syscall.Rlimit{Cur: uint64(count + 24), Max: uint64(count + 24)}
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	dir := t.TempDir()
	logs := make([]*Log, count)
	for i := range logs {
		l, err := Open(filepath.Join(dir, fmt.Sprint(i)), &Options{SegmentSize: MinSegmentSize, Sync: SyncPolicy(i % 3)})
		require.NoError(t, err, "log %d", i)
		logs[i] = l
	}
	var wg sync.WaitGroup
	for i, l := range logs {
		wg.Go(func() {
			err := useLog(l, i)
			if err != nil {
				t.Errorf("log %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	for _, l := range logs {
		require.NoError(t, l.Close())
	}
}

func useLog(l *Log, tag int) error {
	for n := range 6 {
		if _, err := l.Append(fmt.Appendf(nil, "%d %d", tag, n+1)); err != nil {
			return fmt.Errorf("append: %w", err)
		}
		if n%2 == 1 {
			if err := l.Rotate(); err != nil {
				return fmt.Errorf("rotate: %w", err)
			}
		}
	}
	if err := l.TruncateFront(3); err != nil {
		return fmt.Errorf("truncate: %w", err)
	}
	next := 3
	for r, err := range l.Records(3) {
		if want := fmt.Sprintf("%d %d", tag, next); err != nil || string(r.Data) != want {
			return fmt.Errorf("read %q, %w, want %q", r.Data, err, want)
		}
		next++
	}
	if next != 7 {
		return fmt.Errorf("read up to %d, want 6", next-1)
	}
	return nil
}
