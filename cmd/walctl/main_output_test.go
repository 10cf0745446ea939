package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestOutputThatCannotBeWrittenIsAnError(t *testing.T) {
	var errs strings.Builder
	require.Equal(t, 1, runOn(context.Background(), threeSegments(t), []string{"ls", dir}, nil, full{}, &errs))
	require.Contains(t, errs.String(), "pipe is closed")
}

type full struct{}

func (full) Write([]byte) (int, error) { return 0, fmt.Errorf("the pipe is closed") }

func TestBrokenPipeEndsQuietly(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the pipe needs sh")
	}
	need.Programs(t, "sh", "head")
	dir := filepath.Join(t.TempDir(), "log")
	require.Equal(t, 0, run([]string{"append", "-batch", "1000", dir}, strings.NewReader(strings.Repeat("line\n", 100_000)), new(strings.Builder), os.Stderr))
	program := asWalctl(t)
	for _, line := range [][]string{{"dump", dir}, {"dump", "-json", dir}, {"dump", "-groups", dir}, {"dump", "-follow", "-from", "1", dir}} {
		pipe := exec.Command("sh", append([]string{"-c", `"$0" "$@" | head -n 1`, program}, line...)...)
		var errs strings.Builder
		pipe.Stderr = &errs
		out, err := pipe.Output()
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(string(out), "\n"))
		require.Empty(t, errs.String(), line)
	}
}
