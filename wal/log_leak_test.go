package wal

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// descriptors returns the files below dir that this process has open. It skips the test if the system
// does not tell.
func descriptors(t testing.TB, dir string) (names []string) {
	t.Helper()
	if runtime.GOOS != "linux" { // under Wine, the path leads to the descriptors of its server
		t.Skip("NOT TESTED: there is no /proc/self/fd")
	}
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip("NOT TESTED: there is no /proc/self/fd")
	}
	for _, fd := range list {
		name, err := os.Readlink(filepath.Join("/proc/self/fd", fd.Name()))
		if err == nil && strings.HasPrefix(name, dir) { // else it was closed meanwhile
			names = append(names, name)
		}
	}
	return names
}

// leaky does what opens files and starts goroutines; errors are welcome.
func leaky(o Options) {
	l, err := Open(o.Name, &o)
	if err != nil {
		return
	}
	for range 6 {
		_, _ = l.Append(make([]byte, 3000))
	}
	_, _ = l.AppendAsync([]byte("x"))
	_, _ = collect(l.Records(l.FirstLSN()))
	_ = l.TruncateFront(3)
	_ = l.TruncateBack(l.LastLSN() - 1)
	_ = l.Rotate()
	pass(time.Second)
	_ = l.Close()
}

// TestNothingIsOpenAfterClose counts the descriptors that the system knows of, after a log whose
// calls failed was closed, or could not be opened: each call once, and all from each on. A goroutine
// that is left fails the bubble.
func TestNothingIsOpenAfterClose(t *testing.T) {
	descriptors(t, "") // or the test is skipped
	stride, runs, failed := scale.Pick(t, 23, 7, 2, 1), 0, 0
	for _, sticky := range []bool{false, true} {
		for at, calls := -1, 1; at < calls; at += stride {
			dir := filepath.Join(t.TempDir(), "log")
			synctest.Test(t, func(t *testing.T) {
				f := memfs.NewFaulty(vfs.OS())
				f.Set(memfs.Fault{At: at, Sticky: sticky, Err: syscall.EIO})
				leaky(Options{FS: f, Name: dir, SegmentSize: MinSegmentSize})
				if at < 0 {
					calls = f.Calls()
				} else if f.Hits() > 0 {
					failed++
				}
				synctest.Wait()
				require.Empty(t, descriptors(t, dir), "call %d", at)
			})
			runs++
		}
	}
	t.Logf("%d runs, in %d of which a call failed", runs, failed)
	require.GreaterOrEqual(t, failed, scale.Pick(t, 8, 25, 100, 200))
	require.LessOrEqual(t, runs, failed+30)
}

// TestDescriptorsAreAsManyAsWhatIsOpen is the control of the one above: it sees the open files.
func TestDescriptorsAreAsManyAsWhatIsOpen(t *testing.T) {
	descriptors(t, "") // or the test is skipped
	dir := filepath.Join(t.TempDir(), "log")
	synctest.Test(t, func(t *testing.T) {
		l := openAt(t, dir, Options{SegmentSize: 1 << 20})
		l.fill(1)
		synctest.Wait()
		require.ElementsMatch(t, []string{dir, dir + "/FRONT", dir + "/0000000000000001.seg"}, descriptors(t, dir))
		l.close()
		synctest.Wait()
		require.Empty(t, descriptors(t, dir))
	})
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
