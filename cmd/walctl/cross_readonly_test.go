package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// readers returns the command lines that must write nothing to the log in dir. They may write to
// files whose names begin with out.
func readers(dir, out string) (lines [][]string) {
	for _, line := range append([]string{"map log", "dump -follow -n 1 -from 1 log", "map -o OUT.html log", "recover log OUT.saved", "recover log -",
		"export log OUT.exported", "export -json log -", "backup log OUT.copy"}, looks...) {
		words := strings.Fields(line)
		for i, word := range words {
			switch {
			case word == "log" || word == "origin":
				words[i] = dir
			case word == "log/FRONT":
				words[i] = filepath.Join(dir, segment.FrontName)
			case strings.HasPrefix(word, "OUT"):
				words[i] = out + strings.TrimPrefix(word, "OUT")
			}
		}
		lines = append(lines, words)
	}
	return lines
}

// isAsked reports whether the user of the command asks it to write to the log.
func isAsked(c *command) bool {
	for _, s := range sections[:2] {
		for _, other := range s.commands {
			if c == other {
				return c == &importCommand || c == &acceptCommand
			}
		}
	}
	return true
}

func TestEveryReaderIsInTheList(t *testing.T) {
	for _, c := range all() {
		is := c == &consumersCommand // it needs a queue: see TestConsumersWritesNothing
		for _, words := range readers("log", "out") {
			is = is || words[0] == c.name
		}
		require.True(t, is || isAsked(c), c.name)
	}
}

// TestNothingWritesUnlessAsked runs the commands on each state of a log, and looks at every call of
// the file system.
func TestNothingWritesUnlessAsked(t *testing.T) {
	for _, v := range verdicts {
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			var mu sync.Mutex // of wrote
			var wrote []string
			fsys := vfs.Wrap(v.make(t), func(c vfs.Call, do func(int) (int, error)) (int, error) {
				name := c.Name
				if c.Op == vfs.Link {
					name = c.To
				}
				if (c.Op.Mutates() || c.Op == vfs.Lock) && (name == dir || strings.HasPrefix(filepath.ToSlash(name), dir+"/")) {
					mu.Lock()
					wrote = append(wrote, fmt.Sprint(c.Op, " ", name))
					mu.Unlock()
				}
				return do(int(c.Size))
			})
			for _, words := range readers(dir, "out") {
				walctl(fsys, "", words...)
				require.Empty(t, wrote, "%q", words)
			}
			walctl(fsys, "line\n", "append", dir)
			if v.exit != exitError && v.exit != exitCorrupt {
				require.NotEmpty(t, wrote)
			}
		})
	}
}

// TestReadOnlyDirectory runs the commands on a log that they cannot write, while another path to the
// same log has a writer.
func TestReadOnlyDirectory(t *testing.T) {
	t.Run("permissions", func(t *testing.T) { readWithoutWriting(t, withoutPermission) })
	t.Run("mount", func(t *testing.T) { readWithoutWriting(t, mountedReadOnly) })
}

func readWithoutWriting(t *testing.T, withoutWriting func(t *testing.T, dir string) string) {
	root := t.TempDir()
	dir := filepath.Join(root, "log")
	l, err := wal.Open(dir, nil)
	require.NoError(t, err)
	defer l.Close() // also if the test skips
	appendAll(t, l, "one", "two", "three", "four")
	require.NoError(t, l.Rotate())
	appendAll(t, l, "five")
	readOnly := withoutWriting(t, dir)

	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			_, err := l.Append([]byte("more"))
			if errors.Is(err, wal.ErrNotReady) { // only root's writer can make the next segment
				<-stop
				err = nil
			} else if err == nil {
				continue
			}
			done <- err
			return
		}
	}()
	for _, words := range readers(readOnly, filepath.Join(root, "out")) {
		r := walctl(vfs.OS(), "", words...)
		allowed := []int{exitSound}
		switch words[0] {
		case "verify":
			allowed = append(allowed, exitTorn) // the writer is slower than the two looks
		case "diff":
			allowed = append(allowed, exitDiffers) // it reads one side later
		}
		require.Contains(t, allowed, r.exit, "%q: %s", words, r.errors)
	}
	refused := walctl(vfs.OS(), "", "map", "-o", filepath.Join(readOnly, "map.html"), readOnly)
	require.Equal(t, exitError, refused.exit, "the directory can be written")
	close(stop)
	require.NoError(t, <-done)
	require.NoError(t, l.Close())
}

// mountedReadOnly returns a path to dir at which nobody can write.
func mountedReadOnly(t *testing.T, dir string) string {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has bind mounts")
	}
	need.Root(t)
	need.Programs(t, "umount")
	mount := dir + ".ro"
	require.NoError(t, os.Mkdir(mount, 0o700))
	need.Command(t, "mount", "--bind", dir, mount)
	t.Cleanup(func() {
		out, err := exec.Command("umount", mount).CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	out, err := exec.Command("mount", "-o", "remount,bind,ro", mount).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return mount
}

// withoutPermission takes the permission to write from dir and its files, and returns dir.
func withoutPermission(t *testing.T, dir string) string {
	if runtime.GOOS == "windows" || os.Getuid() == 0 {
		t.Skip("permissions do not bind this user")
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	for _, file := range files {
		require.NoError(t, os.Chmod(file, 0o444))
	}
	require.NoError(t, os.Chmod(dir, 0o555))
	t.Cleanup(func() { _ = os.Chmod(dir, 0o755) })
	return dir
}
