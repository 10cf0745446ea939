package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// damagedDir is the directory of a log that may be damaged anywhere. It says which files have the
// records of the log, and in which order.
type damagedDir struct {
	cfg   Config
	front frontfile.Front // zero if FRONT is lost, except for the id of the log
	first LSN             // of the log; 0: not known
	newer error           // a newer version has written FRONT, or it is damaged where the version is
	files []*damagedFile  // those of the log, oldest first; a segment that is missing has one too

	names   []string       // of the files in the directory
	found   []*damagedFile // all files that may be segments
	foreign []string       // the paths of segments of other logs
	last    *damagedFile   // the newest one in which something was found, or that cannot be read; Rescue sets it
}

// readDamagedDir reads the names, the headers and the first groups in a directory.
func readDamagedDir(cfg Config) (*damagedDir, error) {
	d := &damagedDir{cfg: cfg}
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if err := unfinished.Check(cfg.FS, cfg.Dir, names); err != nil {
		return nil, err
	}
	p := Plan{cfg: cfg, dir: &directory{front: slices.Contains(names, segment.FrontName)}}
	if err := p.readFront(); errors.Is(err, segment.ErrVersion) {
		d.newer = err
	} // any other error: it is lost
	d.names, d.front = names, p.Front
	for _, name := range names {
		if f := d.look(name); f != nil {
			d.found = append(d.found, f)
		}
	}
	if len(d.found) == 0 && !p.dir.front {
		return nil, fmt.Errorf("recovery: no log in %s: %w", cfg.Dir, fs.ErrNotExist)
	}
	if d.newer != nil && !slices.ContainsFunc(d.found, func(f *damagedFile) bool { return f.known }) {
		return nil, d.newer
	}
	d.keepLog()
	d.arrange()
	d.followSeals()
	d.findTorn()
	d.findFirst()
	d.findReset()
	return d, nil
}

// look returns the file if it may be a segment, or nil.
func (d *damagedDir) look(name string) *damagedFile {
	ext := filepath.Ext(name)
	if segment.IsHidden(name) || ext == segment.QuarantinedExt || ext == segment.TempExt || name == segment.LockName {
		return nil
	}
	base, _, _ := strings.Cut(name, displacedExt)
	id, isName := segment.ParseName(base)
	if !isName && !vfs.IsRegular(d.cfg.FS, filepath.Join(d.cfg.Dir, name)) { // to open a pipe would wait for ever
		return nil
	}
	f := &damagedFile{id: id, named: ext == segment.Ext, File: segment.File{Path: filepath.Join(d.cfg.Dir, name)}}
	file, err := d.cfg.FS.Open(f.Path, vfs.ReadOnly)
	if err == nil {
		defer file.Close()
		var info vfs.Info
		info, err = file.Stat()
		f.size = info.Size
	}
	if err == nil {
		holes := newHoleReader(file, f.Path)
		f.ReaderAt = holes
		if err = f.readHeader(); err != nil {
			err = cmp.Or(f.readUnreadable(holes), err)
		}
	}
	f.err = err
	f.ReaderAt = nil
	if !f.known && !isName {
		return nil
	}
	return f
}

// keepLog drops the files of other logs. If FRONT is lost, the log is the one with the most files.
// FRONT is lost too if it is of a log that has no files here.
func (d *damagedDir) keepLog() {
	isOfFront := func(f *damagedFile) bool { return f.known && f.Header.Log == d.front.Log }
	isKnown := func(f *damagedFile) bool { return f.known }
	if slices.ContainsFunc(d.found, isKnown) && !slices.ContainsFunc(d.found, isOfFront) {
		d.front = frontfile.Front{}
	}
	log, most, count := d.front.Log, 0, map[segment.LogID]int{}
	for _, f := range d.found {
		if f.known {
			if count[f.Header.Log]++; d.front.First == 0 && count[f.Header.Log] > most {
				log, most = f.Header.Log, count[f.Header.Log]
			}
		}
	}
	d.front.Log = log
	d.found = slices.DeleteFunc(d.found, func(f *damagedFile) bool {
		if !f.known || f.Header.Log == log {
			return false
		}
		d.foreign = append(d.foreign, f.Path)
		return true
	})
}

// arrange finds the segments of the log.
func (d *damagedDir) arrange() {
	lineage.Walk(d.front, d.ids, func(l lineage.Link) *segment.Pin {
		f := d.segment(l.ID, l.End)
		if f == nil {
			return nil
		}
		f.pin = l.End
		d.files = append(d.files, f)
		if !f.opens {
			return nil
		}
		return &f.First.Prev
	})
	slices.Reverse(d.files)
	if n := len(d.files); n > 0 && d.front.First == 0 && d.files[0].err != nil && !d.files[0].named {
		d.files = d.files[1:] // a truncation may have dropped it: without FRONT nothing says that it is missing
	}
}

// neverBegun reports whether the log provably has written no group to f, although a part of it may be unreadable.
func (d *damagedDir) neverBegun(f *damagedFile) bool {
	isReady := f.known && !f.opens && d.front.Ready != 0 && f.Header.Salt == d.front.Ready
	return d.front.First != 0 && f.id > d.front.Newest && f.pin == nil && (isReady || !f.known && f.blank)
}

// isClosedAt reports whether FRONT says that only the mark of Close follows off in f.
func (d *damagedDir) isClosedAt(f *damagedFile, off int64) bool {
	return f.pin == nil && f.id == d.front.Trimmed && off >= d.front.Length-max(segment.GroupHeaderSize, f.Header.Unit)
}

// ids yields the ids of the files. A file that gets its header back may get another id with it.
func (d *damagedDir) ids(yield func(uint64) bool) {
	for _, f := range d.found {
		if !yield(f.id) {
			return
		}
	}
}

// segment returns the file of segment id. pin is what a later segment says about it; nil: nothing. If
// there is no file, the result stands for a missing one, or is nil if nothing names the segment.
func (d *damagedDir) segment(id uint64, pin *segment.Pin) *damagedFile {
	if best := d.bestCopy(id, pin); best != nil {
		return best
	}
	for _, f := range d.found {
		if f.lostHeader() && pin != nil && d.hasTrace(f, pin.Salt) {
			return d.adopt(f, id, pin.Salt)
		}
		isNewest := f.id == id && id == d.front.Newest && errors.Is(f.err, segment.ErrUnreadable)
		if isNewest && d.hasTrace(f, d.front.NewestSalt) {
			return d.adopt(f, id, d.front.NewestSalt)
		}
	}
	for _, f := range d.found {
		if salt := d.saltOf(id, pin); salt != 0 && f.mayHideTraces(id) {
			return d.adopt(f, id, salt)
		}
		if !f.known && f.id == id {
			lost := *f // f may turn out to be another segment
			return &lost
		}
	}
	if pin == nil && id != d.front.Newest {
		return nil
	}
	path := segment.Path(d.cfg.Dir, id)
	return &damagedFile{id: id, File: segment.File{Path: path}, err: &segment.CorruptError{Path: path, Reason: "the file is missing"}}
}

// bestCopy returns the file with the header of segment id, or nil. If there are several, as a copy that
// somebody made, it prefers the one with more records, and then the one with the right name.
func (d *damagedDir) bestCopy(id uint64, pin *segment.Pin) (best *damagedFile) {
	for _, f := range d.found {
		isCopy := f.known && f.id == id && (pin == nil || lineage.IsPinned(f.Header, *pin))
		if isCopy && (best == nil || d.isBetter(f, best, pin)) {
			best = f
		}
	}
	return best
}

// saltOf returns the salt that pin or FRONT names for segment id, or 0.
func (d *damagedDir) saltOf(id uint64, pin *segment.Pin) uint64 {
	switch {
	case pin != nil:
		return pin.Salt
	case id == d.front.Newest:
		return d.front.NewestSalt
	}
	return 0
}

// hasTrace reports whether a group of f, whose header is lost, verifies with that salt.
func (d *damagedDir) hasTrace(f *damagedFile, salt uint64) bool {
	if f.traces == nil {
		d.reading(f, func() { f.traces = segment.FindTraces(f, f.size) })
	}
	return slices.ContainsFunc(f.traces, func(t segment.Trace) bool { return t.Fits(salt) })
}

// isAfter reports whether f, whose header is lost, is the segment that seal names. Something in f must verify, since a
// restored log may keep a seal that names a segment of the original.
func (d *damagedDir) isAfter(f *damagedFile, seal segment.Seal) bool {
	fits := d.hasTrace(f, seal.NextSalt)
	if fits || !f.mayHideTraces(seal.Next) {
		return fits
	}
	d.reading(f, func() {
		var s segment.Scanner
		s.Start(&segment.File{ReaderAt: f, Header: segment.Header{Salt: seal.NextSalt, Unit: 8}}, f.size)
		s.Between(seal.Last+1, 0)
		fits = s.Next() != segment.StepEnd || s.Resume()
	})
	return fits
}

// adopt gives f, whose header is lost, the header of segment id. It returns f.
func (d *damagedDir) adopt(f *damagedFile, id, salt uint64) *damagedFile {
	f.Header = segment.Header{Log: d.front.Log, ID: id, Salt: salt, Unit: d.unit(f, salt), Compat: segment.CompatReused} // it may be
	f.id, f.known, f.named, f.err = id, true, f.named && f.id == id, nil
	d.reading(f, func() { f.opens = f.ReadFirst(f.size) == nil })
	return f
}

// unit returns that of lost, which has that salt. The segments of a log have the same.
func (d *damagedDir) unit(lost *damagedFile, salt uint64) int64 {
	for _, f := range d.found {
		if f.known {
			return f.Header.Unit
		}
	}
	d.reading(lost, func() { lost.RebuildHeader(d.front.Log, lost.id, salt, lost.size) })
	return max(lost.Header.Unit, 8)
}

// followSeals finds the headers that were lost and that only the seal of the segment before names.
func (d *damagedDir) followSeals() {
	for at := 0; at < len(d.files); at++ {
		f := d.files[at]
		if f.pin != nil || !slices.ContainsFunc(d.found, (*damagedFile).lostHeader) {
			continue
		}
		seal, ok := d.findSeal(f)
		if !ok {
			continue
		}
		for _, next := range d.found {
			if !next.lostHeader() || !d.isAfter(next, seal) {
				continue
			}
			d.adopt(next, seal.Next, seal.NextSalt)
			if next.opens && next.First.Prev.ID == f.id {
				f.pin = &next.First.Prev
			}
			d.files = slices.DeleteFunc(d.files, func(f *damagedFile) bool { return f.Path == next.Path })
			d.files = slices.Insert(d.files, slices.Index(d.files, f)+1, next)
			break
		}
	}
}

// findTorn finds the segments that a crash may have interrupted. The log syncs its segments in their
// order. So if a part of one was synced, no crash has damaged the opening of an earlier one.
func (d *damagedDir) findTorn() {
	isTorn := func(f *damagedFile) bool { return !f.opens && f.err == nil }
	at := slices.IndexFunc(d.files, isTorn)
	if at < 0 || d.front.Ended { // all of a checkpoint was synced
		return
	}
	synced := len(d.files) // segments before this one were synced
	for synced > at && !d.wasSynced(d.files[synced-1]) {
		synced--
	}
	if next := slices.IndexFunc(d.files[synced:], isTorn); next >= 0 {
		for _, f := range d.files[synced+next:] {
			f.torn = true
		}
	}
}

// findReset sets the first LSN. FRONT has another one if a reset has begun the log anew since FRONT was
// written. Only a reset begins a segment that is newer than FRONT with a lower LSN.
func (d *damagedDir) findReset() {
	if d.first = d.front.First; d.first == 0 || d.front.Ended {
		return
	}
	for at, f := range d.files {
		if f.id <= d.front.Newest {
			continue
		}
		if at == 0 && f.opens && lineage.BeginsAnew(d.front, f.id, f.First) || f.first != 0 && f.first < d.first {
			d.first = f.first
		}
	}
}

// findFirst sets first and below of all files. If the opening of a segment is lost, below may not be
// the LSN of the next record: a truncation began the segment.
func (d *damagedDir) findFirst() {
	below := LSN(0)
	for _, f := range slices.Backward(d.files) {
		f.first, f.below = d.firstIn(f), below
		if f.first != 0 && (below == 0 || f.first < below) {
			below = f.first
		}
	}
}

// endOf says why the log should go on after last, the last group that was found. isSealed: another
// segment followed. isCut: the file of the newest segment is missing or too short.
func (d *damagedDir) endOf(last segment.Group) (isSealed, isCut bool) {
	f := d.last
	switch {
	case d.front.Ended || f == nil:
		return false, false
	case f.id < d.front.Newest: // a file that was made in advance has kept the walk from missing that segment
		return false, true
	case isMarkOfClose(last):
		return false, false
	}
	endsEarly := f.id == d.front.Trimmed || f.id == d.front.Newest && f.reached < d.front.Proved
	return last.Kind == segment.KindSeal, endsEarly || f.err != nil || f.size < d.front.FullSize(f.Header)
}

// hasBegun reports whether a live writer has begun the segment in the file name. readDamagedDir has not
// found it begun.
func (d *damagedDir) hasBegun(name string) bool {
	if !d.cfg.Live {
		return false
	}
	f := d.look(name)
	return f != nil && f.opens
}
