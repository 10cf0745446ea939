package vfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// pooled returns a Pool of that many idle files on a trace of m.
func pooled(m *memfs.Mem, idle int) (*vfs.Pool, *memfs.Trace) {
	tr := memfs.NewTrace(m)
	tr.Also(vfs.Open)
	return vfs.NewPool(tr, idle), tr
}

func newFile(t *testing.T, fsys vfs.FS, name, content string) vfs.File {
	f, err := fsys.Create(name)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte(content), 0)
	require.NoError(t, err)
	return f
}

func contentOf(t *testing.T, f vfs.File) string {
	info, err := f.Stat()
	require.NoError(t, err)
	b := make([]byte, info.Size)
	_, err = f.ReadAt(b, 0)
	require.NoError(t, err)
	return string(b)
}

// TestFilesShareDescriptors has more files in use, by more goroutines, than may be open.
func TestFilesShareDescriptors(t *testing.T) {
	const files, rounds = 40, 200
	m := memfs.NewMem()
	m.SetOpen(4)
	p, _ := pooled(m, 100)
	var wg sync.WaitGroup
	for n := range files {
		f := newFile(t, p, fmt.Sprint(n), "")
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(n), 1))
			want := make([]byte, 100)
			for range rounds {
				off, b := r.IntN(90), []byte{byte(r.Uint32()), byte(n)}
				copy(want[off:], b)
				if _, err := f.WriteAt(b, int64(off)); err != nil {
					t.Error(err)
					return
				}
				if r.IntN(3) == 0 {
					if err := f.Sync(); err != nil {
						t.Error(err)
					}
				}
				got := make([]byte, 100)
				if _, err := f.ReadAt(got, 0); err != nil && !bytes.HasPrefix(want, bytes.TrimRight(got, "\x00")) || !bytes.Equal(got, want) {
					t.Errorf("file %d: %v", n, err)
					return
				}
			}
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

// TestFileIsSyncedBeforeItsDescriptorIsTaken, so that no error of the disk is told to nobody.
func TestFileIsSyncedBeforeItsDescriptorIsTaken(t *testing.T) {
	m := memfs.NewMem()
	m.SetOpen(1)
	p, tr := pooled(m, 100)
	a := newFile(t, p, "a", "A")
	b := newFile(t, p, "b", "B")
	require.Equal(t, "create a\nwrite a 0+1\ncreate b: too many open files\ncreate b: too many open files\nsync a\nclose a\ncreate b\nwrite b 0+1\n", tr.Take())
	require.NoError(t, a.Sync()) // without a descriptor
	require.Empty(t, tr.Take())
	require.NoError(t, b.Sync())
	require.Equal(t, "A", contentOf(t, a))
	require.Equal(t, "sync b\nopen a: too many open files\nopen a: too many open files\nclose b\nopen a\n", tr.Take())
}

// Sync makes no call for a file that the Pool has closed.
func TestLargerSizeIsSyncedBeforeTheDescriptorIsTaken(t *testing.T) {
	m := memfs.NewMem()
	m.SetOpen(1)
	p, tr := pooled(m, 100)
	a := newFile(t, p, "a", "A")
	require.NoError(t, a.Sync())
	require.NoError(t, a.Allocate(100))
	tr.Take()
	newFile(t, p, "b", "B")
	require.Contains(t, tr.Take(), "sync a\nclose a\n")
}

func TestFailedSyncOfThePoolIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		faulty := memfs.NewFaulty(m)
		p := vfs.NewPool(faulty, 100)
		a := newFile(t, p, "a", "A")
		m.SetOpen(1)
		faulty.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == vfs.Sync }})
		_, err := p.Create("b")
		require.ErrorIs(t, err, syscall.EMFILE, "a is not closed")
		require.Equal(t, 1, faulty.Hits())
		for range 2 {
			require.ErrorIs(t, a.Sync(), syscall.EIO)
		}
		require.Equal(t, 1, faulty.Calls(), "it is not synced again")
	})
}

// takeAll has p close all of its files, as another one needs their descriptors.
func takeAll(t *testing.T, p *vfs.Pool, m *memfs.Mem) {
	m.SetOpen(1)
	require.NoError(t, newFile(t, p, "another", "").Close())
	m.SetOpen(0)
	require.NoError(t, p.Remove("another"))
}

// TestFileWithoutADescriptor says so, changes nothing, and goes on once there is one.
func TestFileWithoutADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		p, _ := pooled(m, 100)
		a := newFile(t, p, "a", "A")
		takeAll(t, p, m)
		others := newFile(t, m, "others", "")
		m.SetOpen(1)
		_, err := a.WriteAt([]byte("B"), 0)
		require.ErrorIs(t, err, syscall.EMFILE)
		require.True(t, vfs.IsNotOpen(err))
		require.True(t, vfs.IsNotOpen(a.Acquire()))
		require.NoError(t, others.Close())
		require.NoError(t, a.Acquire())
		_, err = p.Open("others", vfs.ReadOnly)
		require.ErrorIs(t, err, syscall.EMFILE, "a keeps its descriptor")
		require.Equal(t, "A", contentOf(t, a))
		a.Release()
		b, err := p.Open("others", vfs.ReadOnly)
		require.NoError(t, err)
		require.NoError(t, b.Close())
	})
}

// TestStalledDiskHoldsUpNoOtherFile: a call that needs a descriptor waits for the sync of one file,
// and the next call finds another one.
func TestStalledDiskHoldsUpNoOtherFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, stalled := memfs.NewMem(), make(chan struct{})
		p := vfs.NewPool(vfs.Wrap(m, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Sync && c.Name == "stalled" {
				<-stalled
			}
			return do(int(c.Size))
		}), 100)
		newFile(t, p, "stalled", "A")
		good := newFile(t, p, "good", "A")
		require.NoError(t, good.Sync())
		m.SetOpen(2)
		require.NoError(t, good.Acquire())
		done := false
		go func() { _, _ = p.Create("first"); done = true }()
		synctest.Wait()
		good.Release()
		f, err := p.Open("good", vfs.ReadOnly)
		close(stalled)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		synctest.Wait()
		require.True(t, done)
	})
}

// TestIdleFilesAreClosed if they are only read.
func TestIdleFilesAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, tr := pooled(memfs.NewMem(), 100)
		b := newFile(t, p, "b", "B")
		require.NoError(t, b.Sync())
		var read []vfs.File
		for _, name := range []string{"a", "c"} {
			require.NoError(t, newFile(t, p, name, name).Close())
			f, err := p.Open(name, vfs.ReadOnly)
			require.NoError(t, err)
			read = append(read, f)
		}
		a, c := read[0], read[1]
		tr.Take()
		for range 10 {
			time.Sleep(500 * time.Millisecond) // the bubble's clock
			require.Equal(t, "c", contentOf(t, c))
		}
		require.Equal(t, "close a\n", tr.Take())
		time.Sleep(3 * time.Second) // the bubble's clock
		require.Equal(t, "close c\n", tr.Take())
		require.Equal(t, "aBc", contentOf(t, a)+contentOf(t, b)+contentOf(t, c))
		require.Equal(t, "open a\nopen c\n", tr.Take())
	})
}

// Parallel tests with real files share one Pool, in bubbles or outside.
func TestOthersMayCloseTheRealFilesOfABubble(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a")
	require.NoError(t, newFile(t, vfs.OS(), name, "A").Close())
	open := func(t *testing.T) vfs.File {
		f, err := vfs.OS().Open(name, vfs.ReadOnly)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, f.Close()) })
		return f
	}
	for cause, disturb := range map[string]func(*testing.T){
		"the timer of another bubble": func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for range 2 { // at first, the Pool counts on the timer of the other bubble
					open(t)
					time.Sleep(3 * time.Second) // the bubble's clock
				}
			})
		},
		"many files outside of bubbles": func(t *testing.T) {
			for range 4 * vfs.IdleDescriptors() {
				open(t)
			}
		},
	} {
		opened, disturbed := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(disturbed)
			<-opened
			t.Run(cause, disturb)
		}()
		synctest.Test(t, func(t *testing.T) {
			f := open(t)
			close(opened)
			<-disturbed
			require.True(t, f.(*vfs.PooledFile).Suspended(), cause)
			require.Equal(t, "A", contentOf(t, f))
		})
	}
}

func TestMostIdleFilesAreClosedAtOnce(t *testing.T) {
	p, tr := pooled(memfs.NewMem(), 2)
	for _, name := range []string{"a", "b", "c", "d"} {
		require.NoError(t, newFile(t, p, name, name).Sync())
	}
	tr.Except(vfs.Create, vfs.WriteAt, vfs.Sync)
	require.Equal(t, 2, bytes.Count([]byte(tr.Take()), []byte("close")))
}

// TestFileIsKnownByItselfAndNotByItsName when it is opened again.
func TestFileIsKnownByItselfAndNotByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		p, _ := pooled(m, 100)
		a, b, c := newFile(t, p, "a", "A"), newFile(t, p, "b", "B"), newFile(t, p, "c", "C")
		takeAll(t, p, m)
		require.NoError(t, p.Rename("a", "b"))
		a.Renamed("b")
		require.NoError(t, p.Remove("c"))
		require.Equal(t, "A", contentOf(t, a))
		for _, f := range []vfs.File{b, c} {
			_, err := f.WriteAt([]byte("x"), 0)
			require.ErrorIs(t, err, fs.ErrNotExist)
			require.ErrorIs(t, err, vfs.ErrRemoved)
			require.False(t, vfs.IsNotOpen(err), "it will never be there again")
		}
		require.Equal(t, "A", contentOf(t, a))
	})
}

// TestCallsWithoutADescriptorWaitAtTheSameTime, and not one after the other.
func TestCallsWithoutADescriptorWaitAtTheSameTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		newFile(t, m, "others", "")
		m.SetOpen(1)
		p, _ := pooled(m, 100)
		began := time.Now()
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				_, err := p.Open("others", vfs.ReadOnly)
				if !errors.Is(err, syscall.EMFILE) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

// TestIdleFilesAreClosedAfterTheClockWasSetBack: that of a bubble begins in the year 2000.
func TestIdleFilesAreClosedAfterTheClockWasSetBack(t *testing.T) {
	p, tr := pooled(memfs.NewMem(), 100)
	require.NoError(t, newFile(t, p, "a", "A").Close())
	synctest.Test(t, func(t *testing.T) {
		a, err := p.Open("a", vfs.ReadOnly)
		require.NoError(t, err)
		tr.Take()
		time.Sleep(3 * time.Second) // the bubble's clock
		require.Equal(t, "close a\n", tr.Take())
		require.NoError(t, a.Close())
	})
}

func TestStrictPoolSyncsWrittenFilesToStayWithinItsLimit(t *testing.T) {
	open, fails := 0, true
	p := vfs.NewStrictPool(vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Sync && c.Name == "0" && fails {
			fails = false
			return 0, syscall.EIO
		}
		open += map[vfs.Op]int{vfs.Create: 1, vfs.Open: 1, vfs.Close: -1}[c.Op]
		return do(int(c.Size))
	}), 3)
	var files []vfs.File
	for n := range 10 {
		files = append(files, newFile(t, p, fmt.Sprint(n), "bytes"))
		require.LessOrEqual(t, open, 3)
	}
	require.ErrorIs(t, files[0].Sync(), syscall.EIO, "the owner learns of the failed sync")
	require.NoError(t, files[1].Sync())
	require.Equal(t, "bytes", contentOf(t, files[1]))
}

func TestWaivedWritesAloneNeedNoSyncBeforeTheDescriptorIsTaken(t *testing.T) {
	m := memfs.NewMem()
	m.SetOpen(1)
	below, tr := pooled(m, 100)
	p := vfs.NewStrictPool(below, 1)
	a := newFile(t, p, "a", "A")
	a.WaiveSync()
	b := newFile(t, p, "b", "B")
	require.NotContains(t, tr.Take(), "sync a")

	b.WaiveSync()
	_, err := b.WriteAt([]byte("later"), 0)
	require.NoError(t, err)
	require.NoError(t, a.Sync())
	require.Regexp(t, "(?s)sync b.*sync a", tr.Take(), "a waiver has cancelled a later sync")
}

func TestSmallerPoolBelowLeavesTheFilesOfAStrictOneOpen(t *testing.T) {
	below, tr := pooled(memfs.NewMem(), 2)
	reopens := func(p *vfs.Pool, prefix string) bool {
		var files []vfs.File
		for n := range 8 {
			f := newFile(t, p, fmt.Sprint(prefix, n), "bytes")
			require.NoError(t, f.Sync())
			files = append(files, f)
		}
		tr.Take()
		for _, f := range files {
			require.Equal(t, "bytes", contentOf(t, f))
			require.NoError(t, f.Close())
		}
		return strings.Contains(fmt.Sprint(tr.Take()), "open")
	}
	require.False(t, reopens(vfs.NewStrictPool(below, 8), "above"))
	require.True(t, reopens(below, "below"), "the closed files still raise its limit")
}

func TestFilesOfAFailingDiskGiveUpTheirDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		m.SetOpen(1)
		faulty := memfs.NewFaulty(m)
		p := vfs.NewPool(faulty, 100)
		require.NoError(t, newFile(t, p, "failing", "A").Sync())
		faulty.Decide(func(c vfs.Call) (memfs.Fault, bool) { return memfs.Fault{Err: syscall.ESTALE}, c.Name == "failing" })
		require.Equal(t, "B", contentOf(t, newFile(t, p, "healthy", "B")))
	})
}
