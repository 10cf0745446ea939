package journal

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var journalDir = filepath.Join(root, Dir)

// damageFront overwrites both slots, so that the log in journalDir cannot be opened.
func (r *rig) damageFront() {
	f, err := r.disk.FS().Open(filepath.Join(journalDir, segment.FrontName), vfs.ReadWrite)
	require.NoError(r, err)
	_, err = f.WriteAt(make([]byte, frontfile.Size), 0)
	require.NoError(r, errors.Join(err, f.Close()))
}

// plain opens a log without a journal, and appends the records.
func (r *rig) plain(on wal.FS, dir string, records ...string) *wal.Log {
	r.Helper()
	log, err := wal.Open(dir, &wal.Options{FS: on, SegmentSize: 16 << 10})
	require.NoError(r, err)
	r.Cleanup(func() { _ = log.Close() })
	for _, record := range records {
		_, err := log.Append([]byte(record))
		require.NoError(r, err)
	}
	return log
}

func (r *rig) outside() *Outside {
	o := NewOutside(r.disk.FS())
	r.Cleanup(func() { _ = o.Close() })
	return o
}

func TestOutsideLocksADamagedJournalWithoutReadingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		r.losePower()
		r.damageFront()
		outside := r.outside()
		lock, err := outside.FS().Lock(filepath.Join(journalDir, segment.LockName))
		require.NoError(t, err)
		require.NoError(t, errors.Join(lock.Close(), outside.Err()))

		_, err = wal.Open(logDir(0), &wal.Options{FS: outside.FS()})
		require.ErrorIs(t, err, wal.ErrCorrupt, "its logs still need it")
		require.ErrorIs(t, outside.Err(), wal.ErrCorrupt)
	})
}

func TestOutsideLeavesAnOrdinaryLogNamedJournalAlone(t *testing.T) {
	for name, prepare := range map[string]func(r *rig){
		"empty":  func(r *rig) { require.NoError(r, r.plain(r.disk.FS(), journalDir).Close()) },
		"locked": func(r *rig) { r.plain(r.disk.FS(), journalDir, "x") },
		"damaged": func(r *rig) {
			require.NoError(r, r.plain(r.disk.FS(), journalDir, "x").Close())
			r.damageFront()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				prepare(r)
				synctest.Wait()
				r.disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool {
					return c.Changes() && strings.Contains(c.Name, journalDir)
				}})
				outside := r.outside()
				r.plain(outside.FS(), logDir(0), "a")
				r.plain(outside.FS(), logDir(1), "b")
				require.NoError(t, outside.Err())
				require.Zero(t, r.disk.Matched())
			})
		})
	}
}

func TestOutsideLooksAgainAtALogThatWasEmpty(t *testing.T) {
	view := func(r *rig) (*Outside, *wal.Log) {
		require.NoError(r, r.plain(r.disk.FS(), journalDir).Close())
		require.NoError(r, r.plain(r.disk.FS(), logDir(0), "a").Close())
		outside := r.outside()
		log, err := wal.Open(logDir(0), &wal.Options{FS: outside.FS(), ReadOnly: true})
		require.NoError(r, err)
		r.Cleanup(func() { _ = log.Close() })
		return outside, log
	}
	synctest.Test(t, func(t *testing.T) { // it becomes an ordinary log
		r := newRig(t)
		outside, log := view(r)
		require.NoError(t, r.plain(r.disk.FS(), journalDir, "x").Close())
		time.Sleep(time.Second)
		r.requireRecords(log, "a")
		r.plain(outside.FS(), logDir(0), "b")
		require.NoError(t, outside.Err())
	})
	synctest.Test(t, func(t *testing.T) { // it becomes a journal, and keeps a record
		r := newRig(t)
		outside, _ := view(r)
		r.options.Sharing = Always
		r.start()
		_, err := wal.Open(logDir(1), &wal.Options{FS: outside.FS()})
		require.ErrorIs(t, err, wal.ErrLocked)
		r.fill(1, "b")
		r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Write && strings.Contains(c.Name, logDir(1))
		}})
		r.stop()
		r.disk.Heal()
		r.requireRecords(r.plain(outside.FS(), logDir(1)), "b")
	})
}

func TestFollowerGetsTheLastRecordOfAnIdleLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		log := r.fill(1, "one", "two")
		view, err := wal.Open(logDir(1), &wal.Options{FS: r.disk.FS(), ReadOnly: true})
		require.NoError(t, err)
		defer view.Close()
		for _, pause := range []time.Duration{0, minPause - 50*time.Millisecond, time.Hour} {
			time.Sleep(pause)
			lsn, err := log.Append([]byte("more"))
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), minPause+200*time.Millisecond)
			for record, err := range view.Follow(ctx, 1) {
				require.NoError(t, err, "after a pause of %v", pause)
				if record.LSN == lsn {
					break
				}
			}
			cancel()
		}
	})
}
