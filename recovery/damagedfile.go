package recovery

import (
	"io"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file finds out what a file of a damaged log has.

// damagedFile is a file that may be a segment.
type damagedFile struct {
	segment.File
	id     uint64 // by its header or, if that is lost, by its name
	size   int64  // in bytes
	named  bool   // its name is that of the segment
	known  bool   // the header is, or what it had was found elsewhere
	opens  bool   // its first group verifies, so First is known
	blank  bool   // there are readable zeros in place of its first group
	hidden bool   // a bad sector hides its header, and that of its first group
	torn   bool   // a crash may have interrupted the first write to it, or to an earlier segment
	err    error  // why nothing can be read from it; nil: something may

	pin *segment.Pin // where a later segment or FRONT ends it; nil: nothing says that

	first LSN // the lowest that it names; 0: none, or the file ends no earlier segment
	below LSN // the lowest that a later segment names; 0: none does

	traces []segment.Trace // of a file without a header; nil: nobody has looked for them

	reached int64 // the end of the last group that a Rescue has found
}

// readHeader reads the header and the first group. Both may be damaged.
func (f *damagedFile) readHeader() error {
	buf := make([]byte, min(f.size, segment.HeaderSize))
	if _, err := f.ReadAt(buf, 0); err != nil && err != io.EOF {
		return err
	}
	h, err := segment.DecodeHeader(buf, f.Path)
	if err != nil {
		return err
	}
	f.named = f.named && h.ID == f.id
	f.Header, f.id, f.known = h, h.ID, true
	f.opens = f.ReadFirst(f.size) == nil
	return nil
}

// readUnreadable notes what a hole in the header means. It returns the error of that hole, or nil.
func (f *damagedFile) readUnreadable(holes *holeReader) error {
	err := holes.errorIn(0, segment.HeaderSize)
	if err == nil {
		return nil
	}
	var group [segment.GroupHeaderSize]byte
	_, readErr := holes.ReadAt(group[:], segment.HeaderSize)
	f.hidden = holes.errorIn(segment.HeaderSize, segment.HeaderSize+segment.GroupHeaderSize) != nil
	f.blank = readErr == nil && !f.hidden && group == [segment.GroupHeaderSize]byte{}
	return err
}

// lostHeader reports whether f has no valid header, but may have records.
func (f *damagedFile) lostHeader() bool { return !f.known && f.size > segment.HeaderSize }

// mayHideTraces reports whether f has the name of segment id, and bad sectors may hide all headers of its groups.
func (f *damagedFile) mayHideTraces(id uint64) bool {
	return f.lostHeader() && f.hidden && f.named && f.id == id
}

// isUnused reports whether f was made in advance, and never got a group.
func (f *damagedFile) isUnused() bool { return f.err == nil && !f.opens && f.first == 0 }

// limit returns the offset at which f ends: at pin, or at the end of the file. pin may be nil.
func (f *damagedFile) limit(pin *segment.Pin) int64 {
	if pin == nil {
		return f.size
	}
	return min(f.size, pin.Length)
}

// reading calls do while f can be read. If the file cannot be opened, it does nothing.
func (d *damagedDir) reading(f *damagedFile, do func()) {
	file, err := d.cfg.FS.Open(f.Path, vfs.ReadOnly)
	if err != nil {
		return
	}
	defer file.Close()
	f.ReaderAt = newHoleReader(file, f.Path)
	defer func() { f.ReaderAt = nil }()
	do()
}

// scan calls take for everything that verifies in f before pin, until it returns false. If pin is
// nil, scan goes on to the end of the file.
func (d *damagedDir) scan(f *damagedFile, pin *segment.Pin, take func(*segment.Scanner, segment.Step) bool) {
	d.reading(f, func() {
		var s segment.Scanner
		if s.Start(&f.File, f.limit(pin)); pin != nil {
			s.Between(0, pin.Last+1)
		}
		for {
			step := s.Next()
			if step == segment.StepEnd && !s.Resume() || step != segment.StepEnd && !take(&s, step) {
				return
			}
		}
	})
}

// findSeal returns the seal of f, wherever it is.
func (d *damagedDir) findSeal(f *damagedFile) (seal segment.Seal, ok bool) {
	if f.err != nil {
		return seal, false
	}
	d.scan(f, nil, func(s *segment.Scanner, step segment.Step) bool {
		if step == segment.StepFrame {
			seal, ok = segment.DecodeSeal(s.Frame())
		}
		return !ok
	})
	return seal, ok
}

// firstIn returns the lowest LSN that f names, and 0 if f ends no earlier segment: it has no record,
// or a crash may have interrupted the truncation that began it.
func (d *damagedDir) firstIn(f *damagedFile) (first LSN) {
	if f.torn {
		return 0
	}
	if f.opens || f.err != nil {
		return f.First.Base
	}
	d.scan(f, f.pin, func(s *segment.Scanner, step segment.Step) bool {
		if first = s.NextLSN(); step == segment.StepFrame {
			first = s.Frame().LSN
		}
		return first == 0
	})
	return first
}

// wasSynced reports whether anything proves that a group in f was synced.
func (d *damagedDir) wasSynced(f *damagedFile) bool {
	synced := f.pin != nil && provesOpening(f.pin.Durable)
	if !synced {
		d.reading(f, func() {
			c, err := new(segment.Scanner).Claims(&f.File, segment.HeaderSize, f.size)
			synced = err == nil && provesOpening(c.Durable)
		})
	}
	return synced
}

// isBetter reports whether f is to be read instead of the other file of the same segment.
func (d *damagedDir) isBetter(f, other *damagedFile, pin *segment.Pin) bool {
	more := d.records(f, pin) - d.records(other, pin)
	return more > 0 || more == 0 && f.named
}

// records returns how many records and metas verify in f before pin.
func (d *damagedDir) records(f *damagedFile, pin *segment.Pin) (n int) {
	d.scan(f, pin, func(s *segment.Scanner, step segment.Step) bool {
		if step == segment.StepFrame && (s.Frame().LSN != 0 || s.Frame().Type == segment.TypeMeta) {
			n++
		}
		return true
	})
	return n
}
