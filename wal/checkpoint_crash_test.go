package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// withoutLinks returns base as two file systems would look: a file cannot be linked from one to the
// other.
func withoutLinks(base FS) FS {
	return vfs.Wrap(base, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Link {
			return 0, &fs.PathError{Op: "link", Path: c.Name, Err: syscall.EXDEV}
		}
		return do(int(c.Size))
	})
}

// how says how the checkpoints of a test get their segments.
var how = map[string]func(FS) FS{
	"links":  func(base FS) FS { return base },
	"copies": withoutLinks,
}

// crashes runs do, and then calls check with the images that a crash at any of its calls could have
// left. done says that do had called returned before the crash.
func crashes(t *testing.T, disk *memfs.Crash, most int, do func(fsys FS, returned func()), check func(img *memfs.Mem, done bool)) (images int) {
	t.Helper()
	type moment struct {
		*memfs.State
		done bool
	}
	var mu sync.Mutex
	var moments []moment
	var done atomic.Bool
	look := func() {
		mu.Lock()
		defer mu.Unlock()
		moments = append(moments, moment{disk.State(), done.Load()})
	}
	do(vfs.Wrap(disk, func(c vfs.Call, fn func(int) (int, error)) (int, error) {
		n, err := fn(int(c.Size))
		if c.Op.Mutates() {
			look()
		}
		return n, err
	}), func() { done.Store(true); look() })
	look()
	seen := map[string]bool{}
	stride := scale.Pick(t, 9, 1, 1, 1)
	for i, m := range moments {
		if (len(moments)-1-i)%stride != 0 { // the last moment always has its turn
			continue
		}
		m.Each(most, uint64(i), func(picks []int) bool {
			if key := fmt.Sprint(m.Hash(picks), m.done); !seen[key] {
				seen[key] = true
				check(m.Image(picks), m.done)
			}
			return true
		})
	}
	return len(seen)
}

// isOneOf checks that img has one of the logs in dir, and that it can be used. A nil view stands
// for no log.
func isOneOf(t *testing.T, img *memfs.Mem, dir string, views ...*view.View) {
	t.Helper()
	o := Options{FS: img.Clone(), SegmentSize: small, ReadOnly: true}
	l, err := Open(dir, &o)
	if err != nil {
		require.Contains(t, views, (*view.View)(nil), "no log: %v", err)
		return
	}
	got, err := viewOf(l)
	require.NoError(t, errors.Join(err, l.Close()))
	require.True(t, slices.ContainsFunc(views, func(v *view.View) bool { return v != nil && v.Equal(got) }), "%v is none of %v", got, views)
	o.ReadOnly = false
	for range 2 {
		require.Equal(t, got, viewAt(t, o.FS, dir, o))
		l, err := Open(dir, &o)
		require.NoError(t, err)
		require.NoError(t, second(l.Append([]byte("more"))))
		require.NoError(t, l.Close())
		got = got.Append("more")
	}
}

func TestCrashLeavesTheOldCheckpointOrTheNewOne(t *testing.T) {
	t.Parallel()
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: disk, SegmentSize: small}).fillSegments(3)
			l.setMeta("m")
			var old *view.View
			for round, policy := range []SyncPolicy{SyncAlways, SyncNone, SyncInterval} {
				l.close()
				l.opts.Sync = policy
				now := view.View{}
				images := crashes(t, disk, scale.Pick(t, 4, 8, 100, 1000), func(fsys FS, returned func()) {
					l.opts.FS = wrap(fsys)
					now = l.openAgain().fill(3).checkpoint("copy")
					returned()
					l.close()
				}, func(img *memfs.Mem, done bool) {
					if done {
						isOneOf(t, img, "copy", &now)
						return
					}
					isOneOf(t, img, "copy", old, &now)
					o := l.opts
					o.FS = wrap(img)
					again, err := Open("log", &o)
					require.NoError(t, err)
					left, err := viewOf(again)
					require.NoError(t, err)
					require.NoError(t, second(again.Checkpoint("copy")))
					require.NoError(t, again.Close())
					isOneOf(t, img, "copy", &left)
				})
				t.Logf("checkpoint %d: %d images", round+1, images)
				old = &now
				l.opts.FS = disk
				l.openAgain().fill(50).fillSegments(3)
				l.truncateFront(l.FirstLSN() + 60)
			}
		})
	}
}

// The first Open for writing makes an ordinary log of a checkpoint, which ends in a sealed segment.
// If the files are links, the original must not notice.
func TestCrashOfTheFirstOpenLeavesTheCheckpoint(t *testing.T) {
	t.Parallel()
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: wrap(disk), SegmentSize: small})
			for _, records := range []int{0, 200, 50} {
				was := l.fill(records).checkpoint("copy")
				l.fill(100).checkpoint("copy of more") // so that the next segment is there too
				l.settle()
				base := memfs.NewCrashFrom(disk.State().Image(disk.State().Newest()), 512)
				if records > 0 {
					require.NoError(t, base.Link("copy of more/"+lastSegment(t, base, "copy of more"), "copy/"+lastSegment(t, base, "copy of more")))
					require.NoError(t, base.SyncDir("copy"))
				}
				original, more := viewAt(t, disk.State().Image(disk.State().Newest()), "log", Options{}), was.Append("more")
				images := crashes(t, base, scale.Pick(t, 4, 10, 200, 2000), func(fsys FS, returned func()) {
					o := Options{FS: fsys, SegmentSize: small}
					opened, err := Open("copy", &o)
					require.NoError(t, err)
					require.NoError(t, second(opened.Append([]byte("more"))))
					returned()
					require.NoError(t, opened.Close())
				}, func(img *memfs.Mem, done bool) {
					if done {
						isOneOf(t, img, "copy", &more)
					} else {
						isOneOf(t, img, "copy", &was, &more)
					}
					o := Options{FS: wrap(img), SegmentSize: small}
					again, err := Open("log", &o)
					require.NoError(t, err)
					_, err = again.Checkpoint("copy")
					require.NoError(t, again.Close())
					if err == nil && !done { // no writer has opened it, but one may have left a segment
						isOneOf(t, img, "copy", &original)
					} else {
						require.ErrorIs(t, err, fs.ErrExist)
					}
					require.Equal(t, original, viewAt(t, img, "log", Options{}))
				})
				t.Logf("%d records: %d images", records, images)
			}
		})
	}
}

func lastSegment(t *testing.T, fsys FS, dir string) string {
	names, err := fsys.List(dir)
	require.NoError(t, err)
	names = slices.DeleteFunc(names, func(name string) bool { return filepath.Ext(name) != segment.Ext })
	return names[len(names)-1]
}

func TestFailedCallLeavesTheOldCheckpointOrTheNewOne(t *testing.T) {
	t.Parallel()
	for name, wrap := range how {
		for _, errno := range sample(t, 2, []syscall.Errno{syscall.EIO, syscall.ENOSPC}) {
			for _, after := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %v, after the call: %v", name, errno, after), func(t *testing.T) {
					mem := memfs.NewMem()
					l := open(t, Options{FS: wrap(mem), SegmentSize: small}).fillSegments(3)
					var old *view.View
					for range 2 {
						now, err := viewOf(l.Log)
						require.NoError(t, err)
						l.close()
						failed := 0
						for at := 0; ; at += scale.Pick(t, 3, 1, 1, 1) {
							img := mem.Clone()
							faulty := memfs.NewFaulty(img)
							o := l.opts
							o.FS = wrap(faulty)
							again, err := Open("log", &o)
							require.NoError(t, err)
							faulty.Set(memfs.Fault{At: at, Err: errno, After: after})
							last, err := again.Checkpoint("copy")
							hits := faulty.Hits()
							faulty.Clear()
							_ = again.Close() // the fault may have ended the log
							if err == nil {
								require.Equal(t, now.Last(), last)
								isOneOf(t, img, "copy", &now)
							} else {
								failed++
								isOneOf(t, img, "copy", old, &now)
							}
							again, err = Open("log", &o)
							require.NoError(t, err)
							require.NoError(t, second(again.Checkpoint("copy")), "call %d had failed", at)
							require.NoError(t, again.Close())
							isOneOf(t, img, "copy", &now)
							if hits == 0 {
								break
							}
						}
						require.Greater(t, failed, scale.Pick(t, 3, 10, 10, 10))
						old = &now
						l.openAgain().checkpoint("copy")
						l.fillSegments(3)
					}
				})
			}
		}
	}
}
