package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The tests of this file open a journaled log in a wrong way. Each gives all records, or an error.

// afterCrash runs f once log 0 has the records a and b, which only the journal has.
func afterCrash(t *testing.T, f func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a", "b")
		r.losePower()
		f(r)
	})
}

// refuses requires that an Open for writing fails with want, and names the right call.
func (r *rig) refuses(on wal.FS, dir string, want error, says string) {
	r.Helper()
	_, err := wal.Open(dir, &wal.Options{FS: on})
	require.ErrorIs(r, err, want)
	require.ErrorContains(r, err, says)
}

func (r *rig) shows(on wal.FS, dir string, records ...string) {
	r.Helper()
	log, err := wal.Open(dir, &wal.Options{FS: on, ReadOnly: true})
	require.NoError(r, err)
	defer log.Close()
	r.requireRecords(log, records...)
}

// copyOut gives the files of log 0 second names, in a new directory.
func (r *rig) copyOut(dir string) {
	files, err := r.disk.ReadDir(logDir(0))
	require.NoError(r, errors.Join(err, r.disk.Mkdir(dir, 0o700)))
	for _, f := range files {
		require.NoError(r, r.disk.Link(filepath.Join(logDir(0), f.Name()), filepath.Join(dir, f.Name())))
	}
}

func TestPlainOpenAfterACrashReadsAllAndWritesNothing(t *testing.T) {
	afterCrash(t, func(r *rig) {
		r.refuses(r.disk.FS(), logDir(0), wal.ErrNeedsJournal, "journal.Open")
		r.refuses(r.disk.FS(), journalDir, wal.ErrOwned, "journal.Open")
		r.shows(r.disk.FS(), logDir(0), "a", "b")
		r.start()
		r.stop()
		r.copyOut("copy")
		r.shows(r.disk.FS(), "copy", "a", "b")
		r.requireRecords(r.plain(r.disk.FS(), logDir(0)), "a", "b")
	})
}

func TestPlainOpenBesideTheOwnerGetsOnlyTheClosedLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.options = Options{Sharing: Always, Descriptors: 16} // only one log keeps its lock
		r.start()
		defer r.stop()
		r.openLog(1)
		log := r.openLog(0)
		r.refuses(r.disk.FS(), logDir(0), wal.ErrLocked, "Journal.FS")
		_, err := log.Append([]byte("a"))
		require.NoError(t, err)
		r.shows(r.FS(), logDir(0), "a")
		require.NoError(t, log.Close())
		r.requireRecords(r.plain(r.disk.FS(), logDir(0)), "a")
		r.plain(r.disk.FS(), logDir(2), "of a log that uses no journal")

		_, err = r.Journal.Log().Append(nil)
		require.ErrorIs(t, err, wal.ErrOwned)
	})
}

func TestPlainFSCreatesALogWithoutAReadOfTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		synctest.Wait()
		r.count(waltest.Read, journalDir)
		r.plain(r.PlainFS(), logDir(1), "b")
		require.Zero(t, r.disk.Matched())
		r.plain(r.disk.FS(), logDir(2), "c")
		require.NotZero(t, r.disk.Matched())
	})
}

func TestPlainFSOfAClosedJournalDoesNotSpeakForTheNextOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		stale := r.PlainFS()
		r.stop()
		r.start()
		defer r.stop()
		r.fill(0, "a")
		synctest.Wait()
		require.NoError(t, r.disk.RemoveAll(logDir(0)))
		r.refuses(stale, logDir(0), wal.ErrNeedsJournal, "journal.Open")
	})
}

func TestNoFailedCallLetsANewLogTakeThePlaceOfAMissingOne(t *testing.T) {
	afterCrash(t, func(r *rig) {
		require.NoError(r, r.disk.RemoveAll(logDir(0)))
		for at := 0; ; at++ {
			r.disk.Fail(waltest.Fault{At: at, Match: isOnJournal})
			_, err := wal.Open(logDir(0), &wal.Options{FS: r.disk.FS()})
			require.ErrorContains(r, err, "the journal", "call %d", at)
			if r.disk.Failed() == 0 {
				require.Positive(r, at)
				return
			}
		}
	})
}

func TestJournalOfAnotherUserStopsNoNewLog(t *testing.T) {
	afterCrash(t, func(r *rig) {
		r.disk.Fail(waltest.Fault{Sticky: true, Err: fs.ErrPermission, Match: isOnJournal})
		r.plain(r.disk.FS(), logDir(1), "a")
		require.Positive(r, r.disk.Failed())
	})
}

func TestDamagedJournalStopsNoNewLog(t *testing.T) {
	afterCrash(t, func(r *rig) {
		r.damageFront()
		r.plain(r.disk.FS(), logDir(1), "a")
	})
}

func TestEmptyLogWithACodecIsNoJournal(t *testing.T) {
	for _, options := range []wal.CodecOptions{{Keys: codectest.NewKeys(1).Get}, {Compressor: codectest.Runs{}}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			codec, err := wal.NewCodec(options)
			require.NoError(t, err)
			log, err := wal.Open(journalDir, &wal.Options{FS: r.disk.FS(), Codec: codec})
			require.NoError(t, err)
			require.NoError(t, log.Close())
			r.plain(r.disk.FS(), logDir(0), "a")
			r.disk = r.disk.State().Oldest().Disk()
			r.shows(r.disk.FS(), logDir(0), "a")
			r.requireRecords(r.plain(r.disk.FS(), logDir(0)), "a")
			r.plain(r.outside().FS(), logDir(1), "b")
		})
	}
}

func isOnJournal(c waltest.Call) bool { return strings.Contains(c.Name, journalDir) }

func TestReaderOfAClosedLogSeesWhatTheOwnerAddsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		require.NoError(t, r.fill(0, "a").Close())
		synctest.Wait()
		r.count(waltest.Read, journalDir)
		reader, err := wal.Open(logDir(0), &wal.Options{FS: r.disk.FS(), ReadOnly: true})
		require.NoError(t, err)
		defer reader.Close()
		r.requireRecords(reader, "a")
		require.Zero(t, r.disk.Matched())
		r.fill(0, "b")
		time.Sleep(10 * time.Millisecond)
		r.requireRecords(reader, "a", "b")
	})
}

func TestJournalWithoutARecordTakesNoPlainAppend(t *testing.T) {
	r := always(t)
	r.stop()
	r.refuses(r.disk.FS(), journalDir, wal.ErrOwned, "journal.Open")
}

func TestSetAndJournalLeaveEachOthersDirectoryAlone(t *testing.T) {
	compressing, err := wal.NewCodec(wal.CodecOptions{Compressor: codectest.Runs{}})
	require.NoError(t, err)
	r := always(t)
	for _, state := range []string{"unused", "used"} {
		r.stop()
		_, err = streams.Open(journalDir, &streams.Options{Log: wal.Options{FS: r.disk.FS(), Codec: compressing}})
		require.ErrorIs(t, err, streams.ErrForeign, state)
		r.start()
		r.fill(0, state)
	}
	r.stop()

	set, err := streams.Open(filepath.Join("other", Dir), &streams.Options{Log: wal.Options{FS: r.disk.FS()}})
	require.NoError(t, err)
	require.NoError(t, set.Close())
	_, err = Open("other", &Options{FS: r.disk.FS()})
	require.ErrorIs(t, err, wal.ErrCorrupt)
	require.ErrorContains(t, err, "streams.Open")
}

func TestClosedLogNeedsNoJournalAfterAPowerLoss(t *testing.T) {
	r := always(t)
	require.NoError(t, r.fill(0, "a").Close())
	r.losePower()
	require.NoError(t, r.disk.RemoveAll(journalDir))
	r.start()
	r.requireRecords(r.openLog(0), "a")
}

func TestLogThatWasCopiedWithoutItsJournalIsRefusedUntilDrop(t *testing.T) {
	afterCrash(t, func(r *rig) {
		r.copyOut("copy")
		r.refuses(r.disk.FS(), "copy", wal.ErrNeedsJournal, "walctl drop")
		r.refuses(r.outside().FS(), "copy", wal.ErrNeedsJournal, "walctl drop")
		_, err := wal.Open("copy", &wal.Options{FS: r.disk.FS(), ReadOnly: true})
		require.ErrorIs(r, err, wal.ErrNeedsJournal)
		dropped, err := r.outside().Drop("copy")
		require.True(r, dropped && err == nil, err)
		r.plain(r.disk.FS(), "copy", "c")
	})
}

func TestRenamedLogIsRefusedUntilItHasItsNameAgain(t *testing.T) {
	afterCrash(t, func(r *rig) {
		require.NoError(r, r.disk.Rename(logDir(0), logDir(1)))
		r.refuses(r.disk.FS(), logDir(1), wal.ErrNeedsJournal, "journal.Open")
		r.refuses(r.disk.FS(), logDir(0), wal.ErrNeedsJournal, "journal.Open") // a new log there would take the records
		require.NoError(r, r.disk.RemoveAll(logDir(0)))
		r.start()
		r.refuses(r.FS(), logDir(1), wal.ErrNeedsJournal, logDir(0))
		r.refuses(r.FS(), logDir(0), fs.ErrNotExist, "Put the log back")
		r.refuses(r.PlainFS(), logDir(0), wal.ErrNeedsJournal, "journal.Open")
		r.refuses(r.PlainFS(), logDir(1), wal.ErrNeedsJournal, "journal.Open")
		r.refuses(r.disk.FS(), logDir(0), wal.ErrNeedsJournal, "journal.Open")
		require.NoError(r, r.disk.RemoveAll(logDir(0)))
		r.stop()
		require.NoError(r, r.disk.Rename(logDir(1), logDir(0)))
		r.start()
		r.requireRecords(r.openLog(0), "a", "b")
	})
}

func TestOpenUnmarksIdleLogsAndNoCopyInTheRoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		synctest.Wait()
		require.NoError(t, r.Checkpoint())
		r.losePower()
		r.copyOut(logDir(1))
		r.start()
		r.stop()
		r.refuses(r.disk.FS(), logDir(1), wal.ErrNeedsJournal, "another path")
		r.copyOut("copy")
		r.shows(r.disk.FS(), "copy", "a")
	})
}

func TestDropFreesThePlaceOfOneLogAndKeepsTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(0, "a")
		r.fill(1, "b")
		r.losePower()
		require.NoError(t, errors.Join(r.disk.RemoveAll(logDir(0)), r.disk.RemoveAll(logDir(1))))
		r.start()
		require.NoError(t, r.Drop(logDir(0)))
		require.Empty(t, r.owedBelow(logDir(0)))
		r.fill(0, "c")
		r.refuses(r.FS(), logDir(1), fs.ErrNotExist, "Put the log back")
		require.NoError(t, r.Drop(logDir(1)))
		require.NoError(t, r.Checkpoint())
	})
}

func TestDropOfARootReplacesItsLostJournal(t *testing.T) {
	afterCrash(t, func(r *rig) {
		require.NoError(r, errors.Join(r.disk.RemoveAll(journalDir), r.disk.Mkdir(journalDir, 0o700)))
		dropped, err := r.outside().Drop(root)
		require.True(r, dropped && err == nil, err)
		r.start()
		r.fill(0, "c")
	})
}

func TestMissingOrOtherJournalNeedsAcceptLoss(t *testing.T) {
	afterCrash(t, func(r *rig) {
		require.NoError(r, r.disk.RemoveAll(journalDir))
		_, err := Open(root, &Options{FS: r.disk.FS()})
		require.ErrorIs(r, err, wal.ErrCorrupt)

		require.NoError(r, r.plain(r.disk.FS(), journalDir).Close())
		r.start()
		r.refuses(r.FS(), logDir(0), wal.ErrNeedsJournal, "was not closed")
		r.stop()
		r.options.AcceptLoss = true
		r.start()
		_, err = wal.Open(logDir(0), &wal.Options{FS: r.FS(), RefuseRestored: true})
		require.ErrorIs(r, err, wal.ErrRestored, "a raft node may have lost its vote")
		r.fill(0, "c")
	})
}

func TestLinksLeadToTheSameLockAndTheSameRecords(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("symbolic links need a privilege on Windows")
	}
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		j, err := Open(root, &Options{Sharing: Always, Descriptors: 16})
		require.NoError(t, err)
		r := &rig{T: t, Journal: j}
		defer r.stop()
		r.openLog(1)
		r.fill(0, "a")
		synctest.Wait()
		for link, to := range map[string]string{filepath.Join(root, "alias"): filepath.Join("logs", "0"), "outside": logDir(0)} {
			require.NoError(t, os.Symlink(to, link))
			r.refuses(r.FS(), link, wal.ErrLocked, "")
			r.refuses(nil, link, wal.ErrLocked, "")
			r.shows(nil, link, "a")
		}

		require.NoError(t, errors.Join(os.Mkdir("disk2", 0o700), os.Symlink("../../disk2", logDir(2))))
		r.fill(2, "b")
		r.refuses(nil, "disk2", wal.ErrLocked, "")
		_, err = NewOutside(nil).Drop("disk2")
		require.ErrorIs(t, err, vfs.ErrLocked)
	})
}

func TestCancelledRecordsCountForTheLimitAfterARestart(t *testing.T) {
	afterCrash(t, func(r *rig) {
		require.NoError(r, r.disk.RemoveAll(logDir(0)))
		r.start()
		require.NoError(r, r.fill(1, strings.Repeat("x", 3000)).Close())
		before := r.bytes.Load()
		r.stop()
		r.start()
		require.Greater(r, before, int64(3000))
		require.Equal(r, before, r.bytes.Load())
	})
}

func BenchmarkDropOfMissingLogs(b *testing.B) {
	for _, logs := range []int{200, 2000} {
		b.Run(fmt.Sprint(logs), func(b *testing.B) {
			j, err := Open(root, &Options{FS: wal.NewMemFS()})
			require.NoError(b, err)
			defer j.Close()
			for b.Loop() {
				for n := range logs {
					j.owe(target{Name: fmt.Sprintf("logs/%d/1.seg", n), Salt: uint64(n)}, fs.ErrNotExist)
				}
				for n := range logs {
					require.NoError(b, j.Drop(logDir(n)))
				}
			}
			require.NoError(b, j.Err())
		})
	}
}
