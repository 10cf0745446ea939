package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestOpenCreatesTheDirectoryAndTheLog(t *testing.T) {
	l := openAt(t, t.TempDir()+"/a/b/log", Options{})
	require.NotEmpty(t, l.Recovery().Dir)
	l.is(1, 0).fill(2).exact(1, 2)
	again, err := Open(t.TempDir()+"/log", nil)
	require.NoError(t, err)
	require.NoError(t, again.Close())
}

func TestFirstLSNIsOfALogThatIsCreated(t *testing.T) {
	for _, first := range []LSN{1, 2, 1000, 1 << 40} {
		l := open(t, Options{FirstLSN: first})
		l.is(first, first-1).fill(3).exact(first, first+2)
		l.opts.FirstLSN = 77
		l.exact(first, first+2)
	}
}

func TestMustExist(t *testing.T) {
	fsys := memfs.NewTrace(memfs.NewMem())
	failsWith(t, second(Open("log", &Options{FS: fsys, MustExist: true})), fs.ErrNotExist, "log")
	require.NoError(t, fsys.Mkdir("log"))
	fsys.Take()
	require.ErrorIs(t, second(Open("log", &Options{FS: fsys, MustExist: true})), fs.ErrNotExist)
	require.Empty(t, fsys.Take(), "nothing was changed")
	l := open(t, Options{FS: fsys}).fill(1)
	l.opts.MustExist = true
	l.exact(1, 1)
}

func TestExpectLSN(t *testing.T) {
	l := open(t, Options{}).fill(5)
	l.opts.ExpectLSN = 5
	l.reopen()
	l.close()
	for _, readOnly := range []bool{false, true} {
		_, err := Open("log", &Options{FS: l.opts.FS, ExpectLSN: 6, ReadOnly: readOnly})
		at := damageOf(t, err)
		require.Equal(t, LSN(6), at.LSN)
		require.NotEmpty(t, at.Path)
	}
	l.openAgain().is(1, 5)
	fsys := memfs.NewMem()
	require.Error(t, second(Open("new", &Options{FS: fsys, ExpectLSN: 1})), "there is nothing")
	require.ErrorIs(t, second(fsys.List("new")), fs.ErrNotExist)
	require.NoError(t, fsys.Mkdir("new"))
	require.ErrorIs(t, second(Open("new", &Options{FS: fsys, ExpectLSN: 1})), ErrCorrupt, "the directory is empty")
}

// TestLogGoesOnAfterWhatTheEngineHas: the engine has saved LSN 7, and a power loss took the log
// back to LSN 3. New records must not get LSNs that the engine skips in its next replay.
func TestLogGoesOnAfterWhatTheEngineHas(t *testing.T) {
	for _, c := range []struct{ records, covered, first, last LSN }{
		{3, 7, 8, 7}, {0, 7, 8, 7}, {7, 7, 1, 7}, {9, 7, 1, 9}, {3, 0, 1, 3},
	} {
		t.Run(fmt.Sprint(c.records, " records"), func(t *testing.T) {
			l := open(t, Options{}).fill(int(c.records))
			l.setMeta("stays")
			l.close()
			l.opts.CoveredLSN = c.covered
			l.openAgain()
			first, last := l.Bounds()
			require.Equal(t, [2]LSN{c.first, c.last}, [2]LSN{first, last})
			require.Equal(t, "stays", string(l.Meta()))
			r := l.Recovery()
			require.Equal(t, [2]LSN{c.first, c.last}, [2]LSN{r.First, r.Last})
			require.Equal(t, c.last, r.Durable)
			if behind := c.records < c.covered; behind {
				require.Equal(t, c.covered, r.Covered)
				require.Contains(t, r.String(), "the log ended before LSN 7")
			} else {
				require.Zero(t, r.Covered)
			}
			l.append("new")
			require.Equal(t, c.last+1, l.LastLSN())
			l.close()
			l.openAgain()
			require.Equal(t, c.last+1, l.LastLSN())
		})
	}
}

// TestCoveredLSNOfANewLogIsBeforeItsFirst needs no second step.
func TestCoveredLSNOfANewLogIsBeforeItsFirst(t *testing.T) {
	l := open(t, Options{CoveredLSN: 41})
	require.Zero(t, l.Recovery().Covered)
	l.append("x")
	require.Equal(t, LSN(42), l.FirstLSN())
	require.ErrorContains(t, second(Open("other", &Options{FS: l.fs, CoveredLSN: MaxFirstLSN})), "CoveredLSN")
}

// TestOpenBehindTheEngineNeedsSpace: without it Open fails, and succeeds later.
func TestOpenBehindTheEngineNeedsSpace(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem}).fill(3)
	l.close()
	l.opts.CoveredLSN = 7
	mem.SetLimit(1)
	failsWith(t, second(Open(l.dir, &l.opts)), ErrNoSpace, "the log ends at LSN 3", "LSN 7")
	mem.SetLimit(0)
	l.openAgain()
	require.Equal(t, LSN(8), l.FirstLSN())
}

// TestOpenBehindTheEngineUsesTheSpaceOfItsOldRecords: the disk is full, and the engine needs none
// of the records that are left.
func TestOpenBehindTheEngineUsesTheSpaceOfItsOldRecords(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small, firstSegment: small}).fillSegments(4)
	last := l.LastLSN()
	l.close()
	l.opts.CoveredLSN = last + 10
	mem.SetLimit(mem.Used())
	l.openAgain()
	require.Equal(t, last+11, l.FirstLSN())
	require.Equal(t, last+11, first(l.Append([]byte("new"))))
}

// TestOpenSaysWhetherTheLogHasFailed while it completed a recovery. A full disk is no failure.
func TestOpenSaysWhetherTheLogHasFailed(t *testing.T) {
	for _, c := range []struct {
		op   vfs.Op
		err  syscall.Errno
		want error
	}{{vfs.SyncDir, syscall.EIO, ErrFailed}, {vfs.Create, syscall.ENOSPC, ErrNoSpace}} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, Options{}).fill(9)
			l.dies(l.memory())
			rot(t, l.memory(), segment1, "record 3")
			var failures []error
			_, err := Open(l.dir, &Options{Recovery: PointInTime, ReuseLSNs: true, FS: intercept(l.memory(), func(call vfs.Call) error {
				if call.Op == c.op {
					return c.err
				}
				return nil
			}), Hooks: Hooks{Failed: func(err error) { failures = append(failures, err) }}})
			require.ErrorIs(t, err, c.err)
			require.ErrorIs(t, err, c.want)
			synctest.Wait()
			require.Equal(t, c.want == ErrFailed, len(failures) == 1)
			if len(failures) > 0 {
				require.ErrorIs(t, failures[0], ErrFailed)
			}
		})
	}
}

// Locks.

func TestSecondOpenIsRefusedAtOnce(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		for range 3 {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				failsWith(t, second(Open(l.dir, &l.opts)), ErrLocked, l.dir)
				require.Less(t, time.Since(began), 5*time.Second, "in fake time")
			})
		}
		l.view().is(1, 1)
		l.fill(1).exact(1, 2)
	})
}

const childVariable = "TIDEMARK_TEST_OPEN"

// TestSecondProcessIsRefused runs itself once more, as the second process.
func TestSecondProcessIsRefused(t *testing.T) {
	if dir := os.Getenv(childVariable); dir != "" {
		l, err := Open(dir, nil)
		fmt.Println("child:", errors.Is(err, ErrLocked), err)
		if err == nil {
			_, err = l.Append([]byte("by the child"))
			fmt.Println("child:", err, l.Close())
		}
		return
	}
	dir := t.TempDir() + "/log"
	child := func() string {
		cmd := exec.Command(os.Args[0], "-test.run=^TestSecondProcessIsRefused$")
		cmd.Env = append(os.Environ(), childVariable+"="+dir)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	l := openAt(t, dir, Options{}).fill(1)
	require.Contains(t, child(), "child: true wal: the log is open elsewhere: "+filepath.Clean(dir))
	l.close()
	require.Contains(t, child(), "child: <nil> <nil>")
	l.want[2] = "by the child"
	l.openAgain().is(1, 2)
}
