// Package savewatch lets the crash test of package waltest decide when a machine's save is written. The test passes its
// [Watcher] along with its file system. No other file system has one.
package savewatch

import (
	"io"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// Freeze is Snapshot of a State, or Save of a Store. lsn is that of the last record. A Store ignores the writer.
type Freeze func(lsn wal.LSN) (write func(io.Writer) error)

// Machine describes a writable machine that has loaded its state.
type Machine struct {
	Name    string
	Type    string // of its State or Store
	IsStore bool
	Freeze  Freeze
}

// Watcher sees the writable machines of one process.
type Watcher interface {
	// Substitute returns a snapshot that the named machine restores in place of its stored state, if there is one.
	Substitute(name string) (snapshot []byte, ok bool)

	// Watch returns the hooks that m calls from now on, or nil.
	Watch(m Machine) Hooks
}

// Hooks stand between a machine and its state. The machine calls them one at a time, and only Close during a view.
type Hooks interface {
	// BeforeBatch is called before the first Apply of a call. The machine could begin a save up to lsn here.
	BeforeBatch(lsn wal.LSN)

	// Apply must call apply once, and return after it.
	Apply(apply func())

	// Freeze takes the place of Machine.Freeze.
	Freeze(lsn wal.LSN) (write func(io.Writer) error)

	// Close is the last call.
	Close()
}

type watched struct {
	vfs.FS
	watcher Watcher
}

// With returns fsys with a Watcher.
func With(fsys vfs.FS, w Watcher) vfs.FS { return &watched{fsys, w} }

// Of returns the Watcher of fsys, or nil. It looks below a file system with the method Base, such as that of a journal.
func Of(fsys vfs.FS) Watcher {
	switch f := fsys.(type) {
	case *watched:
		return f.watcher
	case interface{ Base() vfs.FS }:
		return Of(f.Base())
	}
	return nil
}
