package recovery

import (
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// Head is a file that may be a segment: its header, its opening group, and its place in the log.
type Head struct {
	// The caller of [Arrange] reads these. The methods that read also need an open file in ReaderAt.
	segment.File
	ID         uint64
	Size       int64 // of the file, in bytes
	HeaderErr  error // why Header is not known
	OpeningErr error // why First is not known, although Header is

	// Arrange sets these. At most one of Dead, Foreign and Parted is true.
	End     *segment.Pin // nil: nothing says where the segment ends
	EndedBy uint64       // the segment that says it; 0: the FRONT of a checkpoint does
	Dead    bool         // no longer part of the log: truncated, reset or cut off
	Foreign bool         // of another log, or another segment than the one that belongs here
	Parted  bool         // the log goes on, but the segment after this one is missing or damaged
}

// Begun reports whether the segment has a valid opening group.
func (h *Head) Begun() bool { return h.HeaderErr == nil && h.OpeningErr == nil }

// MayGrow reports whether nothing follows the live segment h, so that a writer may append to it.
func (h *Head) MayGrow() bool { return h.End == nil && !h.Parted }

// EndsBefore reports whether End leaves the byte at off out of the log.
func (h *Head) EndsBefore(off int64) bool { return h.End != nil && off >= h.End.Length }

// IsEnd reports whether sc, a scan of h, has stopped at the end of the segment or at a torn tail. Otherwise it
// has stopped at damage, at a newer version, or at bytes that cannot be read. Only [Examine] can tell whether
// the log should go on after its newest segment.
func (h *Head) IsEnd(sc *segment.Scanner) bool {
	stop := sc.Stop()
	switch {
	case sc.AtLimit(), h.EndsBefore(stop.Off), h.Parted && stop.Kind != segment.StopRead && sc.Blank():
		return true
	case !h.MayGrow(), stop.Kind != segment.StopInvalid:
		return false
	}
	claims, err := new(segment.Scanner).Claims(&h.File, stop.Off, h.Size)
	return err == nil && !restFacts(RoleLast, stop.Off, claims).Below
}

// Extent says how much of its file a segment uses.
type Extent struct {
	Used   int64 // where its groups end, in bytes; without an opening group, where the zeros at the end begin
	Last   LSN   // the last record before that; 0 without an opening group
	Sealed bool
	Unused bool // the file was made in advance, and nothing was written to it
}

// Extent returns the extent of a segment with a valid header. Without an End, it reads the segment as far as
// that verifies. The error is one of the file.
func (h *Head) Extent() (Extent, error) {
	if h.OpeningErr != nil {
		claims, err := new(segment.Scanner).Claims(&h.File, segment.HeaderSize, h.Size)
		return Extent{Used: claims.Used, Unused: !restFacts(RoleBeyond, segment.HeaderSize, claims).Torn}, err
	}
	if h.End != nil {
		_, _, sealed, err := h.ReadSeal(h.End.Length, h.Size)
		return Extent{Used: h.End.Length, Last: h.End.Last, Sealed: sealed}, err
	}
	s := scanOf(segmentFile{File: h.File, ID: h.ID, Size: h.Size})
	s.sc = new(segment.Scanner)
	s.sc.Start(&s.File, s.Size)
	s.reset()
	sealed := s.walk()
	e := Extent{Last: s.at.EndLSN, Sealed: sealed}
	switch stop := s.sc.Stop(); {
	case sealed:
		e.Used = s.sc.GroupOff()
	case stop.Kind == segment.StopRead:
		return e, stop.Err
	default:
		e.Used = stop.Off
	}
	return e, nil
}

// Surplus returns how many bytes after End are in use: a seal, or records that a truncation has dropped. End must
// not be nil. The error is one of the file.
func (h *Head) Surplus() (int64, error) {
	claims, err := new(segment.Scanner).Claims(&h.File, h.End.Length, h.Size)
	return claims.Used - h.End.Length, err
}

// RestKind says what follows the last valid group of a file.
type RestKind uint8

// The kinds of rest.
const (
	RestEnded   RestKind = iota // End is there, and at most zeros follow
	RestNone                    // the file ends there
	RestZeros                   // space that was never written
	RestInvalid                 // bytes that do not verify: they are torn, damaged or of a newer version
)

// Rest is a file from X on.
type Rest struct {
	Kind   RestKind
	X      int64
	Why    error // of RestInvalid
	Claims segment.Claims
}

// Rest returns what follows the place where sc, a scan of the whole file, has stopped. The error is one of the file.
func (h *Head) Rest(sc *segment.Scanner) (Rest, error) {
	stop := sc.Stop()
	if stop.Kind == segment.StopRead {
		return Rest{}, fmt.Errorf("%s: at %d: %w", h.Path, stop.Off, stop.Err)
	}
	claims, err := new(segment.Scanner).Claims(&h.File, stop.Off, h.Size)
	rest := Rest{X: stop.Off, Claims: claims}
	_, inGroup := sc.GroupEnd()
	switch {
	case h.End != nil && stop.Off == h.End.Length && claims.Zero:
		rest.Kind = RestEnded
	case stop.Kind == segment.StopLimit:
		rest.Kind = RestNone
	case stop.Kind == segment.StopInvalid && sc.Off() == stop.Off && claims.Zero && !inGroup:
		rest.Kind = RestZeros
	default:
		rest.Kind = RestInvalid
		rest.Why = stop.Err
	}
	return rest, err
}
