// Package sampledisk puts a stored sample on a simulated disk. Package sample cannot, since the tests of
// package wal import that.
package sampledisk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

// AfterEachPowerLoss copies dir to the directory to of a simulated disk, and calls first. It then calls
// again for the disks that a power loss at each changing call of first may leave. Scale quick
// takes every eighth call.
func AfterEachPowerLoss(t testing.TB, dir, to string, first, again func(*waltest.Disk)) {
	t.Helper()
	disk := OnDisk(t, dir, to)
	var states []*waltest.State
	disk.OnChange(func(waltest.Call) { states = append(states, disk.State()) })
	first(disk)
	disk.OnChange(nil)
	if len(states) == 0 {
		t.Fatal("the first open has changed nothing")
	}
	for i := 0; i < len(states); i += scale.Pick(t, 8, 1, 1, 1) {
		for image := range states[i].Images(scale.Pick(t, 2, 4, 20, 20), 1) {
			again(image.Disk())
		}
	}
	t.Logf("%d changing calls", len(states))
}

// OnDisk returns a simulated disk with a durable copy of dir, in the directory to.
func OnDisk(t testing.TB, dir, to string) *waltest.Disk {
	t.Helper()
	disk := waltest.New(4096)
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return disk.Mkdir(filepath.Join(to, name), 0o700)
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		file, err := disk.Create(filepath.Join(to, name))
		if err != nil {
			return err
		}
		_, err = file.Write(data)
		return errors.Join(err, file.Close())
	})
	if err != nil {
		t.Fatal(err)
	}
	return disk.State().Newest().Disk()
}
