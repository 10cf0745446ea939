package logdir

import (
	"github.com/tidemark/tidemark/recovery"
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

	firstLive segment.LSN // a truncation has dropped the records before it; 0: FRONT does not know the segment
}

// Begun reports whether the segment has a valid opening group.
func (h *Head) Begun() bool { return h.HeaderErr == nil && h.OpeningErr == nil }

// MayGrow reports whether nothing follows the live segment h, so that a writer may append to it.
func (h *Head) MayGrow() bool { return h.End == nil && !h.Parted }

// EndsBefore reports whether End leaves the byte at off out of the log.
func (h *Head) EndsBefore(off int64) bool { return h.End != nil && off >= h.End.Length }

// PassDropped continues sc, a scan of h that has ended at damage, if that has cost only dropped records.
func (h *Head) PassDropped(sc *segment.Scanner) bool {
	var end segment.LSN
	if h.End != nil && h.End.Length == sc.Limit() {
		end = h.End.Last + 1
	}
	passed, _ := sc.PassDropped(h.firstLive, end)
	return passed
}

// IsEnd reports whether sc, a scan of h, has stopped at the end of the segment or at a torn tail. Otherwise it
// has stopped at damage, at a newer version, or at bytes that cannot be read. Only [recovery.Examine] can tell whether
// the log should go on after its newest segment.
func (h *Head) IsEnd(sc *segment.Scanner) bool {
	if sc.AtLimit() || h.EndsBefore(sc.Stop().Off) {
		return true
	}
	if !h.MayGrow() {
		return h.Parted && recovery.StoppedAtZeros(sc)
	}
	rest, _, err := recovery.ReadRest(&h.File, h.Size, sc)
	return err == nil && rest != recovery.RestInvalid
}

// Extent says how much of its file a segment uses.
type Extent struct {
	Used   int64       // where its groups end, in bytes; without an opening group, where the zeros at the end begin
	Last   segment.LSN // the last record before that; 0 without an opening group
	Sealed bool
	Unused bool // the file was made in advance, and nothing was written to it
}

// Extent returns the extent of a segment with a valid header. Without an End, it reads the segment as far as
// that verifies. The error is one of the file.
func (h *Head) Extent() (Extent, error) {
	if h.OpeningErr != nil {
		used, err := recovery.UsedFrom(&h.File, segment.HeaderSize, h.Size)
		return Extent{Used: used, Unused: used == segment.HeaderSize}, err
	}
	if h.End != nil {
		_, _, sealed, err := h.ReadSeal(h.End.Length, h.Size)
		return Extent{Used: h.End.Length, Last: h.End.Last, Sealed: sealed}, err
	}
	return h.scanExtent()
}

// scanExtent reads the segment up to its seal, or as far as it verifies.
func (h *Head) scanExtent() (Extent, error) {
	var sc segment.Scanner
	sc.Start(&h.File, h.Size)
	last := h.First.Base - 1
	for {
		switch sc.Next() {
		case segment.StepGroup:
			if sc.Group().Kind == segment.KindSeal {
				return Extent{Used: sc.GroupOff(), Last: last, Sealed: true}, nil
			}
		case segment.StepFrame:
			last = max(last, sc.Frame().LSN)
		case segment.StepEnd:
			if h.PassDropped(&sc) {
				last = sc.NextLSN() - 1
				continue
			}
			if err := fileError(sc.Stop().Err); err != nil {
				return Extent{Last: last}, err
			}
			return Extent{Used: sc.Stop().Off, Last: last}, nil
		}
	}
}

// Surplus returns how many bytes after End are in use: a seal, or records that a truncation has dropped. End must
// not be nil. The error is one of the file.
func (h *Head) Surplus() (int64, error) {
	used, err := recovery.UsedFrom(&h.File, h.End.Length, h.Size)
	return used - h.End.Length, err
}
