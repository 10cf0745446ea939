package inner

import (
	"errors"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// Image is the log at one moment.
type Image struct {
	Front  frontfile.Front // only Log, First, Codecs and Key count
	End    segment.Pin     // only ID, Salt and Length count; zero: the log has no segment
	Proved int64           // bytes of the last segment that are durable, or are marks after durable groups
	Epoch  uint64          // see Source.Epoch

	list     chain.List
	unsynced bool // Proved holds only after Sync
}

// Image returns the log as it is now. With flush, the image of a log that takes appends has all
// earlier ones, unless the log has failed. If Changed says so after an error, call it again.
func (s *Source) Image(flush bool) (img Image, err error) {
	if s.chain.IsClosed() {
		return img, commit.ErrClosed
	}
	if flush && s.line != nil {
		_ = s.line.Flush() // the durable records of a failed log are worth a copy
	}
	var first segment.LSN
	see := func(proved int64) {
		img.Epoch = s.chain.Rewinds.Now()
		first = s.chain.First.Load() // before the end: the records may be the reason for a truncation
		img.list = *s.chain.List()
		if n := len(img.list); n > 0 {
			img.End.ID, img.End.Length = img.list[n-1].ID, img.list[n-1].End.Load()
		}
		img.Proved = min(proved, img.End.Length)
	}
	if s.viewer == nil {
		img.unsynced = s.line.Relaxed && s.line.Failure() == nil
		see(MaxSize)
		if s.line.Relaxed && !img.unsynced {
			img.Proved = min(img.Proved, s.provedByFiles(img.End.ID))
		}
	} else if err = s.viewer.Visit(see); err != nil {
		return img, err
	}
	if !s.chain.Rewinds.Is(img.Epoch) || img.End.ID != 0 && img.End.Length == 0 { // a new segment comes before its end
		return img, chain.ErrGone
	}
	if n := len(img.list); n > 0 {
		if err := img.list[n-1].LoadHead(); err != nil {
			return img, err
		}
		img.End.Salt = img.list[n-1].Header.Salt
	}
	img.Front, err = s.readFront() // after the segments, so that it has the codecs of all their frames
	img.Front.First = first
	return img, err
}

// provedByFiles returns how many bytes of segment id its watermarks prove durable. It is for a log that can
// sync no more.
func (s *Source) provedByFiles(id uint64) int64 {
	plan, err := recovery.Examine(recovery.Config{FS: s.FS, Dir: s.Dir, Live: true})
	if err != nil || plan.Last == nil || plan.Last.ID != id {
		return 0
	}
	return plan.Last.Proved
}

func (s *Source) readFront() (frontfile.Front, error) {
	path := filepath.Join(s.Dir, segment.FrontName)
	file, err := s.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return frontfile.Front{}, err
	}
	defer file.Close() // it was only read
	front, _, err := frontfile.Read(file, path)
	return front, err
}

// Sync makes img durable up to Proved. The caller calls it before it copies any bytes.
func (s *Source) Sync(img *Image) error {
	if !img.unsynced {
		return nil
	}
	return s.line.Flush()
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
func (s *Source) Changed(img *Image, err error) bool {
	if s.viewer != nil && len(img.list) > 0 {
		_ = s.viewer.Look() // the next Image returns the error
		list := *s.chain.List()
		return !s.chain.Rewinds.Is(img.Epoch) || len(list) > 0 && list[0] != img.list[0] || errors.Is(err, chain.ErrGone)
	}
	return errors.Is(err, chain.ErrGone)
}
