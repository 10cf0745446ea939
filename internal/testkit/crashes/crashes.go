// Package crashes shows a test what a power loss can leave of a few calls to a file system.
package crashes

import (
	"errors"
	"testing"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Each calls run with a file system that has the directory "log". After each change by run, check gets each state that a
// power loss can leave. done says that run has returned.
func Each(t testing.TB, run func(vfs.FS), check func(image *memfs.Mem, done bool)) {
	t.Helper()
	crash := memfs.NewCrash(512)
	if err := errors.Join(crash.Mkdir("log"), crash.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	look := func(done bool) {
		state := crash.State()
		state.Each(1000, 1, func(picks []int) bool {
			check(state.Image(picks), done)
			return !t.Failed()
		})
	}
	run(vfs.Wrap(crash, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op.Mutates() {
			look(false)
		}
		return n, err
	}))
	look(true)
}
