package memfs_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Tests of Crash are scripts in a small language, run with units of 4 bytes. Words are
// separated by spaces:
//
//	create a      write a 0 text      alloc a 8      trunc a 2      sync a
//	rename a b    remove a            link a b       mkdir d        syncdir d
//	lock a        fail a (a sync that fails)       revert a (so does this one)
//	evict a 4 0   (of the unit at 4 the disk has what it had before, or the n-th since)
func play(t *testing.T, c *memfs.Crash, script ...string) {
	t.Helper()
	for _, line := range script {
		if err := step(c, strings.Fields(line)); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

func step(c *memfs.Crash, w []string) error {
	if steps[w[0]] == nil {
		return errors.New("no such step")
	}
	return steps[w[0]](c, w)
}

// steps are the calls by the first word of a line.
var steps = map[string]func(c *memfs.Crash, w []string) error{
	"create":  func(c *memfs.Crash, w []string) error { return closed(c.Create(w[1])) },
	"lock":    func(c *memfs.Crash, w []string) error { return closed(c.Lock(w[1])) },
	"rename":  func(c *memfs.Crash, w []string) error { return c.Rename(w[1], w[2]) },
	"remove":  func(c *memfs.Crash, w []string) error { return c.Remove(w[1]) },
	"link":    func(c *memfs.Crash, w []string) error { return c.Link(w[1], w[2]) },
	"mkdir":   func(c *memfs.Crash, w []string) error { return c.Mkdir(w[1]) },
	"syncdir": func(c *memfs.Crash, w []string) error { return c.SyncDir(w[1]) },
	"fail":    func(c *memfs.Crash, w []string) error { return c.FailSync(w[1]) },
	"revert":  func(c *memfs.Crash, w []string) error { return c.RevertSync(w[1]) },
	"write": onFile(func(f vfs.File, w []string) error {
		_, err := f.WriteAt([]byte(w[3]), num(w[2]))
		return err
	}),
	"alloc": onFile(func(f vfs.File, w []string) error { return f.Allocate(num(w[2])) }),
	"trunc": onFile(func(f vfs.File, w []string) error { return f.Truncate(num(w[2])) }),
	"sync":  onFile(func(f vfs.File, _ []string) error { return f.Sync() }),
	"evict": func(c *memfs.Crash, w []string) error {
		c.Evict(func(name string, off int64, n int) int {
			if name == w[1] && off == num(w[2]) {
				return min(int(num(w[3])), n-1)
			}
			return -1
		})
		return nil
	},
}

func num(word string) (n int64) { fmt.Sscan(word, &n); return n }

func closed(f io.Closer, err error) error {
	if err != nil {
		return err
	}
	return f.Close()
}

func onFile(fn func(f vfs.File, w []string) error) func(*memfs.Crash, []string) error {
	return func(c *memfs.Crash, w []string) error {
		f, err := c.Open(w[1], vfs.ReadWrite)
		if err != nil {
			return err
		}
		return errors.Join(fn(f, w), f.Close())
	}
}

// show writes a file system as "a=text b=", in which _ is a zero, #### a unit of
// garbage, and directories end in a slash.
func show(t *testing.T, fsys vfs.FS, dir string) string {
	t.Helper()
	var words []string
	names, err := fsys.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		path := name
		if dir != "." {
			path = dir + "/" + name
		}
		f, err := fsys.Open(path, vfs.ReadOnly)
		if errors.Is(err, syscall.EISDIR) {
			words = append(words, path+"/")
			if below := show(t, fsys, path); below != "" {
				words = append(words, below)
			}
			continue
		}
		require.NoError(t, err)
		words = append(words, path+"="+text(t, f))
		require.NoError(t, f.Close())
	}
	return strings.Join(words, " ")
}

func text(t *testing.T, f vfs.File) string {
	t.Helper()
	info, err := f.Stat()
	require.NoError(t, err)
	p := make([]byte, info.Size)
	if len(p) > 0 {
		_, err = f.ReadAt(p, 0)
		require.NoError(t, err)
	}
	for block := range slices.Chunk(p, 4) {
		if slices.ContainsFunc(block, func(b byte) bool { return b != 0 && (b < 'A' || b > 'z') }) {
			copy(block, "####")
		}
	}
	return strings.ReplaceAll(string(p), "\x00", "_")
}

// leaves wants a crash now to leave exactly these file systems.
func leaves(t *testing.T, c *memfs.Crash, want ...string) {
	t.Helper()
	got := map[string]bool{}
	hashes := map[uint64]string{}
	s := c.State()
	s.Each(1<<16, 0, func(picks []int) bool {
		m := s.Image(picks)
		require.Equal(t, m.Hash(), s.Hash(picks), "%v", picks)
		img := show(t, m, ".")
		got[img] = true
		if was, ok := hashes[m.Hash()]; ok && was != img {
			t.Errorf("one hash for %q and %q", was, img)
		}
		hashes[m.Hash()] = img
		return true
	})
	var list []string
	for img := range got {
		list = append(list, img)
	}
	slices.Sort(list)
	slices.Sort(want)
	require.Equal(t, want, list)
	require.Len(t, hashes, len(got))
	require.Equal(t, show(t, c, "."), show(t, s.Image(s.Newest()), "."), "newest is what can be read")
}

// each returns every combination of one word of each list, joined.
func each(lists ...[]string) []string {
	all := []string{""}
	for _, list := range lists {
		var next []string
		for _, head := range all {
			for _, word := range list {
				next = append(next, head+word)
			}
		}
		all = next
	}
	return all
}
