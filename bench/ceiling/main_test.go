package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRunPrintsEachRowAndLeavesNoFile(t *testing.T) {
	p := plan{dir: t.TempDir(), goroutines: []int{1, 8}, rounds: 1, length: time.Millisecond, fileSize: 64 << 10}
	var out strings.Builder
	require.NoError(t, p.run(&out))
	require.Regexp(t, `^goroutines.*\n +1 .*\n +8 .*\n$`, out.String())
	left, err := os.ReadDir(p.dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestMinimalCommitWritesEachRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	m, err := newMinimal(path, 64<<10)
	require.NoError(t, err)
	defer m.file.Close()
	record := []byte("a record")
	m.begin(8)
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for range 3 {
				assert.NoError(t, m.append(record))
			}
		})
	}
	running.Wait()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 24, bytes.Count(content, record))
}
