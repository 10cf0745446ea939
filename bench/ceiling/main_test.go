package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRunPrintsEachRowAndLeavesNoFile(t *testing.T) {
	p := plan{dir: t.TempDir(), goroutines: []int{1, 8}, sets: 2, rounds: 1, length: time.Millisecond, fileSize: 64 << 10}
	var out strings.Builder
	require.NoError(t, p.run(&out))
	require.Regexp(t, `^goroutines.*\n +1 .*\n +8 .*\n$`, out.String())
	left, err := os.ReadDir(p.dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
