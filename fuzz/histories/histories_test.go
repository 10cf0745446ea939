package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestMain(m *testing.M) {
	if log := os.Getenv(readerOf); log != "" {
		os.Exit(readUntilEOF(log))
	}
	os.Exit(m.Run())
}

// TestEveryReaderSeesOneHistory for a moment; the command does it for as long as one likes.
func TestEveryReaderSeesOneHistory(t *testing.T) {
	need.Night(t, "the writer and the readers run for a span of real time")
	did, err := run(filepath.Join(t.TempDir(), "log"), 2*time.Second, 1, 1)
	require.NoError(t, err)
	t.Log(did)
}

// TestWrongHistoryIsSeen: a reader of two histories complains.
func TestWrongHistoryIsSeen(t *testing.T) {
	w, err := newWriter(filepath.Join(t.TempDir(), "log"), 1)
	require.NoError(t, err)
	defer w.log.Close()
	for range 3 {
		require.NoError(t, w.do(judge.Op{Kind: judge.Batch, N: 1, At: w.log.LastLSN() + 1, After: 7}))
	}
	require.ErrorContains(t, w.reader.chain(1, w.log.Records(1), 10), "record 2.0/1 follows operation 7")
	_, err = w.log.Append(judge.Op{ID: 8, N: 1, At: 9}.Record(0))
	require.NoError(t, err)
	require.ErrorContains(t, w.reader.chain(4, w.log.Records(4), 10), "LSN 4: record 8.0/1 was written for LSN 9")
}
