package queue_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// loseEnd leaves a closed queue whose log ends at item 1. Its file LEDGER says that consumer "a" has got n more, and has
// acknowledged some of them.
func (r *rig) loseEnd(n int, acked ...queue.ID) {
	r.t.Helper()
	r.put(1, 10)
	r.consumer("a")
	r.put(n, 10)
	r.take("a")
	r.ack("a", acked...)
	r.syncToFile()
	segments := r.Log().Segments()
	path := segments[len(segments)-1].Path
	r.disk = r.disk.Kill()
	r.Close()
	content, err := r.disk.ReadFile(path)
	require.NoError(r.t, err)
	at := bytes.Index(content, []byte("<2>"))
	f, err := r.disk.OpenFile(path, os.O_RDWR, 0)
	require.NoError(r.t, err)
	_, err = f.WriteAt(make([]byte, len(content)-at), int64(at))
	require.NoError(r.t, errors.Join(err, f.Sync(), f.Close()))
}

func TestTheItemsThatTheFileProvesCountAsDamaged(t *testing.T) {
	for _, c := range []struct {
		acked   ids
		damaged int
		next    queue.ID
	}{{nil, 3, 5}, {ids{3}, 2, 5}, {ids{2, 3, 4}, 1, 6}} {
		run(t, smallBudget, func(t *testing.T, r *rig) {
			r.loseEnd(3, c.acked...)
			r.open()
			require.Regexp(t, "level=ERROR.*cost the newest items.* first=2 last=4 proved=true", r.logs.String())
			r.crash()
			r.put(1, 10)
			require.Equal(t, ids{1, c.next}, r.take("a"))
			r.restart()
			require.EqualValues(t, c.damaged, r.stats().Consumers[0].Damaged)
		})
	}
}

func TestNoCrashForgetsTheIDsThatTheFileProves(t *testing.T) {
	const lost = 250 // several writes
	run(t, queue.Options{Log: wal.Options{SegmentSize: 8 << 10}}, func(t *testing.T, r *rig) {
		r.opts.Log.Logger = slog.New(slog.DiscardHandler)
		r.loseEnd(lost)
		var states []*waltest.State
		r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
		r.open()
		synctest.Wait()
		r.disk.OnChange(nil)
		for _, state := range states {
			for _, disk := range []*waltest.Disk{state.Oldest().Disk(), state.Newest().Disk()} {
				r.Close()
				r.disk = disk
				r.open()
				require.Greater(t, r.putOne(), queue.ID(1<<32))
				require.Equal(t, ids{1, 2 + lost}, r.take("a"))
				require.EqualValues(t, lost, r.stats().Consumers[0].Damaged)
			}
		}
	})
}

// On a full disk, the log takes no record for the lost items.
func TestTheFileCannotAcknowledgeItemsThatTheLogHasLost(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.loseEnd(2, 2, 3)
		r.disk.SetLimit(1)
		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool {
			return c.Op == waltest.Sync && filepath.Base(c.Name) == "LEDGER"
		}, Sticky: true})
		_, err := queue.Open("queue", &queue.Options{Log: wal.Options{FS: r.disk.FS(), Logger: r.opts.Log.Logger}})
		require.ErrorIs(t, err, syscall.EIO)
		_, err = queue.Open("queue", &queue.Options{Log: wal.Options{FS: r.disk.FS()}}) // the slot is cleared only in the page cache
		require.ErrorIs(t, err, syscall.EIO)
		r.disk.Heal()
		r.open()
		r.disk.SetLimit(0)
		r.put(2, 10)
		r.crash()
		require.Equal(t, ids{1, 2, 3}, r.take("a"))
	})
}

func TestALostEndCountsOnAFullDisk(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.loseEnd(2)
		r.disk.SetLimit(1)
		r.open()
		require.NoError(t, r.Sync())
		r.crash()
		require.EqualValues(t, 2, r.stats().Consumers[0].Damaged)
		require.Equal(t, ids{1}, r.take("a"))
	})
}

func TestALostNewestFileCountsAsOneItem(t *testing.T) {
	for _, items := range []int{2, 40} { // with 2, no save is left
		run(t, queue.Options{Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
			r.consumer("a")
			for range items {
				r.put(1, 1000)
			}
			segments := r.Log().Segments()
			newest := segments[len(segments)-1]
			require.NoError(t, errors.Join(r.Close(), r.disk.Remove(newest.Path)))
			r.open()
			require.Regexp(t, "level=ERROR.*cost the newest items", r.logs.String())
			r.restart()
			require.Equal(t, span(1, int(newest.First)-1), r.take("a"))
			require.EqualValues(t, 1, r.stats().Consumers[0].Damaged)
			require.Greater(t, r.putOne(), queue.ID(items), "nothing says how many IDs are lost")
		})
	}
}
