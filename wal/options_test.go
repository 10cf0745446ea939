package wal

import (
	"io/fs"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestOptionsAreCopied(t *testing.T) {
	o := &Options{FS: NewMemFS(), MaxRecordSize: 10}
	l, err := Open("log", o)
	require.NoError(t, err)
	*o = Options{MaxRecordSize: 1 << 20}
	require.ErrorIs(t, second(l.Append(make([]byte, 11))), ErrTooLarge)
}

func TestBadOptionsAreRefused(t *testing.T) {
	for words, o := range map[string]Options{
		"SegmentSize is 8191, want 8192 to 4294967296":      {SegmentSize: small - 1},
		"SegmentSize is -1,":                                {SegmentSize: -1},
		"SegmentSize is 4294967297,":                        {SegmentSize: MaxSegmentSize + 1},
		"MaxRecordSize is -1,":                              {MaxRecordSize: -1},
		"MaxRecordSize is 1073741825, want 1 to 1073741824": {MaxRecordSize: 1<<30 + 1},
		"Sync is 3, want SyncAlways":                        {Sync: 3},
		"SyncEvery is -1ns":                                 {SyncEvery: -1},
		"SlowSync is -1s":                                   {SlowSync: -time.Second},
		"Recovery is 3, want Strict, Paranoid or":           {Recovery: 3},
		"Options.SegmentSize is 1, want 8192 to 4294967296": {SegmentSize: 1, ReadOnly: true},
		"Options.MaxRecordSize is -2147483648, want":        {MaxRecordSize: -1 << 31},
	} {
		mem := memfs.NewMem()
		o.FS = mem
		require.ErrorContains(t, second(Open("log", &o)), words)
		require.ErrorIs(t, second(mem.List("log")), fs.ErrNotExist, "nothing was made")
	}
}

func TestLargestAndSmallestOptions(t *testing.T) {
	open(t, Options{SegmentSize: MinSegmentSize, MaxRecordSize: 1}).fill(0).close()
	l := open(t, Options{SegmentSize: 8193, MaxRecordSize: 1 << 30, SyncEvery: 1, SlowSync: time.Hour})
	l.fill(300).exact(1, 300) // in segments of an odd size
	require.Greater(t, len(l.Segments()), 4)
}

func TestSpaceOptionsAreChecked(t *testing.T) {
	for words, o := range map[string]Options{
		"Options.FirstSegmentSize is 4096, want 8192 to": {FirstSegmentSize: 4096},
		"want 8192 to SegmentSize, 8192":                 {FirstSegmentSize: small + 1, SegmentSize: small},
		"Options.KeepFree is -1":                         {KeepFree: -1},
		"Options.StuckAfter is -1ns":                     {StuckAfter: -1},
	} {
		o.FS = NewMemFS()
		require.ErrorContains(t, second(Open("log", &o)), words)
	}
}

func TestIndexMemoryLimitsTheIndexesOfOlderSegments(t *testing.T) {
	indexBytes := func(most int64) int64 {
		l := open(t, Options{SegmentSize: small, IndexMemory: most}).fillSegments(40).reopen()
		for _, s := range l.Segments() {
			require.NoError(t, second(l.Read(s.First, nil)))
		}
		return l.chain.Indexes.Bytes()
	}
	unlimited := indexBytes(0)
	require.Positive(t, unlimited)
	require.LessOrEqual(t, indexBytes(unlimited/4), unlimited/4)
}
