package waltest

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/files"
)

// saved is the file of a failure, as JSON in gzip. It has the image itself, since a seed cannot
// repeat random ids or the order of goroutines.
type saved struct {
	When, Cause string
	History     History
	Image       *memfs.Dump // nil if the work itself failed
	Plan        plan        // of that work
}

// replays is how often a replay runs the work before it takes a failure for gone.
const replays = 100

// Save writes the failure to a file for [Test.Replay], and creates the directory.
//
// After a power cut, the file has the disk and the history. A replay calls Open and Check once, on
// exactly those bytes, and does not call Work. Use it to debug recovery. A sync that you add to the
// engine does not change the saved disk: run the whole test for that.
//
// If the work itself failed, or a late save of a machine, the file names the trouble. A replay runs the work with
// that trouble until it fails, at most 100 times, since goroutines may take another order.
func (f Failure) Save(path string) error {
	if err := files.OS().MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return files.Replace(files.OS(), path, 0o644, func(w io.Writer) error {
		z := gzip.NewWriter(w)
		err := json.NewEncoder(z).Encode(saved{f.When, f.Cause, f.History, f.image, f.plan})
		return errors.Join(err, z.Close())
	})
}

// replayNote says which fixes a replay of f cannot show.
func (f Failure) replayNote() string {
	if f.image == nil {
		return ""
	}
	return "\nreplay: the old code wrote this disk. To test a fix of the writing, run without Replay."
}

func load(path string) (s saved, image *memfs.Mem, err error) {
	data, err := files.OS().ReadFile(path)
	if err != nil {
		return s, nil, err
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return s, nil, err
	}
	data, err = io.ReadAll(z) // to the end, for the checksum
	if err != nil {
		return s, nil, err
	}
	err = json.Unmarshal(data, &s)
	if err == nil && s.Image != nil {
		image, err = s.Image.Mem()
	}
	return s, image, err
}

func (x *explorer[E]) replay() error {
	s, image, err := load(x.Replay)
	if err != nil {
		return fmt.Errorf("waltest: Replay: read the saved failure %s: %w", x.Replay, err)
	}
	x.report.replayed = true
	if image == nil {
		for n := 0; n < replays && len(x.report.Failures) == 0; n++ {
			x.suffer(s.Plan)
		}
		return nil
	}
	x.report.Images++
	if err := x.check(image, s.History, nil); err != nil {
		x.count(x.kind(Failure{Err: err, When: s.When, History: s.History, Cause: s.Cause, image: s.Image}, ""))
	}
	return nil
}
