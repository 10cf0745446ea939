package census

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/holdsfmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// holdsMost is how many bytes of the file HOLDS are read. The log writes fewer.
const holdsMost = 1 << 20

// Holds returns the file HOLDS of the log, or nil if there is none. kept is the bytes of the segments that could be
// removed without the holds.
func Holds(dir logdir.Dir) (_ *holdsfmt.Holds, kept int64, err error) {
	s, err := dir.Survey()
	if err != nil {
		return nil, 0, err
	}
	file, err := dir.FS.Open(filepath.Join(dir.Path, segment.HoldsName), vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	b, err := io.ReadAll(io.NewSectionReader(file, 0, holdsMost))
	if err != nil {
		return nil, 0, err
	}
	holds, err := holdsfmt.Decode(b)
	if err != nil {
		return nil, 0, fmt.Errorf("holds: %s: %w", dir.Path, err)
	}
	for i, next := range s.Segments {
		if i > 0 && next.OpeningErr == nil && next.First.Base <= holds.Asked {
			kept += s.Segments[i-1].Size
		}
	}
	return &holds, kept, nil
}
