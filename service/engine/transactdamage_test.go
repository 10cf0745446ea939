package engine

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

func TestGivingUpADamagedNodeOfTheIndexCommitsNoAbortedRecord(t *testing.T) {
	r := onFiles(t, &pb.LogConfig{Compact: true})
	x := r.app("x").write("a", "k=1").commit()
	for range 17 {
		x.write("a", "k=aborted").abort()
	}
	r.set("p")
	require.NoError(t, r.log().WAL().Rotate()) // damage in the last segment would close the partition
	r.set("q")
	root := r.log().CommittedState().Aborts[0]
	require.EqualValues(t, 1, root.Level)
	marker, err := r.log().WAL().Read(wal.LSN(root.Lsn), nil)
	require.NoError(t, err)
	path := r.log().WAL().Segments()[0].Path
	require.NoError(t, r.Close())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	data[bytes.Index(data, marker)] ^= 1
	require.NoError(t, os.WriteFile(path, data, 0o600))

	r.open()
	requireReason(t, reason.Corrupt, r.CompactLog(ctx, "a"))
	_, err = r.DropDamaged(ctx, "a")
	require.NoError(t, err)
	r.shows("a", "k=1 p q")
}

func TestATransactionThatTheMetaLogHasLostIsAborted(t *testing.T) {
	for name, after := range map[string]func(*rig){
		"at once":                  func(*rig) {},
		"after its number's reuse": func(r *rig) { r.app("other").write("b", "other").commit() },
	} {
		t.Run(name, func(t *testing.T) {
			r := onFiles(t, nil)
			r.create("b", nil)
			x := r.app("x").write("a", "first").commit()
			require.NoError(t, r.Close())
			meta, older := filepath.Join(r.options.Dir, "meta"), t.TempDir()
			require.NoError(t, os.CopyFS(older, os.DirFS(meta)))
			r.open()
			x.write("a", "lost")
			require.NoError(t, r.Close())
			require.NoError(t, os.RemoveAll(meta))
			require.NoError(t, os.CopyFS(meta, os.DirFS(older)))

			r.open()
			after(r)
			require.NoError(t, r.Maintain(ctx))
			r.app("x").write("a", "next").commit()
			r.shows("a", "first next")
		})
	}
}

// withoutFilesOfA restarts the server without the directory of the log a, and returns a function that restarts it with that directory.
func (r *rig) withoutFilesOfA() (putBack func()) {
	dir, aside := filepath.Dir(r.path("wal")), filepath.Join(r.t.TempDir(), "aside")
	move := func(from, to string) {
		require.NoError(r.t, r.Close())
		require.NoError(r.t, os.Rename(from, to))
		r.open()
	}
	move(dir, aside)
	return func() { move(aside, dir) }
}

func TestALostPartitionThatRefusesABatchDoesNotBlockTheID(t *testing.T) {
	for name, end := range map[string]func(*app) *app{"commit": (*app).commit, "abort": (*app).abort} {
		t.Run(name, func(t *testing.T) {
			r := onFiles(t, nil)
			r.create("b", nil)
			r.set("p")
			r.withoutFilesOfA()
			x := r.app("x").write("b", "first").join("a")
			_, err := x.send("a", x.next("a", "refused"))
			requireReason(t, reason.Corrupt, err)
			end(x).write("b", "next").commit()
			r.shows("b", map[string]string{"commit": "first next", "abort": "next"}[name])
		})
	}
}

func TestAnAbortDoesNotWaitForALostPartition(t *testing.T) {
	r := onFiles(t, nil)
	r.create("b", nil)
	r.app("x").write("a", "aborted").write("b", "aborted")
	putBack := r.withoutFilesOfA()
	x := r.app("x").write("b", "next").commit()
	r.shows("b", "next")

	putBack()
	require.NoError(t, r.Maintain(ctx))
	x.write("a", "last").commit()
	r.shows("a", "last")
}

func TestACommitWaitsForALostPartition(t *testing.T) {
	r := onFiles(t, nil)
	x := r.app("x").write("a", "committed")
	putBack := r.withoutFilesOfA()
	impatient, cancel := context.WithCancel(ctx)
	cancel()
	_, err := TransactionsOf(r.Engine).End(impatient, x.ending(true))
	require.NoError(t, err)
	require.Equal(t, "PrepareCommit", x.state())

	putBack()
	r.app("x").write("a", "next").commit()
	r.shows("a", "committed next")
}
