package recovery

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file replaces a header that cannot be read. A reader needs only its salt, which other files have too.

// RebuildHeader returns the header of segment id, also if a bad sector hides both copies. Then the result is that of
// [segment.File.RebuildHeader]. Of cfg it uses FS and Dir, and it changes nothing. The errors are those of
// [segment.ReadHeader].
func RebuildHeader(cfg Config, id uint64) (segment.Header, error) {
	cfg = Config{FS: cmp.Or(cfg.FS, vfs.OS()), Dir: cfg.Dir, holes: newHoles(cfg)}
	d, err := list(cfg)
	if err != nil {
		return segment.Header{}, err
	}
	p := &Plan{cfg: cfg, dir: d}
	if err := p.readFront(); err != nil || p.refusal != nil {
		return segment.Header{}, cmp.Or(err, p.Refusal())
	}
	c, err := p.openFile(id)
	if err != nil {
		return segment.Header{}, err
	}
	defer c.close()
	if c.headErr != nil {
		return segment.Header{}, c.headErr
	}
	return c.Header, nil
}

// rebuildHeader sets c.Header, whose read has failed with cause. It returns cause if it finds no salt that fits.
func (c *candidate) rebuildHeader(cause error) error {
	p := c.plan
	around := p.cfg.holes.of(c.ID).Around(c.file)
	_, _ = around.ReadAt(make([]byte, min(c.Size, segment.HeaderSize+segment.GroupHeaderSize)), 0) // notes the holes
	guess := segment.Header{Log: p.Front.Log, ID: c.ID, Unit: 8, Compat: segment.CompatReused}
	if p.hasNoGroupAt(c.ID, segment.HeaderSize) { // the file is unused, so any salt will do
		c.Header = guess
		return nil
	}
	fits := func(salt uint64) bool {
		if salt == 0 {
			return false
		}
		if !p.cfg.holes.has(c.ID, segment.HeaderSize, segment.HeaderSize+segment.GroupHeaderSize) {
			return c.RebuildHeader(p.Front.Log, c.ID, salt, c.Size)
		}
		c.Header = guess
		c.Header.Salt = salt
		later, _ := new(segment.Scanner).Claims(&segment.File{ReaderAt: around, Header: c.Header}, segment.HeaderSize, c.Size)
		return later.Headers > 0
	}
	pin, _ := p.pinOf(c.ID)
	if fits(cmp.Or(pin.Salt, p.Front.NewestSalt)) || fits(p.sealBefore(c.ID, mostBadHeaders).NextSalt) {
		return nil
	}
	return cause
}

// mostBadHeaders is through how many files with a bad header the search for a salt goes. With more, the disk may be gone.
const mostBadHeaders = 3

// sealBefore returns the seal of the newest file before segment id. It is zero if none can be read. It reads at most that many files.
func (p *Plan) sealBefore(id uint64, files int) segment.Seal {
	at, _ := slices.BinarySearch(p.dir.segments, id)
	if at == 0 || files == 0 {
		return segment.Seal{}
	}
	before := p.dir.segments[at-1]
	f := segment.File{Path: segment.Path(p.cfg.Dir, before)}
	file, err := p.cfg.FS.Open(f.Path, vfs.ReadOnly)
	if err != nil {
		return segment.Seal{}
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil {
		f.Header, err = segment.ReadHeader(file, f.Path, before)
	}
	f.ReaderAt = file
	fits := func(salt uint64) bool { return f.RebuildHeader(p.Front.Log, before, salt, info.Size) }
	if errors.Is(err, segment.ErrUnreadable) && (fits(p.Front.NewestSalt) || fits(p.sealBefore(before, files-1).NextSalt)) {
		err = nil
	}
	if err != nil {
		return segment.Seal{}
	}
	seal, _ := f.FindSeal(info.Size)
	return seal
}
