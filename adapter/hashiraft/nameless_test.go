package hashiraft

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestStoreThatHasLostItsNameDoesNotStartBlank(t *testing.T) { synctest.Test(t, loseName) }

func loseName(t *testing.T) {
	disk := waltest.New(512)
	o := wal.Options{FS: disk.FS(), SegmentSize: 64 << 10} // large enough that the set moves no record
	var oldest string
	for _, name := range []string{"lost", "kept"} { // each run has its own segment
		set := must(streams.Open("raft", &streams.Options{Log: o}))
		s := must(OpenStream(set, name, nil, nil))
		oldest = set.Log().Segments()[0].Path
		require.NoError(t, s.StoreLogs(entries(1, 2, 1)))
		time.Sleep(time.Minute) // so the next run finds no change that still needs its second copy
		require.NoError(t, errors.Join(s.Close(), set.Close()))
	}
	require.NoError(t, must(disk.Create(oldest)).Close())
	require.NoError(t, must(streams.Open("raft", &streams.Options{Log: o, AcceptLoss: true})).Close())

	set := openSet(t, disk)
	require.ErrorIs(t, second(OpenStream(set, "lost", nil, nil)), wal.ErrCorrupt)
	require.ErrorIs(t, second(OpenStream(set, "kept", nil, nil)), wal.ErrRestored, "any stream may have lost a vote")
	require.NoError(t, must(OpenStream(set, "kept", nil, &StreamOptions{AcceptRestored: true})).Close())
	require.NoError(t, set.Nameless()[0].Delete())
	require.NoError(t, must(OpenStream(set, "lost", nil, nil)).Close())
}
