package queue_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// spoil overwrites n bytes of the files, from the last place with that text on.
func (r *rig) spoil(text string, n int) {
	r.t.Helper()
	synctest.Wait()
	entries, err := r.disk.ReadDir("queue")
	require.NoError(r.t, err)
	for _, e := range slices.Backward(entries) {
		path := filepath.Join("queue", e.Name())
		content, err := r.disk.ReadFile(path)
		require.NoError(r.t, err)
		if at := bytes.LastIndex(content, []byte(text)); at >= 0 {
			f, err := r.disk.OpenFile(path, os.O_RDWR, 0)
			require.NoError(r.t, err)
			_, err = f.WriteAt(bytes.Repeat([]byte("?"), n), int64(at))
			require.NoError(r.t, errors.Join(err, f.Close()))
			return
		}
	}
	r.t.Fatalf("no file has %q", text)
}

func TestDamageCostsOnlyItsItems(t *testing.T) {
	for _, lost := range [][2]int{{1, 1}, {2, 4}, {20, 21}, {37, 38}, {40, 40}} {
		for _, whileOpen := range []bool{true, false} {
			var reported ids
			o := queue.Options{MaxBytes: 1 << 20, MaxAge: time.Hour, WhenFull: queue.Refuse, Log: wal.Options{SegmentSize: 32 << 10}}
			o.Damaged = func(d queue.Damage) {
				assert.ErrorIs(t, d.Err, wal.ErrCorrupt)
				reported = append(reported, span(int(d.First), int(d.Last))...)
			}
			run(t, o, func(t *testing.T, r *rig) {
				for range 40 {
					r.put(1, 1000)
				}
				if !whileOpen {
					require.NoError(t, r.Close())
				}
				r.spoil(fmt.Sprintf("<%d>", lost[0]), 1100*(lost[1]-lost[0])+10)
				if !whileOpen {
					r.open()
				}
				r.put(1, 1000)
				require.Equal(t, append(span(1, lost[0]-1), span(lost[1]+1, 41)...), r.drain("a"))
				require.Contains(t, r.logs.String(), "passed damaged items")
				r.restart()
				require.Empty(t, r.take("a"))
				require.Equal(t, span(lost[0], lost[1]), reported)
				require.EqualValues(t, len(reported), r.stats().Consumers[0].Damaged)
				require.EqualValues(t, 42, r.Log().FirstLSN())
			})
		}
	}
}

func TestDamageToAcknowledgedItemsIsNotCounted(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(5, 1000)
		r.take("a")
		r.ack("a", 3)
		require.NoError(t, r.Close())
		r.spoil("<2>", 2100)
		r.open()
		require.Equal(t, ids{1, 5}, r.take("a"))
		require.EqualValues(t, 2, r.stats().Consumers[0].Damaged)
	})
}

func TestADamagedLedgerOnlyRepeatsItems(t *testing.T) {
	for ledgers := 1; ledgers <= 3; ledgers++ {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.put(2, 1000)
			r.drain("a")
			require.NoError(t, r.Sync())
			r.put(1, 1000)
			require.NoError(t, r.Close())
			for range ledgers {
				r.spoil("TMQUEUE", 7)
			}
			r.open()
			require.Contains(t, r.logs.String(), "may have cost the last save")
			require.Equal(t, ids{1, 2, 3}, r.take("a"))
		})
	}
}

func TestTheFilesOfAMovedDirectoryAreNotDamaged(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "queue")
	o := &queue.Options{Log: wal.Options{SegmentSize: 8 << 10}}
	q, err := queue.Open(dir, o)
	require.NoError(t, err)
	for _, id := range span(1, 6) {
		_, err := q.Put(t.Context(), dataOf(id, 3000))
		require.NoError(t, err)
	}
	require.NoError(t, q.Close())
	q, err = queue.Open(dir, o)
	require.NoError(t, err)
	defer q.Close()
	_, err = q.Consumer("a")
	require.NoError(t, err)

	err = os.Rename(dir, dir+".moved")
	require.True(t, err == nil || runtime.GOOS == "windows", err) // which refuses that
	c, _, _ := takeAll(q, "a")
	require.EqualValues(t, 6, c.Lag())
}

// A journal puts off the writes of a segment. If one fails, only the journal has the items until the next start.
func TestAFailedWriteUnderAJournalIsNoDamage(t *testing.T) {
	for at := range 12 {
		synctest.Test(t, func(t *testing.T) {
			disk := waltest.New(4096)
			j, err := journal.Open("root", &journal.Options{FS: disk.FS(), Sharing: journal.Always})
			require.NoError(t, err)
			defer j.Close()
			log := wal.Options{FS: j.FS(), SegmentSize: 8 << 10, Logger: slog.New(slog.DiscardHandler)}
			q, err := queue.Open("root/queue", &queue.Options{Log: log, Damaged: func(d queue.Damage) { t.Error(at, d) }})
			require.NoError(t, err)
			defer q.Close()
			r := &rig{Queue: q, t: t}
			r.consumer("a")
			disk.Fail(waltest.Fault{At: at, Match: func(c waltest.Call) bool {
				return c.Op == waltest.Write && strings.Contains(c.Name, "queue") && strings.HasSuffix(c.Name, ".seg")
			}})
			for n := 0; n < 40 && err == nil; n++ {
				err = r.tryPut(1, 1000)
			}
			pass(time.Minute)
			require.Equal(t, 1, disk.Failed())
			c, _, _ := takeAll(q, "a")
			require.EqualValues(t, q.Log().LastLSN(), c.Lag())
		})
	}
}
