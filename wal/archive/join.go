package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file decides what a round uploads, and whether this log may write the archive at all.

// plan is the work of a round.
type plan struct {
	parts   []*inner.Part // the segments to upload, oldest first
	resumes bool          // parts[0] is the segment of the tip
	from    piece         // the piece that the first new one follows in its history; N 0: none
	shared  *inner.Part   // the segment in which the log forks from the archive, if the log still has it
	cause   Cause         // "": the plan continues the tip
}

// plan compares img with the archive. The error is ErrDiverged if the archive has records that the log
// lacks, and nothing says why.
func (a *Archiver) plan(ctx context.Context, img *inner.Image) (p plan, err error) {
	head, tip := a.writer.head, a.writer.tip
	if head.Log != "" && head.Log != img.Front.Log.String() {
		return p, fmt.Errorf("%w: the archive is of the log %s, and %s has the log %s. Restore that log, or use another archive",
			ErrDiverged, head.Log, a.log.Dir, img.Front.Log)
	}
	note, err := readNote(a.log.FS, a.log.Dir)
	if err != nil {
		return p, err
	}
	restored := tip.N != 0 && note.Token != "" && note.Token != tip.Restored
	busy, consents := a.writer.yield(), tip.N != 0 && a.opts.NewTimeline == tip.Timeline+1
	if restored && note.Last == tip.N { // nobody has written the archive since the restore
		if img.Front.Ended { // a link needs a segment after it
			return p, fmt.Errorf("archive: no program has opened the restored log in %s yet, and its timeline begins only then", a.log.Dir)
		}
		var from piece
		if from, err = a.writer.piece(ctx, note.Piece); err == nil || errors.Is(err, ErrNoPoint) {
			p, err = a.join(ctx, img, piece{}, from)
		}
	} else if p, err = a.join(ctx, img, tip, tip); err == nil && (!a.explains(p, note) || busy != nil && consents) {
		if !consents {
			return p, fmt.Errorf("%w: the archive has timeline %d up to LSN %d, from %s. The log in %s may be an older copy, or have lost records. "+
				"If it is a copy, run \"walctl archive -end\" on it, and give it another archive. If it is the right one, set Options.NewTimeline to %[6]d, "+
				"or run walctl archive -new-timeline %[6]d",
				ErrDiverged, tip.Timeline, tip.End.Last, head.Writer, a.log.Dir, tip.Timeline+1)
		}
		restored = true
		p, err = a.join(ctx, img, piece{}, piece{}) // nothing says that equal names have equal bytes
	}
	if err == nil && !consents {
		err = busy
	}
	p.from.Restored, p.from.Timeline, p.from.Time = note.Token, max(tip.Timeline, 1), tip.Time
	p.from.Era = tip.Era
	if restored {
		p.cause, p.from.Timeline = CauseTimeline, tip.Timeline+1
	}
	return p, err
}

// explains reports whether p continues the tip, or the log's own truncations are the reason why not.
func (a *Archiver) explains(p plan, n note) bool {
	tip := a.writer.tip
	switch {
	case p.cause == "" || tip.N == 0:
		return true
	case a.writer.joined && !a.log.IsReadOnly(): // nothing else changes a log while it is open for writing
		return true
	case n.Token != tip.Restored || !a.writer.site.isCurrent(a.writer.head) || len(p.parts) == 0:
		return false
	case p.parts[0].Header.ID <= tip.End.ID:
		return p.cause == CauseTruncation && p.from.N == 0
	}
	if cut := p.shared; cut != nil && cut.End.ID == tip.End.ID && !hasFrames(cut, tip) { // TruncateBack leaves the bytes
		return false
	}
	prev := p.parts[0].First.Prev // after a gap it is beyond the tip
	return p.parts[0].Truncates() || p.cause == CauseGap && (prev.ID > tip.End.ID || prev.Salt == tip.End.Salt && prev.Length > tip.End.Length)
}

// join goes back through the log and through the history of from, until they meet. Only the run of tip
// may be resumed. Both may be zero.
func (a *Archiver) join(ctx context.Context, img *inner.Image, tip, from piece) (p plan, err error) {
	history := from.stretch()
	for end := img.End; ; end = p.parts[len(p.parts)-1].First.Prev {
		part, err := img.Part(end)
		lacksOpening := part != nil && errors.Is(err, segment.ErrUnreadable) // the archive has that of its tip
		if (err == nil || lacksOpening) && end.ID != 0 && reaches(part, end, tip) {
			if p.from, p.resumes = tip, end.Length > tip.End.Length; p.resumes {
				p.parts = append(p.parts, part)
			}
			break
		}
		if err != nil {
			return p, err
		}
		if history, err = a.back(ctx, history, end.ID); err != nil {
			return p, err
		}
		// A piece ends the segment of its run. So the last segment of the log is never a link.
		if h := history.end; len(p.parts) > 0 && h.ID != 0 && h.ID == end.ID && h.Salt == end.Salt && h.Length >= end.Length {
			history.end = pinOf(end)
			if p.from, err = a.link(ctx, history, from, img); err == nil {
				p.cause, p.shared = CauseTruncation, part
				break
			}
			if !errors.Is(err, ErrNoPoint) && !errors.Is(err, ErrGap) {
				return p, err
			}
			history = stretch{} // retention has taken a part of it
		}
		if part == nil {
			p.cause = CauseGap
			break
		}
		p.parts = append(p.parts, part)
	}
	if slices.Reverse(p.parts); p.cause == CauseGap {
		p.from, p.cause = beginning(img, p.parts, tip)
	}
	return p, nil
}

// beginning returns the fields of a plan whose parts share no segment with the archive.
func beginning(img *inner.Image, parts []*inner.Part, tip piece) (from piece, cause Cause) {
	base, follows, truncates := img.Front.First, false, false
	if len(parts) > 0 {
		base, follows, truncates = parts[0].First.Base, parts[0].First.Prev.ID != 0, parts[0].Truncates()
	}
	switch newer := slices.IndexFunc(parts, func(p *inner.Part) bool { return p.Header.ID > tip.End.ID }); {
	case tip.N == 0:
		return piece{}, CauseStart
	case tip.End.ID == 0 && tip.First == base && !follows: // the log had no segment then
		return tip, ""
	case newer > 0 && parts[newer].Truncates(): // into a segment that retention has removed
		return piece{}, CauseTruncation
	case truncates && !follows:
		return piece{}, CauseReset
	}
	return piece{}, CauseGap
}

// reaches reports whether the log goes on from the tip in the segment that ends at end. part is that
// segment, or nil if the log has dropped it.
func reaches(part *inner.Part, end segment.Pin, tip piece) bool {
	switch {
	case end.ID != tip.End.ID || end.Salt != tip.End.Salt || end.Length < tip.Frames.End:
		return false
	case part == nil:
		return end.Length <= tip.End.Length
	}
	return hasFrames(part, tip) // two clones of a running machine share their salt
}

// hasFrames reports whether part has the last group of the tip, or cannot be read. The upload then
// reports that.
func hasFrames(part *inner.Part, tip piece) bool {
	sum, err := segment.ReadSum(part, tip.Frames.Off)
	return err != nil && err != io.EOF || sum == tip.Frames.Sum
}

// back returns the newest segment, s or an earlier one, whose id is at most id. It is zero if the
// archive has none.
func (a *Archiver) back(ctx context.Context, s stretch, id uint64) (_ stretch, err error) {
	for s.end.ID > id {
		if id == 0 || s.Run.PrevPiece < a.writer.head.Floor {
			return stretch{}, nil
		}
		if s, err = a.writer.before(ctx, s); err != nil {
			return s, err
		}
	}
	return s, nil
}

// link returns the piece that the log follows if it leaves the history of from at the end of s. That has
// the first LSN and the snapshot for the pieces after it, and the archive has all that these need.
func (a *Archiver) link(ctx context.Context, s stretch, from piece, img *inner.Image) (piece, error) {
	c := a.writer.catalog
	s, err := c.shorten(ctx, s, func(end pin) bool { return end.Length >= s.end.Length })
	if err != nil {
		return piece{}, err
	}
	s.Pending, s.First = front{}, min(from.First, img.Front.First, s.end.Last+1)
	if err := c.reachesBack(ctx, s, from, s.First); err != nil {
		return piece{}, err
	}
	if s.Snapshot, err = c.snapshotAt(ctx, from.Snapshot, s.end.Last); err == nil && s.Snapshot.LSN != 0 {
		err = c.reachesBack(ctx, s, from, s.Snapshot.LSN+1)
	}
	if errors.Is(err, ErrNoPoint) || errors.Is(err, ErrGap) {
		s.Snapshot, err = snapshot{}, nil
	}
	return s.piece, err
}

// durable shortens p to the bytes that are known to be durable. It returns false if p must wait, since
// its truncation or its fork is not.
func (p *plan) durable(img *inner.Image) (ready bool, err error) {
	for proved := img.Proved; len(p.parts) > 0; {
		part := p.parts[len(p.parts)-1]
		if proved < part.End.Length && part.End.ID != img.End.ID {
			_, _, sealed, err := part.ReadSeal(part.End.Length, inner.MaxSize)
			if sealed {
				return true, nil
			}
			if err != nil && !errors.Is(err, segment.ErrUnreadable) { // a seal only lets the upload go on earlier
				return true, err
			}
		}
		if proved > segment.HeaderSize {
			if proved < part.End.Length {
				part.End = segment.Pin{ID: part.End.ID, Salt: part.End.Salt, Length: proved}
			}
			if p.resumes && len(p.parts) == 1 && proved <= p.from.End.Length {
				p.parts = nil
			}
			break
		}
		if p.parts, proved = p.parts[:len(p.parts)-1], part.First.Prev.Durable; part.Truncates() || len(p.parts) == 0 && p.cause != "" {
			return false, nil
		}
	}
	return true, nil
}
