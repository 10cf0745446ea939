// Package inner shows an open log to package archive: as segments with their bytes, where the public
// methods show records. The packages streams, journal and machine use it too.
package inner

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// Tap is embedded in wal.Log. So [Of] reaches into a log that has no public method for it.
type Tap func() *Log

func (t Tap) source() *Log { return t() }

// Of returns the inside of a wal.Log.
func Of(log interface{ source() *Log }) *Log { return log.source() }

// Log is the inside of a wal.Log.
type Log struct {
	FS     vfs.FS
	Dir    string
	Codec  *codec.Codec
	Chain  *chain.Chain
	Line   *commit.Line       // nil if the log is read-only
	Viewer *viewer.Viewer     // nil unless it is
	Await  *chain.SegmentHold // of Options.AwaitArchive; may be nil
	Owned  bool               // a set of streams, a journal, a machine or a queue writes it
	Swept  func()             // says that a Keep may keep less

	// Begin encodes a record, and passes it to Line.Begin.
	Begin func(ctx context.Context, data []byte) (commit.Begun, error)

	// BeginPrefixed is Begin for a record of two parts. A slice as the prefix would escape to the heap.
	BeginPrefixed func(ctx context.Context, prefix [8]byte, data []byte) (commit.Begun, error)

	// SetMetaAside encodes a meta, and passes it to Line.AppendAside.
	SetMetaAside func(meta []byte) error
}

// Image is the log at one moment.
type Image struct {
	Front  segment.Front // only Log, First, Codecs and Key count
	End    segment.Pin   // only ID, Salt and Length count; zero: the log has no segment
	Proved int64         // bytes of the last segment that are durable, or are marks after durable groups
	Epoch  uint64        // of Chain.Rewinds

	list     chain.List
	unsynced bool // Proved holds only after Sync
}

// Image returns the log as it is now. With flush, the image of a log that takes appends has all
// earlier ones, unless the log has failed. After chain.ErrGone, call it again.
func (l *Log) Image(flush bool) (img Image, err error) {
	if l.Chain.IsClosed() {
		return img, commit.ErrClosed
	}
	if flush && l.Line != nil {
		_ = l.Line.Flush() // the durable records of a failed log are worth a copy
	}
	var first segment.LSN
	see := func(proved int64) {
		img.Epoch = l.Chain.Rewinds.Now()
		first = l.Chain.First.Load() // before the end: the records may be the reason for a truncation
		img.list = *l.Chain.List()
		if n := len(img.list); n > 0 {
			img.End.ID, img.End.Length = img.list[n-1].ID, img.list[n-1].End.Load()
		}
		img.Proved = min(proved, img.End.Length)
	}
	if l.Viewer == nil {
		img.unsynced = l.Line.Relaxed && l.Line.Failure() == nil
		if see(MaxSize); l.Line.Relaxed && !img.unsynced {
			img.Proved = min(img.Proved, l.provedByFiles(img.End.ID))
		}
	} else if err = l.Viewer.Visit(see); err != nil {
		return img, err
	}
	if !l.Chain.Rewinds.Is(img.Epoch) || img.End.ID != 0 && img.End.Length == 0 { // a new segment comes before its end
		return img, chain.ErrGone
	}
	if n := len(img.list); n > 0 {
		if err := img.list[n-1].LoadHead(); err != nil {
			return img, err
		}
		img.End.Salt = img.list[n-1].Header.Salt
	}
	img.Front, err = l.readFront() // after the segments, so that it has the codecs of all their frames
	img.Front.First = first
	return img, err
}

// provedByFiles returns how many bytes of segment id its watermarks prove durable. It is for a log that can
// sync no more.
func (l *Log) provedByFiles(id uint64) int64 {
	plan, err := recovery.Examine(recovery.Config{FS: l.FS, Dir: l.Dir, Live: true})
	if err != nil || plan.Last == nil || plan.Last.ID != id {
		return 0
	}
	return plan.Last.Proved
}

func (l *Log) readFront() (segment.Front, error) {
	path := filepath.Join(l.Dir, segment.FrontName)
	file, err := l.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return segment.Front{}, err
	}
	defer file.Close() // it was only read
	front, _, err := segment.ReadFront(file, path)
	return front, err
}

// Sync makes img durable up to Proved. The caller calls it before it copies any bytes.
func (l *Log) Sync(img *Image) error {
	if !img.unsynced {
		return nil
	}
	return l.Line.Flush()
}

// Part is a segment of an image.
type Part struct {
	segment.File
	End segment.Pin // where the image ends the segment; in the last one Chain and Last are 0
}

// Truncates reports whether a truncation at the back or a reset began the segment.
func (p *Part) Truncates() bool { return p.First.Compat&segment.CompatTruncates != 0 }

// MaxSize is the size of the largest file of a segment, in bytes.
const MaxSize = 1 << 35

// Part reads the head of the segment that ends at end. It returns nil if the image begins later. If only
// the opening fails, it returns the error and a Part without First.
func (img *Image) Part(end segment.Pin) (p *Part, err error) {
	at := img.list.From(end.ID)
	if at == len(img.list) || img.list[at].ID != end.ID {
		return nil, nil
	}
	s := img.list[at]
	p = &Part{File: segment.File{ReaderAt: s, Path: s.Path}, End: end}
	p.Header, err = segment.ReadHeader(s, s.Path, s.ID)
	if errors.Is(err, segment.ErrUnreadable) && s.LoadHead() == nil { // the log knows the header, or has rebuilt it
		p.Header, err = s.Header, nil
	}
	if err != nil {
		return nil, err
	}
	if p.Header.Salt != end.Salt || p.Header.Log != img.Front.Log {
		return nil, &segment.CorruptError{Path: s.Path, Reason: "the log names another segment with this id"}
	}
	s.End.CompareAndSwap(0, end.Length) // for Behind
	return p, p.ReadFirst(MaxSize)
}

// Changed reports whether err, from work with img, may only be due to a change of the log since then. The
// writer of a read-only log reuses files without notice, so there any error may be.
func (l *Log) Changed(img *Image, err error) bool {
	if l.Viewer != nil && len(img.list) > 0 {
		_ = l.Viewer.Look() // the next Image returns the error
		list := *l.Chain.List()
		return !l.Chain.Rewinds.Is(img.Epoch) || len(list) > 0 && list[0] != img.list[0] || errors.Is(err, chain.ErrGone)
	}
	return errors.Is(err, chain.ErrGone)
}

// Kept returns the highest LSN up to last whose record is still the same as in epoch, or has only
// been dropped at the front. It returns 0 if there is none, or if a read-only log cannot tell.
func (l *Log) Kept(epoch uint64, last segment.LSN) segment.LSN {
	if l.Viewer != nil && !l.Chain.Rewinds.Is(epoch) {
		return 0
	}
	return l.Chain.Rewinds.Unchanged(epoch, last)
}

// Behind returns how many bytes the log has after the first length bytes of segment id.
func (l *Log) Behind(id uint64, length int64) (n int64) {
	list := *l.Chain.List()
	for _, s := range list[list.From(id):] {
		if n += s.End.Load(); s.ID == id {
			n = max(0, n-length)
		}
	}
	return n
}

// Release lets the log drop the segments before the one with that id, as far as keep is concerned.
func (l *Log) Release(keep *chain.SegmentHold, id uint64) error {
	keep.From.Store(id)
	if l.Line == nil {
		return nil
	}
	if spent := l.Chain.Spent(); len(spent) == 0 || spent[0].ID >= id {
		return nil
	}
	defer l.Swept()
	return l.Line.Sweep()
}

// KeepsOldest reports whether the log has its oldest segment only because an archive lacks it.
func (l *Log) KeepsOldest() bool {
	spent := l.Chain.Spent()
	return len(spent) > 0 && slices.ContainsFunc(l.Chain.Holds.All(), func(k *chain.SegmentHold) bool { return k.From.Load() <= spent[0].ID })
}
