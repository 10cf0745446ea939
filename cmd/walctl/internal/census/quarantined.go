package census

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file finds the keys of quarantined files. No truncation deletes such a file, so its plain text outlasts that of the log.

// countQuarantined lists the file under the keys of its sound frames. The log does not need it, so its keys are never missing.
func (c *keyCounter) countQuarantined(name string) error {
	ids, err := keysIn(c.log.FS, filepath.Join(c.log.Path, name))
	for _, id := range ids {
		if id == 0 || !c.log.Keys.HasKeys() || slices.Contains(c.given, id) {
			use := c.useOf(id)
			use.Files = append(use.Files, name)
		}
	}
	return err
}

// keysIn returns the keys of the records and metas that verify in a quarantined segment.
func keysIn(fsys vfs.FS, path string) (ids []segment.KeyID, err error) {
	stem, _, _ := strings.Cut(filepath.Base(path), segment.Ext)
	number, ok := segment.ParseName(stem + segment.Ext)
	if !ok {
		return nil, nil
	}
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer file.Close() // it was only read
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	f := segment.File{ReaderAt: new(vfs.Holes).Around(file), Path: path}
	f.Header, err = segment.ReadHeader(f.ReaderAt, path, number)
	if errors.Is(err, segment.ErrCorrupt) { // no frame can verify
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var s segment.Scanner
	for s.Start(&f, max(info.Size, segment.HeaderSize)); ; {
		switch s.Next() {
		case segment.StepFrame:
			id, isData := keyOfFrame(s.Frame())
			if isData && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		case segment.StepEnd:
			if !s.Resume() {
				return ids, nil
			}
		}
	}
}

func keyOfFrame(f *segment.Frame) (id segment.KeyID, isData bool) {
	if f.Type == segment.TypeMeta {
		return codec.KeyOfMeta(f.Codec, f.Data), true
	}
	return segment.KeyOf(f.Codec, f.Data), f.LSN != 0
}
