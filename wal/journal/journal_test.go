package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestConcurrentLogsShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		defer r.stop()
		var logs []*wal.Log
		for n := range 50 {
			logs = append(logs, r.fill(n, "first"))
		}
		time.Sleep(time.Second)
		r.disk.SetSyncTime(time.Millisecond)
		r.count(waltest.Sync, root)
		var all sync.WaitGroup
		for _, log := range logs {
			all.Go(func() {
				for range 20 {
					_, err := log.Append([]byte("x"))
					require.NoError(t, err)
				}
			})
		}
		all.Wait()
		require.Less(t, r.disk.Matched(), 150, "syncs for 1,000 appends")

		for range 2 * sharedSyncs { // the burst ends with one log
			_, err := logs[0].Append([]byte("x"))
			require.NoError(t, err)
		}
		r.count(waltest.Write, "logs")
		time.Sleep(minPause / 2)
		require.Less(t, r.disk.Matched(), 5, "writes for the marks of 50 logs")
	})
}

func TestLoneLogAndLargeAppendsBypassTheJournal(t *testing.T) {
	r := newRig(t)
	r.start()
	r.fill(0, "a", "b", "c")
	require.Zero(t, r.Log().Stats().Records)
	r.stop()

	r = always(t)
	r.fill(0, string(make([]byte, piece)))
	require.Zero(t, r.Log().Stats().Records)
}

func TestLargerAppendsUseTheJournalWhileManyLogsSync(t *testing.T) {
	r := always(t)
	log, err := wal.Open(logDir(0), &wal.Options{FS: r.FS(), FirstSegmentSize: 1 << 20})
	require.NoError(t, err)
	r.opened = append(r.opened, log)
	var records []string
	isJournaled := func(size int) bool {
		before := r.Log().Stats().Bytes
		records = append(records, strings.Repeat("x", size))
		_, err := log.Append([]byte(records[len(records)-1]))
		require.NoError(t, err)
		return r.Log().Stats().Bytes-before >= uint64(size)
	}
	overlap := func(logs int) {
		for range logs {
			d := new(directory)
			r.beginSync(d)
			defer r.endSync(d)
		}
	}
	isJournaled(1) // begins the segment
	overlap(manyLogs - 1)
	require.False(t, isJournaled(piece))
	overlap(manyLogs)
	require.False(t, isJournaled(largePiece))
	for range manySyncs {
		overlap(1)
	}
	require.False(t, isJournaled(piece), "the other logs have stopped")
	overlap(manyLogs)
	require.True(t, isJournaled(3*piece))

	r.losePower()
	r.start()
	r.requireRecords(r.openLog(0), records...)
}

func TestSegmentGetsItsBytesLaterAndTheJournalBecomesEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		log := r.fill(0, "a")
		synctest.Wait() // for the zeros of the new segment
		r.count(waltest.Write, "logs")
		for range 10 {
			_, err := log.Append([]byte("b"))
			require.NoError(t, err)
		}
		require.Zero(t, r.disk.Matched())
		require.EqualValues(t, 11, r.Log().LastLSN())

		time.Sleep(2 * minPause)
		require.EqualValues(t, 12, r.Log().FirstLSN())
		r.losePower()
		alone, err := wal.Open(logDir(0), &wal.Options{FS: r.disk.FS()})
		require.NoError(t, err)
		require.EqualValues(t, 11, alone.LastLSN())
		require.NoError(t, alone.Close())
	})
}

func TestIdleLogsTakeNoGoroutineAndFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		r := newRig(t)
		counted := vfs.Wrap(r.disk.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if err == nil {
				open.Add(map[vfs.Op]int64{vfs.Open: 1, vfs.Create: 1, vfs.Lock: 1, vfs.Close: -1}[c.Op])
			}
			return n, err
		})
		var err error
		r.Journal, err = Open(root, &Options{FS: counted, Descriptors: 8, Sharing: Always})
		require.NoError(t, err)
		defer r.stop()
		before := runtime.NumGoroutine()
		for n := range 100 {
			r.fill(n, "a", "b")
		}
		synctest.Wait()
		require.Less(t, runtime.NumGoroutine(), before+10, "while the marks wait for their timers")
		time.Sleep(time.Minute)
		require.Less(t, open.Load(), int64(16))
		_, err = r.tryLog(99)
		require.ErrorIs(t, err, wal.ErrLocked)
	})
}

func TestNewLogSyncsNoDirectoryAboveTheRoot(t *testing.T) {
	r := always(t)
	r.openLog(0)
	r.disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool { return c.Op == waltest.SyncDir && !strings.Contains(c.Name, root) }})
	r.fill(1, "a")
	require.Zero(t, r.disk.Matched())
	r.losePower()
	r.start()
	r.requireRecords(r.openLog(1), "a")
}

func TestOnlyTheBusiestLogGetsZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		quiet, busy := r.openLog(0), r.openLog(1)
		r.count(waltest.Zero, logDir(1))
		for range 200 {
			_, err := busy.Append(make([]byte, 100))
			require.NoError(t, err)
			synctest.Wait()
		}
		require.Positive(t, r.disk.Matched())
		r.count(waltest.Zero, logDir(0))
		for i := range 400 {
			_, err := []*wal.Log{quiet, busy}[i%2].Append(make([]byte, 100))
			require.NoError(t, err)
		}
		require.Zero(t, r.disk.Matched())
	})
}

func TestRecordsOfAMissingDirectoryWaitForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a", "b")
		r.fill(1, "c")
		r.losePower()
		away := logDir(9)
		require.NoError(t, r.disk.Rename(logDir(0), away))
		r.start()
		require.ErrorIs(t, r.Err(), fs.ErrNotExist)
		_, err := r.tryLog(0)
		require.ErrorContains(t, err, "keeps them for the next start")
		require.NoError(t, r.fill(1).TruncateBack(0))
		r.stop()

		r.start() // the refused Open has left an empty directory
		require.ErrorIs(t, r.Err(), fs.ErrNotExist)
		r.stop()

		require.NoError(t, r.disk.RemoveAll(logDir(0)))
		require.NoError(t, r.disk.Rename(away, logDir(0)))
		r.start()
		require.NoError(t, r.Err())
		r.requireRecords(r.openLog(0), "a", "b")
		r.requireRecords(r.openLog(1))
	})
}

func TestDropGivesUpTheRecordsOfADeletedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		r.losePower()
		require.NoError(t, r.disk.RemoveAll(logDir(0)))
		r.start()
		require.NoError(t, r.Drop(logDir(1)))
		require.Error(t, r.Checkpoint())
		require.NoError(t, r.Drop(logDir(0)))
		require.NoError(t, r.Err(), "before the next checkpoint")
		require.NoError(t, r.Checkpoint())
		require.NoError(t, r.Err())
		r.requireRecords(r.fill(0, "new"), "new")
	})
}

func TestRefusedOpenFromOutsideKeepsTheRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		r.losePower()
		require.NoError(t, r.disk.RemoveAll(logDir(0)))
		outside := NewOutside(r.disk.FS())
		defer outside.Close()
		_, err := wal.Open(logDir(0), &wal.Options{FS: outside.FS()})
		require.ErrorContains(t, err, "keeps them for the next start")

		r.start()
		require.NoError(t, r.Drop(logDir(0)))
		r.stop()
		r.start()
		require.NoError(t, r.Err())
		r.requireRecords(r.fill(0, "new"), "new")
	})
}

func TestReplayLeavesAnotherLogAtThePathAlone(t *testing.T) {
	r := always(t)
	require.NoError(t, r.fill(1, "other").Close())
	r.fill(0, "a", "b")
	r.losePower()
	require.NoError(t, r.disk.RemoveAll(logDir(0)))
	require.NoError(t, r.disk.Rename(logDir(1), logDir(0)))
	r.start()
	r.requireRecords(r.openLog(0), "other")
}

func TestFailedSyncOfASegmentKeepsItsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		log := r.fill(0, "a", "b")
		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync && filepath.Ext(c.Name) == ".seg" }})
		require.Error(t, r.Checkpoint())
		require.Error(t, r.Checkpoint(), "a second sync would succeed, and prove nothing")
		_, err := log.Append([]byte("c"))
		require.ErrorIs(t, err, wal.ErrFailed)
		r.fill(1, "others go on")
		r.losePower()
		r.start()
		r.requireRecords(r.openLog(0), "a", "b")
	})
}

func TestSegmentWithoutSpaceForItsSealStaysReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		defer r.stop()
		log := r.fill(0, "a", "b")
		synctest.Wait()
		r.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Write && c.Name == segment.Path(logDir(0), 1)
		}})
		require.NoError(t, log.Rotate())
		synctest.Wait()
		r.requireRecords(log, "a", "b")
		r.disk.Fail(waltest.Fault{At: -1})
		require.NoError(t, r.Checkpoint())
	})
}

func TestOutsideWritesOnlyAfterAReplay(t *testing.T) {
	r := always(t)
	r.fill(0, "a", "b")
	open := func() (*wal.Log, error) {
		outside := NewOutside(r.disk.FS())
		defer outside.Close()
		return wal.Open(logDir(0), &wal.Options{FS: outside.FS()})
	}
	_, err := open()
	require.ErrorIs(t, err, wal.ErrLocked)
	require.ErrorContains(t, err, filepath.Join(root, Dir))

	r.losePower()
	log, err := open()
	require.NoError(t, err)
	r.requireRecords(log, "a", "b")
	_, err = Open(root, &r.options)
	require.Error(t, err)
	require.NoError(t, log.Close())
}

func TestOutsideSeesEachAcknowledgedRecordBesideTheOwner(t *testing.T) {
	dir := t.TempDir()
	j, err := Open(dir, &Options{Sharing: Always})
	require.NoError(t, err)
	path := filepath.Join(dir, "log")
	log, err := wal.Open(path, &wal.Options{FS: j.FS(), SegmentSize: 16 << 10})
	require.NoError(t, err)
	_, err = log.Append(nil)
	require.NoError(t, err)
	outside := NewOutside(nil)
	look := func() *recovery.Plan {
		plan, err := recovery.Examine(recovery.Config{FS: outside.FS(), Dir: path, Full: true, Live: true})
		require.NoError(t, err)
		require.NoError(t, plan.Refusal())
		return plan
	}
	look()
	records := scale.Pick(t, 200, 600, 600, 600)
	var acked atomic.Uint64
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 1; i <= records; i++ {
			lsn, err := log.Append(bytes.Repeat([]byte("x\x00"), 200))
			if acked.Store(uint64(lsn)); i%150 == 0 {
				err = errors.Join(err, j.Checkpoint())
			}
			require.NoError(t, err)
		}
	})
	for want := uint64(0); want <= uint64(records); {
		want = acked.Load()
		require.GreaterOrEqual(t, uint64(look().Report.Last), want)
	}
	writer.Wait()
	require.NoError(t, errors.Join(outside.Err(), outside.Close(), log.Close(), j.Close()))
}

func TestOutsideFindsTheJournalThroughASymbolicLink(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	j, err := Open(dir, nil)
	require.NoError(t, err)
	defer j.Close()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "logs"), 0o700))
	if err := os.Symlink(filepath.Join(dir, "logs"), link); err != nil || runtime.GOOS == "windows" {
		t.Skip("no symbolic links here:", err)
	}
	outside := NewOutside(nil)
	defer outside.Close()
	_, err = wal.Open(filepath.Join(link, "0"), &wal.Options{FS: outside.FS()})
	require.ErrorIs(t, err, wal.ErrLocked)
}

func TestBackupsAreWholeWithoutTheJournal(t *testing.T) {
	r := always(t)
	var states []*waltest.State
	log := r.fill(0, "a")
	r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
	_, err := log.Checkpoint("elsewhere")
	require.NoError(t, err)
	r.stop()
	for i, state := range states {
		if i%scale.Pick(t, 3, 1, 1, 1) != 0 {
			continue
		}
		on := state.Newest().Disk().FS()
		outside := NewOutside(on)
		log, err := wal.Open(logDir(0), &wal.Options{FS: outside.FS(), ReadOnly: true})
		require.NoError(t, err)
		_, err = log.Checkpoint("copy")
		require.NoError(t, errors.Join(err, log.Close(), outside.Close()), "moment %d", i)
		log, err = wal.Open("copy", &wal.Options{FS: on})
		require.NoError(t, err)
		r.requireRecords(log, "a")
		require.NoError(t, log.Close())
	}
}

func TestReplayIsDurable(t *testing.T) {
	r := always(t)
	r.fill(0, "a", "b")
	r.losePower()
	r.start()
	r.losePower()
	r.start()
	r.requireRecords(r.openLog(0), "a", "b")
}

func TestClosedLogIsWholeAndStaysAsItIs(t *testing.T) {
	r := always(t)
	require.NoError(t, r.fill(0, "a", "b").Close())
	r.losePower()
	r.count(waltest.Write, "logs")
	r.start()
	require.Equal(t, 0, r.disk.Matched())
	r.requireRecords(r.openLog(0), "a", "b")
}

func TestReplayNeedsNoSpace(t *testing.T) {
	r := always(t)
	large := string(make([]byte, 3000))
	r.fill(2, large, large, large) // its segment grows
	r.losePower()
	r.disk.SetLimit(r.disk.Used())
	r.start()
	r.requireRecords(r.openLog(2), large, large, large)
}

func TestLogsSyncForThemselvesIfTheJournalHasNoRoom(t *testing.T) {
	r := newRig(t)
	r.disk.SetLimit(1 << 20)
	r.options = Options{Sharing: Always, KeepFree: 1 << 20}
	r.start()
	r.fill(0, "a", "b")
	require.Zero(t, r.Log().LastLSN())
	require.EqualValues(t, 1, r.Log().Stats().NoSpace, "it is not asked again at once")
	r.losePower()
	r.start()
	defer r.stop()
	r.requireRecords(r.openLog(0), "a", "b")
}

func TestNewFilesGetThePermissionsOfTheirDirectory(t *testing.T) {
	dir := t.TempDir()
	j, err := Open(dir, &Options{Descriptors: 1})
	require.NoError(t, err)
	defer j.Close()
	var modes []fs.FileMode
	for n, on := range []wal.FS{nil, j.FS(), j.FS()} { // the last log keeps no lock
		path := filepath.Join(dir, fmt.Sprint(n))
		require.NoError(t, os.Mkdir(path, 0o750))
		log, err := wal.Open(path, &wal.Options{FS: on})
		require.NoError(t, err)
		defer log.Close()
		_, err = log.Append(nil)
		require.NoError(t, err)
		info, err := os.Stat(log.Segments()[0].Path)
		require.NoError(t, err)
		modes = append(modes, info.Mode())
	}
	require.Equal(t, []fs.FileMode{modes[0], modes[0], modes[0]}, modes)
}

func TestOpenRefusesWhatIsNoJournal(t *testing.T) {
	for want, with := range map[error][2]string{
		wal.ErrVersion: {"tmjournal/2", ""},
		wal.ErrCorrupt: {redo.Meta, string(target{Name: "../x.seg", Salt: 1}.Record(redo.KindCancel))},
	} {
		on := wal.NewMemFS()
		log, err := wal.Open(filepath.Join(root, Dir), &wal.Options{FS: on})
		require.NoError(t, err)
		var b wal.Batch
		b.SetMeta([]byte(with[0]))
		b.Add([]byte(with[1]))
		_, err = log.AppendBatch(&b)
		require.NoError(t, errors.Join(err, log.Close()))
		_, err = Open(root, &Options{FS: on})
		require.ErrorIs(t, err, want)
	}
	_, err := Open(root, &Options{FS: wal.NewMemFS(), MustExist: true})
	require.ErrorIs(t, err, fs.ErrNotExist)
}

// FuzzRecord adds a record to a valid one.
func FuzzRecord(f *testing.F) {
	write := append(target{Name: "a/1.seg", Salt: 7}.Record(redo.KindWrite), "\x08\x00\x00\x00\x00\x00\x00\x00data"...)
	f.Add(write)
	f.Add(target{Name: "a/1.seg", Salt: 7}.Record(redo.KindCancel))
	f.Fuzz(func(t *testing.T, record []byte) {
		var r redo.Writes
		require.NoError(t, r.Add(write))
		_ = r.Add(record)
		for _, to := range r.Targets() {
			require.True(t, filepath.IsLocal(to.Name))
			for _, e := range r.To(to) {
				require.True(t, e.Off >= 0 && e.End() > e.Off && len(e.Data) <= len(record)+4)
			}
		}
	})
}
