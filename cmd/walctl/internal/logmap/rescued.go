package logmap

import (
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// rescued collects what a rescue finds in a damaged log. It adds the gaps within files to the picture.
type rescued struct {
	log       *picture.Log
	isRenamed map[string]bool // for each file that is there: it has the name of another segment

	headless map[string]*picture.Segment // by file: the records of the segments without a valid header
	sizes    picture.Histogram           // of those records
	holes    []hole                      // lost records whose file is missing
	open     int                         // the last finding, until something that verifies follows; -1: none
}

// hole is a range of records that are lost. last is 0 if it is not known.
type hole struct{ first, last uint64 }

func newRescued(log *picture.Log, all, renamed []*logdir.Head) *rescued {
	r := &rescued{log: log, isRenamed: map[string]bool{}, headless: map[string]*picture.Segment{}, open: -1}
	for _, h := range all {
		name := filepath.Base(h.Path)
		r.isRenamed[name] = slices.Contains(renamed, h)
		if h.HeaderErr != nil {
			r.headless[name] = new(picture.Segment)
		}
	}
	return r
}

// take takes what can be read of a damaged log, and what is lost.
func (r *rescued) take(piece recovery.Piece) {
	l, name := r.log, filepath.Base(piece.Path)
	if piece.Kind != recovery.PieceGap {
		if r.open >= 0 && l.Findings[r.open].File == name {
			l.Findings[r.open].End = piece.Offset
		}
		r.open = -1
		r.takeHeadless(r.headless[name], piece)
		return
	}
	h := hole{uint64(piece.LSN), uint64(piece.Last)}
	switch {
	case piece.Last == recovery.Unknown:
		h.last = 0
	case piece.Last < piece.LSN:
		h = hole{}
	default:
		l.Lost += h.last - h.first + 1
	}
	r.open = -1
	if renamed, there := r.isRenamed[name]; !there || renamed && piece.Offset == 0 { // the file that should have that name
		r.holes = append(r.holes, h)
		return
	}
	l.Find(picture.Finding{Kind: picture.KindDamaged, File: name, Offset: piece.Offset, First: h.first, Last: h.last,
		Why: words.Reason(piece.Why)})
	r.open = len(l.Findings) - 1
}

// takeHeadless adds a record to a segment without a header. The picture shows its records one by
// one, since only package recovery can read its groups. s is nil for all other segments.
func (r *rescued) takeHeadless(s *picture.Segment, piece recovery.Piece) {
	if s == nil || piece.Kind != recovery.PieceRecord {
		return
	}
	s.Last = uint64(piece.LSN)
	s.Records++
	s.AddGroup(picture.Group{Offset: piece.Offset, Size: int64(segment.FrameSize(len(piece.Data))), First: s.Last, Records: 1})
	r.sizes.Add(uint64(len(piece.Data)))
}
