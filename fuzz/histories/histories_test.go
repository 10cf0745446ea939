package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/need"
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
	w := newWriter(filepath.Join(t.TempDir(), "log"), 1)
	require.NoError(t, w.open())
	defer w.log.Close()
	for n := range uint64(3) {
		_, err := w.log.Append(record{lsn: w.log.LastLSN() + 1, number: n + 1, before: 7}.encode(0))
		require.NoError(t, err)
	}
	require.ErrorContains(t, w.reader.chain(w.log.Records(1), 10), "number 2, follows number 7")
	_, err := w.log.Append(record{lsn: 9}.encode(0))
	require.NoError(t, err)
	require.ErrorContains(t, w.reader.chain(w.log.Records(4), 10), "record 4 says that it is record 9")
}
