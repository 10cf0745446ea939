package memfs

import (
	"bytes"
	"errors"
	"maps"
	"path/filepath"
	"slices"
)

// Dump is the content of a [Mem] as plain data. All paths have forward slashes.
type Dump struct {
	Dirs  []string // parents first
	Files map[string][]byte
	Links map[string]string // the other names of Files
}

// Dump returns a copy of all directories and files.
func (m *Mem) Dump() Dump {
	m = m.Clone() // needs no locks
	d := Dump{Files: map[string][]byte{}, Links: map[string]string{}}
	first := map[*inode]string{}
	for _, dir := range slices.Sorted(maps.Keys(m.dirs)) {
		if !isRoot(dir) {
			d.Dirs = append(d.Dirs, filepath.ToSlash(dir))
		}
		for name, ino := range m.dirs[dir] {
			path := filepath.ToSlash(filepath.Join(dir, name))
			if first[ino] != "" {
				d.Links[path] = first[ino]
			} else if ino != nil {
				first[ino] = path
				d.Files[path] = bytes.Clone(ino.data)
			}
		}
	}
	return d
}

// Mem returns a file system with the content of the dump.
func (d Dump) Mem() (*Mem, error) {
	m := NewMem()
	var errs []error
	for _, dir := range d.Dirs {
		errs = append(errs, m.Mkdir(dir))
	}
	for path, data := range d.Files {
		f, err := m.Create(path)
		if err != nil {
			return nil, err
		}
		_, err = f.WriteAt(data, 0)
		errs = append(errs, err, f.Close())
	}
	for path, first := range d.Links {
		errs = append(errs, m.Link(first, path))
	}
	return m, errors.Join(errs...)
}
