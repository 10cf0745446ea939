package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// wreck is the directory of a log that may be damaged anywhere. It says which files have the
// records of the log, and in which order.
type wreck struct {
	cfg   Config
	front segment.Front // zero if FRONT is lost, except for the id of the log
	first LSN           // of the log; 0: not known
	newer error         // a newer version has written FRONT, or it is damaged where the version is
	files []*wreckFile  // those of the log, oldest first; a segment that is missing has one too

	names   []string     // of the files in the directory
	found   []*wreckFile // all files that may be segments
	foreign []string     // the paths of segments of other logs
	last    *wreckFile   // the newest one in which something was found, or that cannot be read; Rescue sets it
}

// findWreck reads the names, the headers and the first groups in a directory.
func findWreck(cfg Config) (*wreck, error) {
	w := &wreck{cfg: cfg}
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil {
		return nil, err
	}
	p := Plan{cfg: cfg, dir: &directory{front: slices.Contains(names, segment.FrontName)}}
	if err := p.readFront(); errors.Is(err, segment.ErrVersion) {
		w.newer = err
	} // any other error: it is lost
	w.names, w.front = names, p.Front
	for _, name := range names {
		if f := w.look(name); f != nil {
			w.found = append(w.found, f)
		}
	}
	if len(w.found) == 0 && !p.dir.front {
		return nil, fmt.Errorf("recovery: no log in %s: %w", cfg.Dir, fs.ErrNotExist)
	}
	if w.newer != nil && !slices.ContainsFunc(w.found, func(f *wreckFile) bool { return f.known }) {
		return nil, w.newer
	}
	w.keepLog()
	w.arrange()
	w.followSeals()
	w.findTorn()
	w.findFirst()
	w.findReset()
	return w, nil
}

// look returns the file if it may be a segment, or nil.
func (w *wreck) look(name string) *wreckFile {
	ext := filepath.Ext(name)
	if segment.IsHidden(name) || ext == segment.QuarantinedExt || ext == segment.TempExt || name == segment.LockName {
		return nil
	}
	base, _, _ := strings.Cut(name, displacedExt)
	id, isName := segment.ParseName(base)
	f := &wreckFile{id: id, named: ext == segment.Ext, File: segment.File{Path: filepath.Join(w.cfg.Dir, name)}}
	file, err := w.cfg.FS.Open(f.Path, vfs.ReadOnly)
	if err == nil {
		defer file.Close()
		var info vfs.Info
		info, err = file.Stat()
		f.size = info.Size
	}
	if err == nil {
		holes := &holeReader{file: file}
		f.ReaderAt = holes
		err = f.readHeader()
		err = cmp.Or(holes.err, err)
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
func (w *wreck) keepLog() {
	isOfFront := func(f *wreckFile) bool { return f.known && f.Header.Log == w.front.Log }
	isKnown := func(f *wreckFile) bool { return f.known }
	if slices.ContainsFunc(w.found, isKnown) && !slices.ContainsFunc(w.found, isOfFront) {
		w.front = segment.Front{}
	}
	log, most, count := w.front.Log, 0, map[segment.LogID]int{}
	for _, f := range w.found {
		if f.known {
			if count[f.Header.Log]++; w.front.First == 0 && count[f.Header.Log] > most {
				log, most = f.Header.Log, count[f.Header.Log]
			}
		}
	}
	w.front.Log = log
	w.found = slices.DeleteFunc(w.found, func(f *wreckFile) bool {
		if !f.known || f.Header.Log == log {
			return false
		}
		w.foreign = append(w.foreign, f.Path)
		return true
	})
}

// arrange finds the segments of the log, newest first. A first group that verifies names the
// segment before, and where that ends. Segments between the two are dead.
func (w *wreck) arrange() {
	id, pin := w.newest()
	for id != 0 && id >= w.front.Oldest {
		f := w.segment(id, pin)
		if f != nil {
			f.pin = pin
			w.files = append(w.files, f)
		}
		if f != nil && f.opens {
			prev := f.First.Prev
			id, pin = prev.ID, &prev
		} else {
			id, pin = w.before(id), nil
		}
	}
	slices.Reverse(w.files)
	if n := len(w.files); n > 0 && w.front.First == 0 && w.files[0].err != nil && !w.files[0].named {
		w.files = w.files[1:] // a truncation may have dropped it: without FRONT nothing says that it is missing
	}
}

// newest returns the id of the newest segment, and its end if FRONT says so.
func (w *wreck) newest() (id uint64, pin *segment.Pin) {
	if w.front.Ended {
		if end := w.front.End; end.ID != 0 {
			return end.ID, &end
		}
		return 0, nil
	}
	return max(w.before(1<<63), w.front.Newest), nil
}

// before returns the highest id of a file that is below id; 0: there is none.
func (w *wreck) before(id uint64) (highest uint64) {
	for _, f := range w.found {
		if f.id < id {
			highest = max(highest, f.id)
		}
	}
	return highest
}

// segment returns the file of segment id. pin is what a later segment says about it; nil: nothing. If
// there is no file, the result stands for a missing one, or is nil if nothing names the segment.
func (w *wreck) segment(id uint64, pin *segment.Pin) *wreckFile {
	if best := w.bestCopy(id, pin); best != nil {
		return best
	}
	for _, f := range w.found {
		if f.lostHeader() && pin != nil && w.adopt(f, id, pin.Salt) {
			return f
		}
	}
	for _, f := range w.found {
		if !f.known && f.id == id {
			lost := *f // f may turn out to be another segment
			return &lost
		}
	}
	if pin == nil && id != w.front.Newest {
		return nil
	}
	path := segment.Path(w.cfg.Dir, id)
	return &wreckFile{id: id, File: segment.File{Path: path}, err: &segment.CorruptError{Path: path, Reason: "the file is missing"}}
}

// bestCopy returns the file with the header of segment id, or nil. If there are several, as a copy that
// somebody made, it prefers the one with more records, and then the one with the right name.
func (w *wreck) bestCopy(id uint64, pin *segment.Pin) (best *wreckFile) {
	for _, f := range w.found {
		isCopy := f.known && f.id == id && (pin == nil || f.Header.Salt == pin.Salt)
		if isCopy && (best == nil || w.isBetter(f, best, pin)) {
			best = f
		}
	}
	return best
}

// adopt gives f, whose header is lost, the header of segment id, if a group verifies with it.
func (w *wreck) adopt(f *wreckFile, id, salt uint64) bool {
	if f.traces == nil {
		w.reading(f, func() { f.traces = segment.FindTraces(f, f.size) })
	}
	if !slices.ContainsFunc(f.traces, func(t segment.Trace) bool { return t.Fits(salt) }) {
		return false
	}
	f.Header = segment.Header{Log: w.front.Log, ID: id, Salt: salt, Unit: w.unit(), Compat: segment.CompatReused} // it may be
	f.id, f.known, f.named, f.err = id, true, f.named && f.id == id, nil
	w.reading(f, func() { f.opens = f.ReadFirst(f.size) == nil })
	return true
}

// unit returns that of the log's segments: they have the same.
func (w *wreck) unit() int64 {
	for _, f := range w.found {
		if f.known {
			return f.Header.Unit
		}
	}
	return 8
}

// followSeals finds the headers that were lost and that only the seal of the segment before names.
func (w *wreck) followSeals() {
	for at := 0; at < len(w.files); at++ {
		f := w.files[at]
		if f.pin != nil || !slices.ContainsFunc(w.found, (*wreckFile).lostHeader) {
			continue
		}
		seal, ok := w.findSeal(f)
		if !ok {
			continue
		}
		for _, next := range w.found {
			if !next.lostHeader() || !w.adopt(next, seal.Next, seal.NextSalt) {
				continue
			}
			if next.opens && next.First.Prev.ID == f.id {
				f.pin = &next.First.Prev
			}
			w.files = slices.DeleteFunc(w.files, func(f *wreckFile) bool { return f.Path == next.Path })
			w.files = slices.Insert(w.files, slices.Index(w.files, f)+1, next)
			break
		}
	}
}

// findTorn finds the segments that a crash may have interrupted. The log syncs its segments in their
// order. So if a part of one was synced, no crash has damaged the opening of an earlier one.
func (w *wreck) findTorn() {
	isTorn := func(f *wreckFile) bool { return !f.opens && f.err == nil }
	at := slices.IndexFunc(w.files, isTorn)
	if at < 0 || w.front.Ended { // all of a checkpoint was synced
		return
	}
	synced := len(w.files) // segments before this one were synced
	for synced > at && !w.wasSynced(w.files[synced-1]) {
		synced--
	}
	if next := slices.IndexFunc(w.files[synced:], isTorn); next >= 0 {
		for _, f := range w.files[synced+next:] {
			f.torn = true
		}
	}
}

// findReset sets the first LSN. FRONT has another one if a reset has begun the log anew since FRONT was
// written. Only a reset begins a segment that is newer than FRONT with a lower LSN.
func (w *wreck) findReset() {
	if w.first = w.front.First; w.first == 0 || w.front.Ended {
		return
	}
	for at, f := range w.files {
		if f.id <= w.front.Newest {
			continue
		}
		if at == 0 && f.opens && f.First.Prev.ID == 0 || f.first != 0 && f.first < w.first {
			w.first = f.first
		}
	}
}

// findFirst sets first and below of all files. If the opening of a segment is lost, below may not be
// the LSN of the next record: a truncation began the segment.
func (w *wreck) findFirst() {
	below := LSN(0)
	for _, f := range slices.Backward(w.files) {
		f.first, f.below = w.firstIn(f), below
		if f.first != 0 && (below == 0 || f.first < below) {
			below = f.first
		}
	}
}

// endOf says why the log should go on after last, the last group that was found. isSealed: another
// segment followed. isCut: the file of the newest segment is missing or too short.
func (w *wreck) endOf(last segment.Group) (isSealed, isCut bool) {
	isClosed := last.Kind == segment.KindMark && last.Flags&segment.FlagClean != 0
	f := w.last
	if w.front.Ended || isClosed || f == nil {
		return false, false
	}
	return last.Kind == segment.KindSeal, f.id == w.front.Trimmed || f.err != nil || f.size < f.Header.Size
}

// hasBegun reports whether a live writer has begun the segment in the file name. findWreck has not
// found it begun.
func (w *wreck) hasBegun(name string) bool {
	if !w.cfg.Live {
		return false
	}
	f := w.look(name)
	return f != nil && f.opens
}
