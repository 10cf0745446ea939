package repair

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file finds the groups of one segment that do not verify, and takes them from its twin.

// stretch is the bytes [from, to) of a segment: one group, or several in a row.
type stretch struct {
	from, to      int64
	before, after uint64 // checksums of the header before it and of its last header; 0: not known
	whole         bool   // all of it verifies
}

// openEnd is the end of the newest segment if nothing says where that is.
const openEnd = math.MaxInt64

var errUnreadable = errors.New("the file cannot be read; " +
	"unless it is the newest segment, move it out of the directory, and try again")

// eachGroup calls do for each header that verifies in [from, to) of s. A seal is an empty stretch, and
// the last one. A truncation may end the segment inside a group, at the pin.
func (p *pair) eachGroup(s *pairFile, from, to int64, do func(stretch) error) error {
	var scan segment.Scanner
	var g stretch
	scan.StartAt(&s.File, max(from, min(to, s.info.Size)), from, 0, 0)
	for {
		step := scan.Next()
		if step == segment.StepFrame {
			continue
		}
		if err := p.scanFailure(s, &scan); err != nil {
			return err
		}
		end, inside := scan.GroupEnd()
		if g.to != 0 {
			atPin := scan.AtLimit() && p.link.End != nil && scan.Limit() == p.link.End.Length
			g.whole = step == segment.StepGroup || !inside || atPin
			if err := do(g); err != nil {
				return err
			}
		}
		switch h := scan.Group(); {
		case step == segment.StepGroup && h.Kind == segment.KindSeal:
			return do(stretch{from: scan.GroupOff(), to: scan.GroupOff(), before: h.Chain, whole: true})
		case step == segment.StepGroup:
			g = stretch{from: scan.GroupOff(), to: min(end, to), before: h.Chain, after: h.Sum}
		default:
			if resumed := scan.Resume(); !resumed {
				return p.scanFailure(s, &scan)
			}
			g = stretch{}
		}
	}
}

// scanFailure returns the error that keeps a scan of s from going on. Damage is none.
func (p *pair) scanFailure(s *pairFile, scan *segment.Scanner) error {
	err := scan.Err()
	switch {
	case err == nil, errors.Is(err, segment.ErrCorrupt):
		return p.ctx.Err()
	case s == p.log && !errors.Is(err, segment.ErrVersion):
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return cmp.Or(p.ctx.Err(), err)
}

// fillGaps calls fill for each stretch of the segment that does not verify.
func (p *pair) fillGaps() error {
	end := stretch{from: openEnd, whole: true}
	if pin := p.link.End; pin != nil {
		end.from = pin.Length
		end.before = pin.Chain
	} else if p.isClosed() {
		end.from = p.front.Length
	}
	last := stretch{to: segment.HeaderSize}
	next := func(g stretch) (err error) {
		if g.from > last.to {
			err = p.fill(stretch{from: last.to, to: g.from, before: last.after, after: g.before})
		}
		last = g
		if err == nil && !g.whole {
			err = p.fill(g)
		}
		return err
	}
	if err := p.eachGroup(p.log, segment.HeaderSize, end.from, next); err != nil || last.from == last.to {
		return err // or a seal has ended the segment
	}
	return next(end)
}

// fill takes the groups of the copy that continue the log's chain at the beginning of gap, and those
// that lead to the log's chain at its end. If the copy is sound, these are the same.
func (p *pair) fill(gap stretch) error {
	head, tail := stretch{from: gap.from, to: gap.from}, stretch{}
	why := p.refusal
	if why == nil {
		why = p.eachGroup(p.twin, gap.from, gap.to, func(g stretch) error {
			switch {
			case !g.whole || g.from == g.to:
				return nil
			case g.from == gap.from && gap.before != 0 && g.before != gap.before,
				g.to == gap.to && gap.after != 0 && g.after != gap.after:
				return fmt.Errorf("the group at %d of %s does not fit the checksums of the log", g.from, p.twin.Path)
			case g.from == tail.to && g.before == tail.after:
				tail.to = g.to
				tail.after = g.after
			default:
				tail = g
			}
			if tail.from == gap.from {
				head = tail
			}
			return nil
		})
	}
	if why != nil {
		head.to = gap.from
		tail = stretch{}
	}
	if tail.to != gap.to || tail == head {
		tail = stretch{from: gap.to, to: gap.to}
	}
	if err := p.take(p.twin, head.from, head.to, p.fromTwin()); err != nil {
		return err
	}
	mark := max(segment.GroupHeaderSize, p.log.Header.Unit)
	switch {
	case head.to == tail.from:
	case why == nil && p.isClosed() && head.to == p.front.Length-mark:
		// A backup leaves the mark out, and Open needs only its room.
		from := min(max(head.to, p.log.info.Size), gap.to)
		return p.take(zeroFile{}, from, gap.to, "write zeros, since only the mark of Close was there")
	case gap.to == openEnd && p.log.info.Size >= p.front.FullSize(p.log.Header): // the unused rest of the file
	case why != nil:
		p.leave(head.to, why)
	case gap.to == openEnd:
		p.leave(head.to, errors.New("the file is cut short, and nothing says whether the log had more records than the copy"))
	case p.twin.info.Size < tail.from:
		p.leave(head.to, fmt.Errorf("%s ends at %d: the copy is too old, or cut short", p.twin.Path, p.twin.info.Size))
	default:
		p.leave(head.to, fmt.Errorf("%s does not verify there either: the copy is damaged at the same place, or too old", p.twin.Path))
	}
	return p.take(p.twin, tail.from, tail.to, p.fromTwin())
}

// isClosed reports whether FRONT has the length of the segment, because Close has ended it.
func (p *pair) isClosed() bool { return p.link.End == nil && p.link.ID == p.front.Trimmed }

func (p *pair) fromTwin() string { return "take them from " + p.twin.Path }

// zeroFile is an endless file of zeros.
type zeroFile struct{}

func (zeroFile) ReadAt(b []byte, _ int64) (int, error) {
	clear(b)
	return len(b), nil
}

// takeChunk is how many bytes take holds in memory at a time.
const takeChunk = 1 << 20

// take makes the bytes [from, to) of the segment those of src, durably, and reports that.
func (p *pair) take(src io.ReaderAt, from, to int64, action string) error {
	if from == to {
		return nil
	}
	if p.target.drafts.Has(p.log.Path) {
		if err := p.writeDraft(src, from, to); err != nil {
			return err
		}
	} else if !p.target.dryRun {
		file, err := p.target.FS.Open(p.log.Path, vfs.ReadWrite)
		if errors.Is(err, fs.ErrNotExist) {
			file, err = p.target.FS.Create(p.log.Path)
		}
		if err != nil {
			return err
		}
		if from == 0 { // the name may be new, also from a run that was interrupted
			err = p.target.FS.SyncDir(p.target.Path)
		}
		if err == nil {
			err = p.write(file, src, from, to)
		}
		err = errors.Join(err, file.Close())
		if err != nil {
			return err
		}
	}
	damage := "do not verify"
	if from >= p.log.info.Size {
		damage = "are missing"
	}
	p.hasTaken = true
	damage = fmt.Sprintf("%d bytes %s", to-from, damage)
	if n := p.target.drafts.Unreadable(p.log.Path, from, to); n > 0 {
		damage = fmt.Sprintf("the disk cannot read %d bytes of the next %d", n, to-from)
	}
	return p.target.announce(Change{Path: p.log.Path, Offset: from, Damage: damage, Action: action})
}

// writeDraft copies the bytes [from, to) of src to the draft of the segment.
func (p *pair) writeDraft(src io.ReaderAt, from, to int64) error {
	_, err := io.CopyN(io.NewOffsetWriter(p.log.file, from), io.NewSectionReader(src, from, to-from), to-from)
	return err
}

// write copies the bytes [from, to) of src to file, and syncs it. It saves the old bytes first, and
// leaves out the equal ones at both ends of each chunk.
func (p *pair) write(file vfs.File, src io.ReaderAt, from, to int64) error {
	want := make([]byte, min(takeChunk, to-from))
	old := make([]byte, min(takeChunk, to-from))
	for off := from; off < to; off += takeChunk {
		end := int(min(takeChunk, to-off))
		if n, err := src.ReadAt(want[:end], off); n < end {
			return fmt.Errorf("read %s at %d: %w", p.twin.Path, off, err)
		}
		had, err := file.ReadAt(old[:end], off)
		if err != nil && err != io.EOF || p.ctx.Err() != nil {
			return cmp.Or(p.ctx.Err(), err)
		}
		begin := 0
		for begin < had && old[begin] == want[begin] {
			begin++
		}
		for begin < end && end <= had && old[end-1] == want[end-1] {
			end--
		}
		if over := old[begin:min(end, had)]; len(over) > 0 {
			if err := p.target.saved.save(p.log.Path, off+int64(begin), over); err != nil {
				return err
			}
		}
		if _, err := file.WriteAt(want[begin:end], off+int64(begin)); err != nil {
			return err
		}
	}
	return file.Sync()
}
