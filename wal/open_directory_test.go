package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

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

func TestDirectoryThatIsNotOurs(t *testing.T) {
	for _, name := range []string{"photo.jpg", "FRONT2", "0000000000000001.log", "lost+found.txt"} {
		mem := memfs.NewMem()
		require.NoError(t, mem.Mkdir("log"))
		put(t, mem, filepath.Join("log", name), "of somebody else")
		refused(t, mem, Options{}, nil, "log", name)
		require.Equal(t, []string{name}, list(t, mem, "log"), "not even a lock")
	}
}

func TestRootOfAVolumeMayHoldALog(t *testing.T) {
	mem := memfs.NewMem()
	require.NoError(t, mem.Mkdir("log"))
	others := []string{".DS_Store", ".snapshot", "lost+found"}
	for _, name := range others {
		require.NoError(t, mem.Mkdir(filepath.Join("log", name)))
	}
	l := open(t, Options{FS: mem}).fill(3).reopen().is(1, 3)
	require.Equal(t, others, l.Recovery().Strays)
	require.Subset(t, list(t, mem, "log"), others)
}

func TestDirectoryThatIsAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.WriteFile(path, []byte("x"), 0o600))
	failsWith(t, second(Open(path, nil)), syscall.ENOTDIR, path)
	require.ErrorIs(t, second(Open(filepath.Join(path, "below"), nil)), syscall.ENOTDIR)
	require.Error(t, second(Open("", nil)))
}

func TestStrayFilesAreLeftAloneAndReported(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100)
		l.close()
		strays := []string{".DS_Store", "._0000000000000001.seg", "._0000000000000001.tmp", "0000000000000003.index", "0000000000000003.segment",
			"0000000000000003.tmp~", "17", "17.store", "README", "core"}
		for _, name := range strays {
			put(t, l.fs, filepath.Join(l.dir, name), "stray")
		}
		require.NoError(t, l.fs.Mkdir(filepath.Join(l.dir, "subdir")))
		l.openAgain().is(1, 100)
		require.Equal(t, append(strays, "subdir"), l.Recovery().Strays)
		l.fill(100)
		l.truncateFront(150)
		l.exact(150, 200)
		names := list(t, l.fs, l.dir)
		for _, name := range strays {
			require.Contains(t, names, name)
		}
	})
}

func TestMalformedSegmentNamesAreRefused(t *testing.T) {
	for _, name := range []string{"1.seg", "000000000000000A.seg", "0000000000000000.seg", "00000000000000001.seg", "x.seg"} {
		l := open(t, Options{}).fill(3)
		l.close()
		put(t, l.fs, "log/"+name, "")
		refused(t, l.memory(), Options{}, nil, filepath.Join("log", name))
		refused(t, l.memory(), Options{ReadOnly: true}, nil, filepath.Join("log", name))
		require.NoError(t, l.fs.Remove("log/"+name))
		l.openAgain().is(1, 3)
	}
}

func TestNewerVersionIsNoDamage(t *testing.T) {
	for what, c := range map[string]struct {
		file string
		offs []int64
	}{
		"segment": {segment1, []int64{8, 2048 + 8}},
		"FRONT":   {frontFile, []int64{8, 4096 + 8}},
	} {
		t.Run(what, func(t *testing.T) {
			l := open(t, Options{}).fill(3)
			l.close()
			for _, off := range c.offs {
				change(t, l.fs, c.file, off, "\x02\x00")
			}
			for _, mode := range []RecoveryMode{Strict, Paranoid, PointInTime} {
				refused(t, l.memory(), Options{ReuseLSNs: true, Recovery: mode}, ErrVersion, c.file, "version 2")
			}
			refused(t, l.memory(), Options{ReadOnly: true}, ErrVersion, c.file)
			for _, off := range c.offs {
				change(t, l.fs, c.file, off, "\x01\x00")
			}
			l.openAgain().is(1, 3)
		})
	}
}

func TestDamageNamesPathOffsetAndLSN(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fillSegments(4)
	last := l.LastLSN()
	at := l.Segments()[3]
	l.close()
	sound := content(t, l.fs, at.Path)
	rot(t, l.fs, at.Path, l.want[at.First+1])
	_, err := Open("log", &l.opts)
	e := damageOf(t, err)
	require.Equal(t, at.Path, e.Path)
	require.Equal(t, at.First+1, e.LSN)
	require.Greater(t, e.Offset, int64(4096))
	require.True(t, e.ValidBeyond)
	require.NotEqual(t, e.Stored, e.Computed)
	change(t, l.fs, at.Path, 0, string(sound))
	l.openAgain().is(1, last)
}

func TestReadOnlyDirectory(t *testing.T) {
	t.Run("os", func(t *testing.T) {
		dir := t.TempDir() + "/log"
		l := openAt(t, dir, Options{}).fill(3)
		l.close()
		require.NoError(t, os.Chmod(dir, 0o500))
		t.Cleanup(func() { _ = os.Chmod(dir, 0o700) })
		if f, err := os.Create(filepath.Join(dir, "probe")); err == nil {
			_ = f.Close()
			require.NoError(t, os.Remove(filepath.Join(dir, "probe")))
			t.Skip("SKIPPED: this user (root?) writes to read-only directories: only the simulated one is tested")
		}
		require.ErrorIs(t, second(Open(dir, nil)), fs.ErrPermission)
		l.view().is(1, 3)
	})
	for _, errno := range []syscall.Errno{syscall.EROFS, syscall.EACCES} {
		t.Run(errno.Error(), func(t *testing.T) {
			l, f := faultyLog(t, Options{})
			l.fill(3)
			l.close()
			f.Set(memfs.Fault{Sticky: true, Err: errno, Match: func(c vfs.Call) bool { return c.Op.Mutates() || c.Op == vfs.Lock }})
			_, err := Open("log", &l.opts)
			require.ErrorIs(t, err, errno)
			require.ErrorContains(t, err, filepath.Join("log", "LOCK"))
			failsWith(t, second(Open("new", &l.opts)), errno, "new")
			l.view().is(1, 3)
			f.Clear()
			l.openAgain().fill(1).is(1, 4)
		})
	}
}

// No space.

func TestNoSpaceIsCertainAndNotForEver(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	l.fill(50)
	l.setMeta("m")
	for range 3 {
		l.full()
		last := l.LastLSN()
		l.is(1, last)
		require.Equal(t, "m", string(l.Meta()))
		for range 5 {
			require.ErrorIs(t, second(l.Append([]byte("still full"))), ErrNoSpace)
			require.ErrorIs(t, second(l.AppendAsync([]byte("still full"))), ErrNoSpace)
		}
		l.spaceLeft(-1)
		l.is(1, last).fill(5).exact(1, last+5)
	}
	require.Equal(t, "m", string(l.Meta()))
}

func TestWithoutSpaceTheRestWorks(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(300)
	r := l.reader(1, 3)
	l.full()
	last := l.LastLSN()
	l.is(1, last)
	l.goesOn(r, 4, last)
	l.spaceLeft(0)
	l.truncateFront(150)
	l.is(150, last)
	require.NoError(t, l.Sync())
	l.spaceLeft(0)
	l.close()
	l.spaceLeft(0)
	l.openAgain().is(150, last)
	l.spaceLeft(0)
	l.truncateFront(290)
	l.close()
	l.spaceLeft(-1)
	l.openAgain().fill(3).exact(290, last+3)
}

func TestOpenAfterACrashWithoutSpace(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	image := l.memory().Clone()
	active := l.Segments()[len(l.Segments())-1]
	change(t, image, active.Path, active.Size+24, "torn")
	image.SetLimit(image.Used())
	k := l.on(image).is(1, 100)
	k.spaceLeft(-1)
	k.fill(3).exact(1, 103)
}

func TestOpenOfANewLogWithoutSpace(t *testing.T) {
	mem := memfs.NewMem()
	mem.SetLimit(1000)
	failsWith(t, second(Open("log", &Options{FS: mem})), syscall.ENOSPC, frontFile)
	mem.SetLimit(0)
	open(t, Options{FS: mem}).fill(1).is(1, 1)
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

// After Close, and beside it.

func TestEveryMethodAfterClose(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3)
		h := l.hold("h", 1)
		l.close()
		require.NoError(t, l.Close())
		for what, err := range map[string]error{
			"Append":           second(l.Append(nil)),
			"AppendAsync":      second(l.AppendAsync(nil)),
			"AppendBatch":      second(l.AppendBatch(newBatch("x"))),
			"AppendBatchAsync": second(l.AppendBatchAsync(newBatch("x"))),
			"Sync":             l.Sync(),
			"Rotate":           l.Rotate(),
			"TruncateFront":    l.TruncateFront(2),
			"TruncateBack":     l.TruncateBack(2),
			"Reset":            l.Reset(2),
			"Read":             second(l.Read(1, nil)),
			"Records":          second(collect(l.Records(1))),
			"Follow":           second(collect(l.Follow(ctx, 1))),
			"NewReader":        second(l.NewReader(1)),
			"Hold":             second(l.Hold("h", 1)),
			"Err":              l.Err(),
		} {
			require.ErrorIs(t, err, ErrClosed, what)
		}
		h.Move(2)
		h.Release()
		require.Equal(t, [3]LSN{1, 3, 3}, [3]LSN{l.FirstLSN(), l.LastLSN(), l.DurableLSN()})
		l.Segments()
		l.Stats()
		l.Recovery()
		l.openAgain().is(1, 3)
	})
}

func TestCloseDuringAppends(t *testing.T) {
	everywhere(t, Options{SegmentSize: 32 << 10}, func(t *testing.T, l *testLog) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		var pending []Pending
		begun := make(chan struct{}, 1000)
		for g := range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					s := text(LSN(i), g)
					p, err := l.AppendBatchAsync(newBatch(s))
					if err == nil {
						mu.Lock()
						l.want[p.First] = s
						pending = append(pending, p)
						mu.Unlock()
						if g%2 == 0 {
							err = p.Wait(ctx)
						}
					}
					if err != nil {
						if !errors.Is(err, ErrClosed) {
							t.Error(err)
						}
						return
					}
					select {
					case begun <- struct{}{}:
					default:
					}
				}
			})
		}
		for range 30 {
			<-begun
		}
		for range 3 {
			wg.Go(func() {
				if err := l.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, p := range pending {
			require.NoError(t, p.Wait(ctx), "what was ordered before Close is durable")
		}
		l.openAgain().is(1, LSN(len(pending)))
	})
}

func TestCancelledContext(t *testing.T) {
	l := open(t, Options{}).fill(2)
	gone, cancel := context.WithCancel(ctx)
	cancel()
	p := l.async("x")
	require.ErrorIs(t, p.Wait(gone), context.Canceled)
	require.NoError(t, p.Wait(ctx))
	require.ErrorIs(t, second(collect(l.Follow(gone, 4))), context.Canceled)
	r := l.reader(1, 3)
	require.ErrorIs(t, r.Wait(gone), context.Canceled)
	l.is(1, 3)
}

// Nothing is left open. A bubble ends only when all its goroutines have.

func TestNoDescriptorIsLeaked(t *testing.T) {
	dir := t.TempDir()
	open := func(o Options) error {
		l, err := Open(dir+"/log", &o)
		if err != nil {
			return err
		}
		return l.Close()
	}
	round := func() {
		l := openAt(t, dir+"/log", Options{SegmentSize: small})
		l.life, l.want = 0, map[LSN]string{}
		l.reset(1)
		l.life = 0
		l.fill(150)
		v := l.view().is(1, 150)
		require.ErrorIs(t, open(Options{}), ErrLocked)
		l.truncateFront(30)
		l.truncateBack(100)
		later()
		require.NoError(t, second(collect(v.Records(v.LastLSN()))))
		v.close()
		l.reopen().is(30, 100)
		l.reader(40, 50)
		l.close()
		require.ErrorIs(t, open(Options{ExpectLSN: 1 << 40}), ErrCorrupt)
		require.Error(t, open(Options{SegmentSize: 1}))
	}
	round()
	before := descriptors(t, "/")
	for range 3 {
		round()
	}
	require.Equal(t, before, descriptors(t, "/"))
}

func TestNoGoroutineIsLeaked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{SegmentSize: small}).fillSegments(3)
		v := l.view()
		for range 3 {
			go func() { _, _ = collect(l.Follow(ctx, 1)) }()
			go func() { _, _ = collect(v.Follow(ctx, 1)) }()
		}
		synctest.Wait()
		v.close()
		l.close()
		synctest.Wait()
	})
}

func TestFailedOpenLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{SegmentSize: small}).fillSegments(3)
		image := l.memory().Clone()
		s := l.Segments()[2]
		l.close()
		change(t, image, s.Path, s.Size+24, "torn")
		for at := range 100 {
			f := memfs.NewFaulty(image.Clone())
			f.Set(memfs.Fault{At: at})
			k, err := Open("log", &Options{FS: f, SegmentSize: small})
			hit := f.Hits() > 0
			f.Clear()
			if err == nil {
				require.NoError(t, k.Close())
			} else {
				require.ErrorIs(t, err, syscall.EIO)
			}
			if !hit {
				require.NoError(t, err)
				require.Greater(t, at, 20)
				return
			}
			lock, err := f.Lock("log/LOCK")
			require.NoError(t, err, "call %d: the lock is held", at)
			require.NoError(t, lock.Close())
		}
		t.Fatal("Open does not end")
	})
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

// TestPointInTimeSaysThatTheOnlySegmentIsGone, and settles that: the next Open finds
// nothing amiss.
func TestPointInTimeSaysThatTheOnlySegmentIsGone(t *testing.T) {
	l := open(t, Options{}).fill(1)
	l.close()
	require.NoError(t, l.fs.Remove(segment1))
	refused(t, l.memory(), Options{}, ErrCorrupt, segment1)
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	l.openAgain()
	require.NotEmpty(t, l.Recovery().Corruptions)
	l.opts.Recovery = Strict
	l.reopen()
}

// TestLossOfTheSegmentThatARecoveryBeganIsNoticed, though nothing was appended to it.
func TestLossOfTheSegmentThatARecoveryBeganIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{}).fill(3)
		l.dies(l.memory())
		l.tearTail()
		l.openAgain()
		pass(time.Second)
		l.dies(l.memory())
		require.NoError(t, l.fs.Remove(segment2))
		refused(t, l.memory(), Options{}, ErrCorrupt, segment2)
	})
}

// TestOfAFailedLogTruncateFrontSaysSo, whatever the truncations that failed were to
// do.
func TestOfAFailedLogTruncateFrontSaysSo(t *testing.T) {
	l, faulty := faultyLog(t, Options{})
	l.fill(6)
	faulty.Set(memfs.Fault{Sticky: true, Match: on(vfs.Sync)})
	require.ErrorIs(t, l.TruncateBack(2), ErrFailed)
	for first := LSN(1); first < 9; first++ {
		require.ErrorIs(t, l.TruncateFront(first), ErrFailed)
	}
}

// TestDirectoryThatCannotBeMadeDurableIsNotUsed: its parent may be written to, and not
// read. The second Open does not take it for an old one.
func TestDirectoryThatCannotBeMadeDurableIsNotUsed(t *testing.T) {
	faulty := memfs.NewFaulty(memfs.NewMem())
	faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EACCES, Match: onFile(vfs.SyncDir, ".")})
	for range 2 {
		require.ErrorIs(t, second(Open("log", &Options{FS: faulty})), fs.ErrPermission)
	}
	faulty.Clear()
	l := open(t, Options{FS: faulty}).fill(1)
	faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EACCES, Match: onFile(vfs.SyncDir, ".")})
	l.reopen().is(1, 1)
}
