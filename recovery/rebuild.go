package recovery

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file rebuilds the head of a segment in memory, for [Config.PassDamage]. The segment begins where a
// scan of the one before it ends, with the meta of that one. Both neighbours may know its salt.

// rebuilt is what is known of a segment whose head was rebuilt.
type rebuilt struct {
	damage *segment.CorruptError // to the head
	lost   bool                  // nothing in the file verifies
	before *Scan                 // of the segment before; empty if there is none
	traced LSN                   // if the header is damaged: see [segment.FindSalt]
}

// RebuildHead returns the head of segment id as [Config.PassDamage] rebuilds it. The result has Header,
// First, Size and Lost. Of cfg it uses FS and Dir, and it changes nothing. The error is a
// [segment.CorruptError] if the head cannot be rebuilt, or one of [Inspect].
func RebuildHead(cfg Config, id uint64) (*Scan, error) {
	cfg = Config{FS: cmp.Or(cfg.FS, vfs.OS()), Dir: cfg.Dir}
	d, err := list(cfg)
	if err != nil {
		return nil, err
	}
	p := &Plan{cfg: cfg, dir: d, passing: true}
	if err := p.readFront(); err != nil || p.refusal != nil {
		return nil, cmp.Or(err, p.Refusal())
	}
	c, err := p.openRebuilt(id, id)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if !c.valid() {
		return nil, cmp.Or(c.headErr, c.openErr)
	}
	return scanOf(c.segmentFile), nil
}

// openRebuilt is [Plan.open]. It rebuilds a damaged head if that was durable: either the file proves it, or id
// is at most durable. The file may be missing.
func (p *Plan) openRebuilt(id, durable uint64) (*candidate, error) {
	c, err := p.openFile(id)
	if errors.Is(err, fs.ErrNotExist) && id <= durable {
		path := segment.Path(p.cfg.Dir, id)
		c = &candidate{plan: p, headErr: &segment.CorruptError{Path: path, Reason: "the file is missing"}}
		c.ID, c.File = id, segment.File{ReaderAt: bytes.NewReader(nil), Path: path}
	} else if err != nil {
		return nil, err
	}
	if c.valid() || c.isMisplaced() {
		return c, nil
	}
	if err := c.rebuild(durable); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// isMisplaced reports whether the file has a valid header, but that of another log or segment.
func (c *candidate) isMisplaced() bool {
	return c.headErr != nil && (c.Header.ID != 0 || c.headErr.Offset != 0)
}

// rebuild makes c valid. It leaves c as it is if a crash explains the damage, or if the segment has begun with a
// truncation.
func (c *candidate) rebuild(durable uint64) error {
	p, f := c.plan, c.segmentFile
	if c.headErr == nil && c.ID > durable {
		claims, err := p.scanner.Claims(&f.File, segment.HeaderSize, f.Size)
		if err != nil || !provesOpening(claims.Durable) {
			c.unused = true
			return err
		}
	}
	before, err := p.scanBefore(c.ID)
	if before == nil {
		return err
	}
	end, err := p.pinOf(c.ID)
	if err != nil {
		return err
	}
	damage := *cmp.Or(c.headErr, c.openErr)
	f.head = &rebuilt{damage: &damage, before: before}
	f.Size = max(f.Size, segment.HeaderSize)
	if c.headErr != nil {
		f.Header = segment.Header{Log: p.Front.Log, ID: c.ID, Unit: 8, Compat: segment.CompatReused} // it may be
		f.Header.Salt, f.head.traced, err = segment.FindSalt(f, cmp.Or(end.Salt, before.seal.NextSalt))
		if err != nil || f.head.traced == 0 && c.ID > durable {
			c.unused = true
			return err
		}
	}
	ok, err := f.rebuildOpening(p.Front.First, end)
	if ok && (!f.hidden || p.cfg.holes.follows(p.Front, &f)) {
		c.segmentFile, c.headErr, c.openErr = f, nil, nil
		p.notePassed(&damage)
	}
	return err
}

// rebuildOpening sets f.First, and the LSNs of the damage. front is the first LSN of the log. end may be zero.
// ok is false if the LSNs in the segment cannot follow those before it.
func (f *segmentFile) rebuildOpening(front LSN, end segment.Pin) (ok bool, err error) {
	h := f.head
	if err := f.ReadFirst(f.Size); !errors.Is(err, segment.ErrCorrupt) { // only the header was damaged
		h.damage.LSN, h.damage.Next = f.First.Base, f.First.Base
		return err == nil, err
	}
	f.First.Base = front
	f.First.Irregular = f.ID // so later examinations assume nothing about the ids before it
	if b := h.before; b.ID != 0 {
		f.First.Base, f.First.Prev = b.EndLSN+1, b.Pin()
		f.First.Prev.Durable = min(f.First.Prev.Length, b.Proved)
	}
	next, err := f.firstSound()
	if (h.lost || next == 0) && end.ID != 0 {
		next = end.Last + 1
	}
	if h.before.ID == 0 && next != 0 {
		f.First.Base = min(f.First.Base, next)
	}
	h.damage.LSN, h.damage.Next = f.First.Base, next
	return err == nil && (next == 0 || f.First.Base <= next && next-f.First.Base <= math.MaxInt32), err
}

// firstSound returns the LSN of the first record that verifies or, if none does, the base of the last group
// that does, or 0. It sets head.lost.
func (f *segmentFile) firstSound() (next LSN, err error) {
	var s segment.Scanner
	s.Start(&f.File, f.Size)
	s.Between(f.First.Base, 0)
	f.head.lost = true
	for {
		switch s.Next() {
		case segment.StepGroup:
			f.head.lost = false
			next = s.Group().Base
			if f.head.before.ID == 0 {
				f.First.Base = min(f.First.Base, next)
			} else if next < f.First.Base {
				return next, nil
			}
		case segment.StepFrame:
			f.head.lost = false
			if lsn := s.Frame().LSN; lsn != 0 {
				return lsn, nil
			}
		default:
			if s.Resume() {
				continue
			}
			if stop := s.Stop(); stop.Kind > segment.StopInvalid {
				return 0, stop.Err
			}
			return next, nil
		}
	}
}

// scanBefore scans the newest file of the log before segment id. The result is empty if there is no such file,
// and nil if its head cannot be rebuilt.
func (p *Plan) scanBefore(id uint64) (*Scan, error) {
	live := p.live()
	at, _ := slices.BinarySearch(live, id)
	if at == 0 {
		return new(Scan), nil
	}
	c, err := p.openRebuilt(live[at-1], id)
	defer c.close()
	if !c.valid() {
		return nil, err
	}
	s := c.newScan(&p.scanner, nil)
	s.least, s.frontLSN = 0, 0 // the log may have trimmed the file, and may begin after it
	if err := s.runPassing(); err != nil {
		return nil, err
	}
	return s, nil
}

// pinOf returns where the next file, or FRONT, ends segment id. It is zero if neither says that.
func (p *Plan) pinOf(id uint64) (segment.Pin, error) {
	if p.Front.Ended && p.Front.End.ID == id {
		return p.Front.End, nil
	}
	at, _ := slices.BinarySearch(p.dir.segments, id+1)
	if at == len(p.dir.segments) {
		return segment.Pin{}, nil
	}
	c, err := p.openFile(p.dir.segments[at])
	defer c.close()
	switch {
	case c.valid() && c.First.Prev.ID == id:
		return c.First.Prev, nil
	case errors.Is(err, fs.ErrNotExist):
		return segment.Pin{}, nil
	}
	return segment.Pin{}, err
}
