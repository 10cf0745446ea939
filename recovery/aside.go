package recovery

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file sets segments aside. The log never reads or deletes such a file.

// nameAsides chooses the new names in steps. A restored log uses the same ids again, so the usual name may be taken.
func (d *directory) nameAsides(steps []step) {
	for i := range steps {
		s := &steps[i]
		if s.kind != stepAside && s.kind != stepDuplicate {
			continue
		}
		s.as = s.name + segment.QuarantinedExt
		for n := 2; slices.Contains(d.quarantined, s.as); n++ {
			s.as = fmt.Sprintf("%s.%d%s", s.name, n, segment.QuarantinedExt)
		}
	}
}

// duplicate gives the bytes of a segment that stays in the log a second name. The log never changes a file that
// has one. If an interrupted recovery has already done that, duplicate does nothing.
func (p *Plan) duplicate(s step) error {
	path := filepath.Join(p.cfg.Dir, s.name)
	for _, name := range p.dir.quarantined {
		if strings.HasPrefix(name, s.name) && areEqual(p.cfg.FS, path, filepath.Join(p.cfg.Dir, name)) {
			return nil
		}
	}
	to := filepath.Join(p.cfg.Dir, s.as)
	if p.cfg.FS.Link(path, to) == nil {
		return nil
	}
	temp := segment.TempPath(path)
	_ = p.cfg.FS.Remove(temp) // if an earlier try has left it, and it stays, Create fails
	file, err := p.cfg.FS.Create(temp)
	if err != nil {
		return err
	}
	err = copyFrom(p.cfg.FS, path, io.NewOffsetWriter(file, 0))
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		_ = p.cfg.FS.Remove(temp) // or the next recovery does
		return err
	}
	return p.cfg.FS.RenameNew(temp, to)
}

// areEqual reports whether two files can be read, and have the same bytes.
func areEqual(fsys vfs.FS, a, b string) bool {
	ofA, ofB := sha256.New(), sha256.New()
	return copyFrom(fsys, a, ofA) == nil && copyFrom(fsys, b, ofB) == nil && bytes.Equal(ofA.Sum(nil), ofB.Sum(nil))
}

func copyFrom(fsys vfs.FS, path string, to io.Writer) error {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read
	_, err = io.Copy(to, io.NewSectionReader(file, 0, math.MaxInt64))
	return err
}
