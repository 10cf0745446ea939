package journal

import (
	"path/filepath"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Create implements [vfs.FS]. Only some segments are made at a time. If thousands took turns, each would lose its
// descriptor between two calls.
func (d *directory) Create(name string) (vfs.File, error) {
	_, isSegment := segment.ParseName(strings.TrimSuffix(filepath.Base(name), segment.TempExt) + segment.Ext)
	if !isSegment {
		return d.create(name)
	}
	d.journal.making.Lock()
	f, err := d.create(name)
	if err != nil {
		d.journal.making.Unlock()
		return nil, err
	}
	return &newSegment{f, sync.OnceFunc(d.journal.making.Unlock)}, nil
}

// newSegment has a place in Journal.making, until it gets its name or is given up.
type newSegment struct {
	vfs.File
	made func()
}

func (f *newSegment) Renamed(name string) {
	f.made()
	f.File.Renamed(name)
}

func (f *newSegment) Close() error {
	f.made()
	return f.File.Close()
}

// create makes a file. Only a locked directory gives it its permissions and its owner.
func (d *directory) create(name string) (vfs.File, error) {
	d.creating.Lock()
	defer d.creating.Unlock()
	err := d.journal.call(func() (err error) {
		lock := d.lock
		if lock == nil {
			if lock, err = d.journal.options.FS.Lock(d.lockName); err != nil {
				return err
			}
			defer lock.Close() // it has no data
		}
		f, err := lock.Create(name)
		if err != nil {
			return err
		}
		return f.Close()
	})
	if err != nil {
		return nil, err
	}
	return d.Open(name, vfs.ReadWrite)
}
