package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// history makes the same random calls on the simulated disk and in a real directory.
type history struct {
	t         *testing.T
	random    *rand.Rand
	simulated *memfs.Crash
	ordered   bool
	dir       string // "": there is only the simulation
	calls     []string
	now       tree
}

// mostUnsynced limits the changes of names that are not durable, since the judge tries each subset.
const mostUnsynced = 9

// newHistory creates dir, and makes it durable.
func newHistory(t *testing.T, dir string, ordered bool, seed uint64) *history {
	h := &history{t: t, random: rand.New(rand.NewPCG(seed, 0)), simulated: memfs.NewCrash(block), ordered: ordered, dir: dir}
	if ordered {
		h.simulated.OrderNames()
	}
	if dir != "" {
		require.NoError(t, os.Mkdir(dir, 0o755))
	}
	h.onKernel(".", func(f *os.File) error { return unix.Syncfs(int(f.Fd())) })
	return h
}

// play makes the calls. In half of the histories the kernel then stores some more of them.
func (h *history) play() {
	steps := []func(){
		h.create, h.rename, h.replace, h.link, h.remove, h.mkdir, h.changeDir,
		h.append, h.append, h.append, h.write, h.allocate, h.truncate, h.clear,
		h.sync, h.sync, h.syncDir, h.syncDir, h.writeBack, h.commit,
	}
	for range 5 + h.random.IntN(25) {
		state := h.simulated.State()
		h.now = treeOf(state, state.Newest())
		switch {
		case len(choicesOf(state, "entry")) >= mostUnsynced:
			return
		case len(h.files()) == 0:
			h.create()
		default:
			steps[h.random.IntN(len(steps))]()
		}
	}
	state := h.simulated.State()
	h.now = treeOf(state, state.Newest())
	if len(h.files()) > 0 && h.random.IntN(2) == 0 {
		h.writeBack()
		h.commit()
	}
}

func (h *history) create() {
	name := h.newName(h.someDir())
	h.do("create "+name, func(on vfs.FS, dir string) error {
		f, err := on.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		return f.Close()
	})
}

func (h *history) rename()  { h.move(h.someFile(), h.newName(h.someDir())) }
func (h *history) replace() { h.move(h.someFile(), h.someFile()) }

func (h *history) move(from, to string) {
	h.do("rename "+from+" "+to, func(on vfs.FS, dir string) error {
		return on.Rename(filepath.Join(dir, from), filepath.Join(dir, to))
	})
}

func (h *history) link() {
	from, to := h.someFile(), h.newName(h.someDir())
	h.do("link "+from+" "+to, func(on vfs.FS, dir string) error {
		return on.Link(filepath.Join(dir, from), filepath.Join(dir, to))
	})
}

func (h *history) remove() { h.unlink(h.someFile()) }

func (h *history) unlink(name string) {
	h.do("remove "+name, func(on vfs.FS, dir string) error { return on.Remove(filepath.Join(dir, name)) })
}

func (h *history) mkdir() {
	name := h.newName(h.someDir())
	h.do("mkdir "+name, func(on vfs.FS, dir string) error { return on.Mkdir(filepath.Join(dir, name)) })
}

// changeDir removes a directory if it is empty, and otherwise renames it within its parent.
func (h *history) changeDir() {
	name := h.someDir()
	below, err := h.simulated.List(name)
	require.NoError(h.t, err)
	switch {
	case name == ".":
	case len(below) == 0:
		h.unlink(name)
	default:
		h.move(name, h.newName(filepath.Dir(name)))
	}
}

func (h *history) append() {
	name := h.someFile()
	h.writeAt(name, int64(len(h.now[name])))
}

// write overwrites bytes, or leaves a hole.
func (h *history) write() {
	name := h.someFile()
	h.writeAt(name, h.someOffset(name))
}

// writeAt writes bytes that have the number of the call.
func (h *history) writeAt(name string, off int64) {
	data := bytes.Repeat([]byte{byte(len(h.calls) + 1)}, 1+h.random.IntN(block<<h.random.IntN(3)))
	h.onFile(fmt.Sprintf("write %s %d+%d", name, off, len(data)), name, func(f vfs.File) error {
		_, err := f.WriteAt(data, off)
		return err
	})
}

func (h *history) allocate() { h.withOffset("allocate", vfs.File.Allocate) }
func (h *history) truncate() { h.withOffset("truncate", vfs.File.Truncate) }
func (h *history) clear()    { h.withOffset("clear", vfs.File.Clear) }

func (h *history) withOffset(call string, method func(vfs.File, int64) error) {
	name := h.someFile()
	off := h.someOffset(name)
	h.onFile(fmt.Sprintf("%s %s %d", call, name, off), name, func(f vfs.File) error { return method(f, off) })
}

func (h *history) sync() {
	name := h.someFile()
	h.onFile("sync "+name, name, vfs.File.Sync)
	if h.ordered { // vfs.OS calls fdatasync
		h.onKernel(name, (*os.File).Sync)
	}
}

func (h *history) syncDir() {
	name := h.someDir()
	h.do("syncdir "+name, func(on vfs.FS, dir string) error { return on.SyncDir(filepath.Join(dir, name)) })
}

// writeBack does what the kernel may do at any time: it writes some pages of a file. The simulation does not hear of it.
func (h *history) writeBack() {
	name := h.someFile()
	size := int64(len(h.now[name]))
	off := h.random.Int64N(size+1) * h.random.Int64N(2)
	n := 1 + h.random.Int64N(size-off+1)
	h.note(fmt.Sprintf("(the kernel writes back %s %d+%d)", name, off, n))
	h.onKernel(name, func(f *os.File) error {
		return unix.SyncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	})
}

// commit does what another program may do at any time: it syncs a file of its own. ext4 and XFS then commit their journal.
func (h *history) commit() {
	h.note("(another program syncs)")
	if h.dir != "" {
		require.NoError(h.t, os.WriteFile(h.dir+".other", []byte("x"), 0o644))
	}
	h.onKernel(filepath.Join("..", filepath.Base(h.dir)+".other"), (*os.File).Sync)
}

// do makes a call on both file systems.
func (h *history) do(call string, fn func(on vfs.FS, dir string) error) {
	h.note(call)
	require.NoError(h.t, fn(h.simulated, "."), call)
	if h.dir != "" {
		require.NoError(h.t, fn(vfs.OS(), h.dir), call)
	}
}

func (h *history) onFile(call, name string, fn func(vfs.File) error) {
	h.do(call, func(on vfs.FS, dir string) error {
		f, err := on.Open(filepath.Join(dir, name), vfs.ReadWrite)
		if err != nil {
			return err
		}
		return errors.Join(fn(f), f.Close())
	})
}

// onKernel makes a call only on the real file.
func (h *history) onKernel(name string, fn func(*os.File) error) {
	if h.dir == "" {
		return
	}
	f, err := os.Open(filepath.Join(h.dir, name))
	require.NoError(h.t, err)
	require.NoError(h.t, errors.Join(fn(f), f.Close()))
}

func (h *history) note(call string) {
	h.calls = append(h.calls, fmt.Sprintf("%2d %s", len(h.calls)+1, call))
}

func (h *history) files() []string { return slices.DeleteFunc(h.now.names(), isDir) }

func (h *history) someFile() string {
	files := h.files()
	return files[h.random.IntN(len(files))]
}

func (h *history) someDir() string {
	dirs := append(slices.DeleteFunc(h.now.names(), func(name string) bool { return !isDir(name) }), ".")
	return filepath.Clean(dirs[h.random.IntN(len(dirs))])
}

// someOffset returns one in the file, or up to two blocks after its end.
func (h *history) someOffset(name string) int64 {
	return h.random.Int64N(int64(len(h.now[name])) + 2*block)
}

// newName returns a name in dir that is free. It is often one that was in use before.
func (h *history) newName(dir string) string {
	for n := h.random.IntN(3); ; n++ {
		name := filepath.Join(dir, fmt.Sprint("n", n))
		_, file := h.now[name]
		_, directory := h.now[name+"/"]
		if !file && !directory {
			return name
		}
	}
}

func isDir(name string) bool { return strings.HasSuffix(name, "/") }
