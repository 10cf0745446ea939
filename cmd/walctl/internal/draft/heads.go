package draft

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file makes sure that the zeros in a draft cost no more than the bad sectors did, and hide no loss.

// Cost is what a log gives up if its drafts replace their files.
type Cost struct {
	Gaps []recovery.Piece // in the order of the LSNs; each has the path of a draft

	// MayRevive says that the start of a segment was lost. If a truncation at the back began it, its records are back.
	MayRevive bool

	// StopsReaders says that a gap lies between two records of one segment. A reader ends there, even if no record is lost.
	StopsReaders bool
}

// IsIn reports whether the file has a gap.
func (c Cost) IsIn(path string) bool {
	return slices.ContainsFunc(c.Gaps, func(gap recovery.Piece) bool { return gap.Path == path })
}

// survey is what a rescue finds around the start of a draft.
type survey struct {
	meta  recovery.Piece // the last one before the file
	sound int64          // offset of the first record or meta in the file; 0: there is none
}

// Finish completes the drafts, after all other repairs. It returns what they lack.
func (d *Dir) Finish(ctx context.Context, live bool) (cost Cost, err error) {
	cfg := recovery.Config{FS: d, Dir: d.path, Live: live}
	paths := d.Paths()
	starts := map[string]survey{}
	var last recovery.Piece // the newest record
	for p, err := range recovery.Rescue(cfg) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return cost, err
		}
		switch {
		case p.Kind == recovery.PieceGap && errors.Is(p.Why, segment.ErrUnreadable):
			cost.Gaps = append(cost.Gaps, p)
		case p.Kind != recovery.PieceGap:
			noteStarts(starts, paths, p)
		}
		if p.Kind == recovery.PieceRecord {
			isAfterGap := len(cost.Gaps) > 0 && cost.Gaps[len(cost.Gaps)-1].LSN > last.LSN
			cost.StopsReaders = cost.StopsReaders || isAfterGap && p.Path == last.Path
			last = p
		}
	}
	for _, path := range paths {
		follows, err := d.mendHead(cfg, path, starts[path], cost.IsIn(path))
		if err != nil {
			return cost, err
		}
		cost.MayRevive = cost.MayRevive || follows
	}
	if len(cost.Gaps) == 0 {
		return cost, nil
	}
	if err := d.showLostEnd(cfg, cost); err != nil {
		return cost, err
	}
	cost.Gaps, err = withLostEnd(cfg, cost.Gaps, last.LSN)
	return cost, err
}

// noteStarts adds a record or a meta to the surveys of paths.
func noteStarts(starts map[string]survey, paths []string, p recovery.Piece) {
	for _, path := range paths {
		s := starts[path]
		switch {
		case p.Path == path && s.sound == 0:
			s.sound = p.Offset
		case p.Path < path && p.Kind == recovery.PieceMeta:
			s.meta = p
			s.meta.Data = append([]byte{}, p.Data...)
		default:
			continue
		}
		starts[path] = s
	}
}

// mendHead gives a draft a new header or opening group, if a hole has taken them. Otherwise the whole segment would
// be lost, and the end of the one before it. follows says that the new opening ends a segment that has no seal.
func (d *Dir) mendHead(cfg recovery.Config, path string, s survey, hasGap bool) (follows bool, err error) {
	id, isSegment := segment.ParseName(filepath.Base(path))
	holes := d.drafts[path].holes
	sound := cmp.Or(s.sound, math.MaxInt64)
	if !isSegment || len(holes) == 0 || holes[0].Off > sound {
		return false, nil
	}
	front, err := d.readFront()
	if err != nil || id < front.Oldest || front.Ended && id > front.End.ID {
		return false, ignoreDamage(err) // the segment is no part of the log, or nothing says that it is
	}
	f, size, err := d.openSegment(path)
	if err != nil {
		return false, err
	}
	defer f.Close() // only the draft has changed
	head := segment.File{ReaderAt: f, Path: path}
	var headerErr error
	head.Header, headerErr = segment.ReadHeader(f, path, id)
	isUnused := !hasGap && s.sound == 0 && id > front.Newest
	switch {
	case headerErr == nil && (isUnused || head.ReadFirst(size) == nil):
		return false, nil
	case isUnused:
		_, err = f.WriteAt(segment.Header{Log: front.Log, ID: id, Unit: 8, Compat: segment.CompatReused}.Encode(), 0)
		return false, err
	}
	rebuilt, err := recovery.RebuildHead(cfg, id)
	if err != nil {
		return false, ignoreDamage(err)
	}
	if _, err := f.WriteAt(rebuilt.Header.Encode(), 0); err != nil {
		return false, err
	}
	o := segment.Opening{Prev: rebuilt.First.Prev, Irregular: id, Time: rebuilt.Header.Created}
	if o.Prev.ID != 0 && o.Prev.ID == id-1 {
		o.Irregular = o.Prev.ID // that segment knows more
	}
	opening := rebuilt.Header.EncodeOpening(o, s.meta.Data, s.meta.Codec, rebuilt.First.Base)
	if segment.HeaderSize+int64(len(opening)) > sound {
		opening = rebuilt.Header.EncodeOpening(o, nil, 0, rebuilt.First.Base)
	}
	_, err = f.WriteAt(opening, segment.HeaderSize)
	return o.Prev.ID != 0 && !d.isSealed(o.Prev), err
}

func ignoreDamage(err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// isSealed reports whether a seal follows that end of a segment.
func (d *Dir) isSealed(end segment.Pin) bool {
	path := segment.Path(d.path, end.ID)
	f, size, err := d.openSegment(path)
	if err != nil {
		return false
	}
	defer f.Close() // it was only read
	h, err := segment.ReadHeader(f, path, end.ID)
	head := segment.File{ReaderAt: f, Path: path, Header: h}
	if err != nil || head.ReadFirst(size) != nil {
		return false
	}
	_, _, sealed, _ := head.ReadSeal(end.Length, size)
	return sealed
}

// showLostEnd keeps the zeros in a draft from looking like the end of the log, or like a torn tail. Its header then
// says that the file was larger. So a recovery finds it cut short, and knows that records may be missing.
func (d *Dir) showLostEnd(cfg recovery.Config, cost Cost) error {
	cfg.PassDamage = true // otherwise an earlier gap would end the examination
	plan, err := recovery.Examine(cfg)
	if err != nil || plan.Refusal() != nil {
		return err
	}
	for _, gap := range cost.Gaps {
		id, _ := segment.ParseName(filepath.Base(gap.Path))
		if id < plan.Pin.ID || id == plan.Pin.ID && d.zerosOf(gap) < plan.Pin.Length {
			continue
		}
		if err := d.enlarge(gap.Path, id); err != nil {
			return err
		}
	}
	return nil
}

// zerosOf returns where the zeros of a gap begin. A new opening group may have filled the start of its hole.
func (d *Dir) zerosOf(gap recovery.Piece) int64 {
	if !d.Has(gap.Path) { // the sector has gone bad since Scan
		return gap.Offset
	}
	for _, h := range d.drafts[gap.Path].holes {
		if gap.Offset < h.End {
			return h.Off
		}
	}
	return gap.Offset
}

func (d *Dir) enlarge(path string, id uint64) error {
	f, size, err := d.openSegment(path)
	if err != nil {
		return err
	}
	defer f.Close() // only the draft has changed
	h, err := segment.ReadHeader(f, path, id)
	if err != nil {
		return ignoreDamage(err)
	}
	h.Size = size + segment.HeaderSize
	_, err = f.WriteAt(h.Encode(), 0)
	return err
}

// withLostEnd adds a gap without an end, if a recovery that passes the gaps cannot tell where the log has ended. last
// is the newest record that can be read.
func withLostEnd(cfg recovery.Config, gaps []recovery.Piece, last segment.LSN) ([]recovery.Piece, error) {
	cfg.PassDamage = true
	plan, err := recovery.Examine(cfg)
	if err != nil || plan.Refusal() != nil || !plan.Report.EndUnknown && plan.Report.Last >= last {
		return gaps, err
	}
	end := gaps[len(gaps)-1]
	if end.Last >= plan.Report.Last { // it reaches the end
		gaps = gaps[:len(gaps)-1]
		end.LSN = min(end.LSN, plan.Next)
	} else {
		end.LSN = plan.Next
	}
	end.Last = recovery.Unknown
	return append(gaps, end), nil
}

func (d *Dir) readFront() (frontfile.Front, error) {
	path := filepath.Join(d.path, segment.FrontName)
	f, err := d.Open(path, vfs.ReadOnly)
	if err != nil {
		return frontfile.Front{}, err
	}
	defer f.Close() // it was only read
	front, _, err := frontfile.Read(f, path)
	return front, err
}

// openSegment opens a file, and returns its size. Only a draft takes writes.
func (d *Dir) openSegment(path string) (vfs.File, int64, error) {
	f, err := d.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close() // err is the cause
		return nil, 0, err
	}
	return f, info.Size, nil
}
