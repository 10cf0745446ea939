package vfs_test

import (
	"errors"
	"io"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/internal/vfs/vfstest"
)

func TestConformance(t *testing.T) {
	crashed := func() vfs.FS {
		c := memfs.NewCrash(512)
		c.Mkdir("/t")
		s := c.State()
		return memfs.NewCrashFrom(s.Image(s.Newest()), 4096)
	}
	mem := func(wrap func(vfs.FS) vfs.FS) vfs.FS {
		m := memfs.NewMem()
		m.Mkdir("/t")
		return wrap(m)
	}
	for _, tc := range []struct {
		name, dir string
		fs        vfs.FS
	}{
		{"OS", t.TempDir(), vfs.OS()},
		{"Mem", "/t", mem(func(m vfs.FS) vfs.FS { return m })},
		{"MemRoot", ".", memfs.NewMem()},
		{"Paged", ".", memfs.NewPaged()},
		{"Clone", "/t", mem(func(m vfs.FS) vfs.FS { return m.(*memfs.Mem).Clone() })},
		{"Crash", ".", memfs.NewCrash(512)},
		{"CrashFrom", "/t", crashed()},
		{"Wrap", "/t", mem(func(m vfs.FS) vfs.FS { return vfs.Wrap(m, nil) })},
		{"Faulty", "/t", mem(func(m vfs.FS) vfs.FS { return memfs.NewFaulty(m) })},
		{"Trace", "/t", mem(func(m vfs.FS) vfs.FS { return memfs.NewTrace(m) })},
		{"CopyOnWrite", "/t", mem(func(m vfs.FS) vfs.FS { m.(*memfs.Mem).CopyOnWrite(); return m })},
		{"Pool", "/t", mem(func(m vfs.FS) vfs.FS { return vfs.NewPool(m, 100) })},
		{"TraceOS", t.TempDir(), memfs.NewTrace(memfs.NewFaulty(vfs.OS()))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if err := vfstest.Run(tc.fs, tc.dir); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestConformanceFindsFaults breaks one promise after the other.
func TestConformanceFindsFaults(t *testing.T) {
	pass := func(c vfs.Call, do func(int) (int, error)) (int, error) { return do(int(c.Size)) }
	skip := func(c vfs.Call, _ func(int) (int, error)) (int, error) { return int(c.Size), nil }
	mute := func(c vfs.Call, do func(int) (int, error)) (int, error) { n, _ := do(int(c.Size)); return n, nil }
	vague := func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if err != nil {
			err = errors.New("vague")
		}
		return n, err
	}
	for _, tc := range []struct {
		group string
		op    vfs.Op
		h     vfs.Handler
	}{
		{"directories", vfs.Mkdir, mute},
		{"directories", vfs.Mkdir, vague},
		{"directories", vfs.SyncDir, skip},
		{"directories", vfs.List, vague},
		{"create", vfs.Create, vague},
		{"create", vfs.Open, vague},
		{"errors", vfs.Remove, vague},
		{"readwrite", vfs.ReadAt, vague},
		{"readwrite", vfs.ReadAt, mute},
		{"readwrite", vfs.WriteAt, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			return do(min(int(c.Size), 9))
		}},
		{"readwrite", vfs.ReadAt, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return n, err
		}},
		{"allocate", vfs.Allocate, skip},
		{"clear", vfs.Clear, skip},
		{"truncate", vfs.Truncate, skip},
		{"truncate", vfs.Truncate, mute},
		{"readonly", vfs.WriteAt, mute},
		{"rename", vfs.Rename, skip},
		{"renamenew", vfs.Rename, vague},
		{"renameopen", vfs.Rename, skip},
		{"remove", vfs.Remove, skip},
		{"removeopen", vfs.Remove, skip},
		{"link", vfs.Link, skip},
		{"link", vfs.Link, vague},
		{"lock", vfs.Lock, vague},
		{"lock", vfs.Close, skip},
		{"lockgone", vfs.Lock, vague},
		{"closed", vfs.Close, skip},
		{"closed", vfs.Sync, mute},
		{"concurrent", vfs.WriteAt, skip},
	} {
		if tc.group == "lockgone" && runtime.GOOS == "windows" { // it has no such promise
			continue
		}
		m := memfs.NewMem()
		require.NoError(t, m.Mkdir("/t"))
		err := vfstest.Run(vfs.Wrap(m, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == tc.op {
				return tc.h(c, do)
			}
			return pass(c, do)
		}), "/t")
		require.Regexp(t, "vfstest: "+tc.group+`: (checks|locks)\.go:\d+`, err.Error(), "%v", tc.op)
	}
}
