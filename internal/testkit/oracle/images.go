package oracle

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// Dir is the directory of the log on each image.
const Dir = "log"

// ReadImage opens the log on image, reads it and closes it.
func ReadImage(image *memfs.Mem, opts wal.Options) (View, error) {
	opts.FS = image
	l, err := wal.Open(Dir, &opts)
	if err != nil {
		return View{}, fmt.Errorf("open: %w", err)
	}
	v, err := Look(l)
	return v, errors.Join(err, l.Close())
}

// CheckImage returns an error unless the log on one image of a crashed disk opens, and is allowed.
func CheckImage(state *memfs.State, picks []int, opts wal.Options, allowed Allowed) error {
	v, err := ReadImage(state.Image(picks), opts)
	if err == nil {
		err = allowed.Check(v)
	}
	if err != nil {
		return fmt.Errorf("%w\nafter a crash with\n%s", err, state.Describe(picks))
	}
	return nil
}
