package waltest_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestOurFileSystemsPassCheckFS(t *testing.T) {
	require.NoError(t, waltest.CheckFS(files.OS(), t.TempDir()))
	require.NoError(t, waltest.CheckFS(waltest.New(512), "."))
	require.NoError(t, waltest.CheckFS(minimal.On(wal.NewMemFS()), "."))
}

func TestCheckFSWantsAnEmptyDirectory(t *testing.T) {
	d := waltest.New(512)
	require.ErrorIs(t, waltest.CheckFS(d, "missing"), fs.ErrNotExist)
	require.NoError(t, d.Mkdir("data", 0o700))
	require.ErrorContains(t, waltest.CheckFS(d, "."), "empty directory, and . has data")
	require.ErrorContains(t, waltest.CheckFS(nil, "."), "no file system")
}

// flawed is a Disk with one mistake that the author of a file system may make.
type flawed struct {
	*waltest.Disk
	flaw string
}

func (f flawed) OpenFile(name string, flag int, perm fs.FileMode) (files.File, error) {
	if f.flaw == "ignores O_EXCL" {
		flag &^= os.O_EXCL
	}
	file, err := f.Disk.OpenFile(name, flag, perm)
	if err != nil {
		return nil, f.pass(err)
	}
	return flawedFile{file, f, flag}, nil
}

func (f flawed) pass(err error) error {
	if err != nil && f.flaw == "has errors of its own" {
		return errors.New(err.Error())
	}
	return err
}

func (f flawed) Stat(name string) (fs.FileInfo, error) {
	info, err := f.Disk.Stat(name)
	if err == nil && info.IsDir() && f.flaw == "finds no directories" {
		return nil, fs.ErrNotExist
	}
	return info, f.pass(err)
}

func (f flawed) Rename(from, to string) error {
	if _, err := f.Stat(to); err == nil && f.flaw == "replaces no file" {
		return fs.ErrExist
	}
	if f.flaw != "renames by a copy" {
		return f.Disk.Rename(from, to)
	}
	data, err := f.ReadFile(from)
	if err != nil {
		return err
	}
	err = files.Replace(f.Disk, to, 0o600, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	return errors.Join(err, f.Remove(from))
}

func (f flawed) ReadDir(dir string) ([]fs.DirEntry, error) {
	if info, err := f.Disk.Stat(dir); err == nil && !info.IsDir() && f.flaw == "lists a file" {
		return nil, nil
	}
	return f.Disk.ReadDir(dir)
}

func (f flawed) FreeSpace(dir string) (int64, error) {
	if f.flaw == "reports no free space as 0" {
		return 0, nil
	}
	return f.Disk.FreeSpace(dir)
}

func (f flawed) Lock(name string) (io.Closer, error) {
	switch f.flaw {
	case "locks nothing":
		return f.Create(name)
	case "has one lock":
		name = filepath.Base(name)
	}
	return f.Disk.Lock(name)
}

type flawedFile struct {
	files.File
	on   flawed
	flag int
}

func (f flawedFile) WriteAt(p []byte, off int64) (int, error) {
	if f.on.flaw == "only appends" {
		return f.Write(p)
	}
	if len(p) == 0 && f.on.flaw == "grows by an empty write" {
		return 0, f.Truncate(off)
	}
	return f.File.WriteAt(p, off)
}

func (f flawedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err == io.EOF && f.on.flaw == "hides the end" {
		return n, nil
	}
	return n, err
}

func (f flawedFile) Truncate(size int64) error {
	if info, err := f.Stat(); err == nil && size > info.Size() && f.on.flaw == "grows no file" {
		return nil
	}
	return f.File.Truncate(size)
}

func (f flawedFile) Sync() error {
	if f.flag == os.O_RDONLY && f.on.flaw == "syncs only writers" {
		return fs.ErrPermission
	}
	return f.File.Sync()
}

func TestCheckFSNamesTheRuleThatAFileSystemBreaks(t *testing.T) {
	require.NoError(t, waltest.CheckFS(flawed{waltest.New(512), "none"}, "."))
	rules := map[string]string{
		"ignores O_EXCL":             "O_EXCL returns fs.ErrExist",
		"has errors of its own":      "a missing file is fs.ErrNotExist",
		"finds no directories":       "Stat returns fs.ErrNotExist for a free name, and only for that",
		"replaces no file":           "replaces one with the new name",
		"renames by a copy":          "keeps its bytes when Rename moves",
		"reports no free space as 0": "FreeSpace returns a number",
		"locks nothing":              "returns files.ErrLocked until Close",
		"has one lock":               "Each directory has its own lock",
		"only appends":               "WriteAt copies its bytes to any offset",
		"hides the end":              "io.EOF only at the end",
		"grows no file":              "Truncate grows a file with zeros",
		"lists a file":               "ReadDir of a file: no error",
		"grows by an empty write":    "after a WriteAt of no bytes",
	}
	if runtime.GOOS != "windows" { // there the log syncs no such file
		rules["syncs only writers"] = "allows Sync"
	}
	for flaw, rule := range rules {
		require.ErrorContains(t, waltest.CheckFS(flawed{waltest.New(512), flaw}, "."), rule, flaw)
	}
}
