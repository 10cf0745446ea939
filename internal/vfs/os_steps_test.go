package vfs_test

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// stepDisk has the file f with the content "old", and tmp with "new". It never replaces a file.
type stepDisk struct {
	*memfs.Mem
	vfs.Steps
	fail func(call int) error // the error of a call, which then does nothing
}

func newStepDisk(t *testing.T, fail func(call int) error) *stepDisk {
	d, calls := &stepDisk{Mem: memfs.NewMem(), fail: fail}, 0
	try := func(do func() error) error {
		if calls++; d.fail != nil {
			if err := d.fail(calls); err != nil {
				return err
			}
		}
		return do()
	}
	d.Steps = vfs.NewSteps(
		func(from, to string) error { return try(func() error { return d.moveNew(from, to) }) },
		func(name string) error { return try(func() error { return d.Remove(name) }) },
	)
	for name, content := range map[string]string{"f": "old", "tmp": "new"} {
		f, err := d.Create(name)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte(content), 0)
		require.NoError(t, errors.Join(err, f.Close()))
	}
	return d
}

// moveNew is RenameNew. Like Windows, it first opens the source.
func (d *stepDisk) moveNew(from, to string) error {
	f, err := d.Open(from, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	return d.RenameNew(from, to)
}

// listed returns the content of each file that a listing shows, once no call fails any more.
func (d *stepDisk) listed(t *testing.T) map[string]string {
	d.fail = nil
	var names []string
	for range 2 {
		all, err := d.List(".")
		require.NoError(t, err)
		names = slices.DeleteFunc(all, func(name string) bool { return d.Tidy(".", name) })
	}
	files := map[string]string{}
	for _, name := range names {
		f, err := d.Open(name, vfs.ReadOnly)
		require.NoError(t, err)
		content := make([]byte, 3)
		_, err = f.ReadAt(content, 0)
		require.NoError(t, errors.Join(err, f.Close()))
		files[name] = string(content)
	}
	return files
}

// crashedAt returns a disk on which a replacement has ended before that call. ok is false if it has
// not made so many calls.
func crashedAt(t *testing.T, n int) (d *stepDisk, ok bool) {
	d = newStepDisk(t, func(call int) error {
		if call < n {
			return nil
		}
		ok = true
		return fs.ErrClosed
	})
	_ = d.Replace("tmp", "f")
	d.fail = nil
	return d, ok
}

func TestReplacementInStepsLeavesOneOfTheFilesAfterACrash(t *testing.T) {
	var seen []string
	for n, crashed := 1, true; crashed; n++ {
		var d *stepDisk
		d, crashed = crashedAt(t, n)
		seen = append(seen, d.listed(t)["f"])
		names, err := d.List(".")
		require.NoError(t, err)
		for _, name := range names {
			require.NotContains(t, name, vfs.RemovedExt, "the old file keeps its space")
		}
	}
	require.Equal(t, []string{"old", "new"}, slices.Compact(seen), "the file is lost")
}

func TestRemovedFileDoesNotReturnFromAReplacementInSteps(t *testing.T) {
	for n, crashed := 1, true; crashed; n++ {
		var d *stepDisk
		d, crashed = crashedAt(t, n)
		d.Settle("f")
		require.NoError(t, d.Discard("f"))
		require.NotContains(t, d.listed(t), "f", "the removed file is back")
	}
}

func TestReplacementInStepsIsUndoneIfTheOldFileCannotMove(t *testing.T) {
	var d *stepDisk
	refused := false
	d = newStepDisk(t, func(int) error {
		if _, err := d.Open(vfs.NextOf("f"), vfs.ReadOnly); err == nil && !refused {
			refused = true
			return fs.ErrPermission
		}
		return nil
	})
	require.ErrorIs(t, d.Replace("tmp", "f"), fs.ErrPermission)
	require.Equal(t, map[string]string{"f": "old", "tmp": "new"}, d.listed(t), "the rename has failed, but changed a name")
}

func TestReaderMayFinishAReplacementInSteps(t *testing.T) {
	var d *stepDisk
	d = newStepDisk(t, func(int) error {
		reader := vfs.NewSteps(d.moveNew, d.Remove)
		names, err := d.List(".")
		for _, name := range names {
			reader.Tidy(".", name)
		}
		return err
	})
	require.NoError(t, d.Replace("tmp", "f"))
	require.Equal(t, map[string]string{"f": "new"}, d.listed(t))
}

func TestFileIsDiscardedOnAFullDisk(t *testing.T) {
	d := newStepDisk(t, nil)
	full := func(from, to string) error { return vfs.LinkError("rename", from, to, syscall.ENOSPC) }
	d.Steps = vfs.NewSteps(full, d.Remove)
	require.NoError(t, d.Discard("f"))
	require.Equal(t, map[string]string{"tmp": "new"}, d.listed(t))
}
