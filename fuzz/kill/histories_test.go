package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestEveryReaderSeesOneHistory(t *testing.T) {
	need.Night(t, "the writer and the readers run for a span of real time")
	require.Regexp(t, `^[1-9]\d* appends, .* read [1-9]\d* records, and the others [1-9]`, requireRuns(t, t.Context(), "2s", "histories"))
}

func TestWrongHistoryIsSeen(t *testing.T) {
	w, err := newWriter(newTrial(t.Context()), filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer w.log.Close()
	for range 3 {
		require.NoError(t, w.do(judge.Op{Kind: judge.Batch, N: 1, At: w.log.LastLSN() + 1, After: 7}))
	}
	require.ErrorContains(t, w.reader.check(1, w.log.Records(1), 10), "record 2.0/1 follows operation 7")
	_, err = w.log.Append(judge.Op{ID: 8, N: 1, At: 9}.Record(0))
	require.NoError(t, err)
	require.ErrorContains(t, w.reader.check(4, w.log.Records(4), 10), "LSN 4: record 8.0/1 was written for LSN 9")
}
