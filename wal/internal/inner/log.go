// Package inner is the one seam between the log and its layers: streams, the journal, the machine, the queue and the archive.
// A layer uses the public wal.Log where that serves, and a [Log] for the rest. It imports none of the packages below.
// So a change of those must keep the contracts here, and need not consider the layers.
//
//	log.go       the state of the log, and its news
//	append.go    appends whose caller needs the LSN before it waits
//	obsolete.go  the records that the owner no longer needs, and the files that go with them
//	space.go     the size of the log, and the space of files beside it
//	whole.go     the state outside of the log, which a checkpoint must not leave out
//	source.go    the log as segments, for a copy; image.go reads them
package inner

import (
	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/holdsfile"
	"github.com/tidemark/tidemark/wal/internal/intake"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// Log is what a layer may do with a wal.Log beyond its public methods. Its methods are safe for concurrent use. Those that
// say so require a writable log.
type Log struct {
	// A layer may have files of its own in the directory. Nobody changes these fields.
	FS    vfs.FS
	Dir   string
	Codec *codec.Codec // may be nil

	chain  *chain.Chain
	viewer *viewer.Viewer // nil unless the log is read-only

	showsUnsynced bool

	// If the log is read-only, these are zero.
	line    *commit.Line
	limits  intake.Limits
	holds   *holdsfile.File
	lasting *holdsfile.Lasting

	whole wholeness

	Reads detach.Group // of the loops over Follow; the log's Close waits for them
}

// Parts is what wal.Open makes a Log of. It has either a Viewer, or Line and the fields after it.
type Parts struct {
	FS    vfs.FS
	Dir   string
	Codec *codec.Codec
	Chain *chain.Chain

	Viewer        *viewer.Viewer
	ShowsUnsynced bool

	Line    *commit.Line
	Limits  intake.Limits
	Holds   *holdsfile.File
	Lasting *holdsfile.Lasting
}

// New is for wal.Open.
func New(p Parts) *Log {
	return &Log{FS: p.FS, Dir: p.Dir, Codec: p.Codec, chain: p.Chain, viewer: p.Viewer, showsUnsynced: p.ShowsUnsynced,
		line: p.Line, limits: p.Limits, holds: p.Holds, lasting: p.Lasting}
}

// Of returns the Log of a wal.Log. It is the same for a handle from [owner.Lend], whose refusal does not hold here.
func Of(log owner.Log) *Log { return owner.InnerOf(log).(*Log) }

// IsReadOnly reports whether the log was opened with Options.ReadOnly.
func (l *Log) IsReadOnly() bool { return l.line == nil }

// Ended returns wal.ErrClosed, an error that wraps wal.ErrFailed, or nil. Unlike Err of the log, it ignores a full disk, so
// an error is final. It requires a writable log.
func (l *Log) Ended() error { return l.line.Ended() }

// Losses counts the times that the log has dropped appends that it could not write. The count rises before any other append
// gets one of their LSNs. So if it is the same as before an append, the record at that LSN is still that of the append.
// Losses takes no lock. It requires a writable log.
func (l *Log) Losses() uint64 { return l.line.Losses() }

// MayHaveLost reports whether the log may lack an append that it has accepted. next is the LSN after the newest one. The
// caller must be the only one that appends. MayHaveLost does not wait for the disk. It requires a writable log.
func (l *Log) MayHaveLost(next segment.LSN) bool {
	return l.line.NextLSN() < next || l.line.Failure() != nil
}

// News returns a channel that is closed when readers see a change, and when the log loses appends, fails or closes. It may
// also be closed without such a cause. To miss nothing, call News, then look at the log, and then wait.
func (l *Log) News() <-chan struct{} { return l.chain.News.Arm() }

// Refresh makes a read-only log show what its writer has written by now. Its public methods may lag behind. An error says
// that the directory is damaged, or that the writer was changing it. In a writable log Refresh does nothing.
func (l *Log) Refresh() error {
	if l.viewer == nil {
		return nil
	}
	return l.viewer.Look()
}

// RefreshPatiently is Refresh, but tries again until an error has lasted for a second.
func (l *Log) RefreshPatiently() error {
	if l.viewer == nil {
		return nil
	}
	return l.viewer.LookPatiently()
}

// StoredMeta returns the newest visible meta with its stored form, or nil. It never calls the file system.
func (l *Log) StoredMeta() *codec.Meta { return l.chain.Meta.Load() }
