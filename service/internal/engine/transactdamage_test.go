package engine

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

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

// damageEntries flips a bit in the entry at each offset of log a, and moves them out of the last segment.
func (r *rig) damageEntries(offsets ...uint64) {
	require.NoError(r.t, r.log().WAL().Rotate())
	r.set("last")
	path := r.log().WAL().Segments()[0].Path
	var entries [][]byte
	for record, err := range r.log().WAL().Records(1) {
		require.NoError(r.t, err)
		if e, _ := entry.Decode(record.Data); e.Count > 0 && slices.Contains(offsets, e.Base) {
			entries = append(entries, bytes.Clone(record.Data))
		}
	}
	require.Len(r.t, entries, len(offsets))
	require.NoError(r.t, r.Close())
	data, err := os.ReadFile(path)
	require.NoError(r.t, err)
	for _, e := range entries {
		data[bytes.Index(data, e)] ^= 1
	}
	require.NoError(r.t, os.WriteFile(path, data, 0o600))
	r.open()
}

// sortOffsets reads each offset of log a by itself, as a reader of committed records.
func (r *rig) sortOffsets() (shown, unreadable []uint64) {
	for offset := range r.bounds().Next {
		from, err := r.a().Cursor(offset)
		if err == nil {
			c := partition.Committed(from)
			for e, failed := range c.Entries() {
				err = failed
				if _, isAborted := c.Aborted(); err == nil && !isAborted && e.Kind == entry.KindRecords {
					shown = append(shown, offset)
				}
				break
			}
		}
		if err != nil {
			requireReason(r.t, reason.Corrupt, err)
			unreadable = append(unreadable, offset)
		}
	}
	return shown, unreadable
}

func TestADamagedMarkerCostsOnlyItsOwnRecords(t *testing.T) {
	// A long transaction has the offset 2. Then each round has a commit and an abort, and the last abort is a node.
	const firstRound, rounds = 3, 17
	const node = firstRound + 4*rounds - 1
	for name, c := range map[string]struct{ damaged, unreadable []uint64 }{
		"a leaf":               {[]uint64{10}, []uint64{10}},
		"a node":               {[]uint64{node}, []uint64{node}},
		"a node and its batch": {[]uint64{node - 1, node}, []uint64{node - 1, node}},
		"a node and an abort":  {[]uint64{10, node}, []uint64{9, 10, node}},
		"a node and a commit":  {[]uint64{8, node}, []uint64{7, 8, node}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := onFiles(t, nil)
			x := r.app("x").write("a", "aborted").abort()
			long := r.app("long").write("a", "long")
			want := []uint64{2}
			for round := range uint64(rounds) {
				if round == 0 { // the first abort is above
					x.write("a", "good").commit().write("a", "good").commit()
					want = append(want, firstRound, firstRound+2)
					continue
				}
				x.write("a", "good").commit().write("a", "aborted").abort()
				want = append(want, firstRound+4*round)
			}
			long.commit()
			root := r.log().CommittedState().Aborts[0]
			require.Equal(t, [2]uint64{node, 1}, [2]uint64{root.Offset, uint64(root.Level)})
			r.damageEntries(c.damaged...)

			shown, unreadable := r.sortOffsets()
			require.Equal(t, c.unreadable, unreadable)
			want = slices.DeleteFunc(append(want, node+2), func(offset uint64) bool { return slices.Contains(unreadable, offset) })
			require.Equal(t, want, shown, "a reader gets other records than the committed ones")
		})
	}
}

func TestGivingUpADamagedNodeOfTheIndexCommitsNoAbortedRecord(t *testing.T) {
	r := onFiles(t, &pb.LogConfig{Compact: true})
	x := r.app("x").write("a", "k=1").commit()
	for range 17 {
		x.write("a", "k=aborted").abort()
	}
	node := r.bounds().Next - 1
	r.damageEntries(node-4, node) // the node had the only other trace of that abort
	requireReason(t, reason.Corrupt, r.CompactLog(ctx, "a"))
	_, err := r.DropDamaged(ctx, "a")
	require.NoError(t, err)
	r.shows("a", "k=1 last")
}
