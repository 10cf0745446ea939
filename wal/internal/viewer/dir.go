package viewer

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file reads the directory.

// dirState is the state of the directory at one look.
type dirState struct {
	at      time.Time      // when the look began
	listed  time.Time      // modification time of the directory: see [vfs.FS]; zero: unknown
	settled bool           // each later change of the directory will change listed
	ids     []uint64       // of the segments, rising
	front   []byte         // the file FRONT
	newer   []newerSegment // after Viewer.last, rising
}

// newerSegment is a segment after the last one that readers see. Most often it is empty: the writer
// makes it before it needs it.
type newerSegment struct {
	id uint64
	segment.File
	begun bool // it has a group: Header and First are set
}

// sameSegment reports whether a and b are the same segment in the same state.
func sameSegment(a, b newerSegment) bool {
	return a.id == b.id && a.begun == b.begun && a.Header.Salt == b.Header.Salt
}

// remember keeps s for the next look.
func (v *Viewer) remember(s dirState) {
	s.newer = slices.DeleteFunc(s.newer, func(n newerSegment) bool { return n.id <= v.last })
	v.saw = s
}

// settledAfter is far longer than the step of a file system's clock. Within one step, two changes
// of the directory get the same modification time, so that a look could miss the second one.
const settledAfter = 100 * time.Millisecond

// settled reports whether a change from now on gets another modification time than at.
func settled(at time.Time) bool {
	step := settledAfter
	if at.Nanosecond() == 0 { // the file system may have a step of one or two seconds
		step += 2 * time.Second
	}
	return time.Since(at) > step
}

// readDir reads the directory. It lists the names only if they may have changed.
func (v *Viewer) readDir() (dirState, error) {
	s := dirState{at: time.Now(), ids: v.saw.ids}
	if at, known := v.cfg.FS.ListedAt(v.cfg.Dir); known {
		s.listed, s.settled = at, settled(at)
	}
	changed := v.mayHaveChanged(s)
	var err error
	if !changed {
		err = v.readNewer(&s)
		changed = !s.settled && slices.ContainsFunc(s.newer, func(n newerSegment) bool { return n.begun }) // the writer may have made more segments since
	}
	if changed && err == nil {
		if err = v.list(&s); err == nil {
			err = v.readNewer(&s)
		}
	}
	if err == nil {
		err = v.readFront(&s)
	}
	return s, err
}

// mayHaveChanged reports whether the names must be listed again. Before the directory is settled, a
// look may skip the list if it knows a newer segment: the log goes on in that one first.
func (v *Viewer) mayHaveChanged(s dirState) bool {
	if s.listed.IsZero() || !s.listed.Equal(v.saw.listed) {
		return true
	}
	if s.settled {
		return !v.saw.settled
	}
	return len(v.saw.newer) == 0
}

func (v *Viewer) list(s *dirState) error {
	names, err := v.cfg.FS.List(v.cfg.Dir)
	s.ids = nil
	for _, name := range names {
		if id, ok := segment.ParseName(name); ok {
			s.ids = append(s.ids, id)
		}
	}
	return err
}

func (v *Viewer) readFront(s *dirState) error {
	file, err := v.cfg.FS.Open(filepath.Join(v.cfg.Dir, segment.FrontName), vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer file.Close()
	s.front, err = readUpTo(new(vfs.Holes).Around(file), 0, frontfile.Size) // one slot is enough
	return err
}

// readUpTo returns n bytes of file from off on, or fewer if the file ends before.
func readUpTo(file io.ReaderAt, off int64, n int) ([]byte, error) {
	b := make([]byte, n)
	got, err := file.ReadAt(b, off)
	if err == io.EOF {
		err = nil
	}
	return b[:got], err
}

// readNewer sets s.newer. Before the first examination it reads nothing, since v.last is not known.
func (v *Viewer) readNewer(s *dirState) error {
	s.newer = nil
	for at := len(s.ids) - 1; at >= 0 && s.ids[at] > v.last && !v.saw.at.IsZero(); at-- {
		n, err := v.readHead(s.ids[at])
		if err != nil {
			return err
		}
		s.newer = append(s.newer, n)
	}
	slices.Reverse(s.newer)
	return nil
}

// readHead reads the beginning of segment id.
func (v *Viewer) readHead(id uint64) (newerSegment, error) {
	n := newerSegment{id: id}
	n.Path = segment.Path(v.cfg.Dir, id)
	file, err := v.cfg.FS.Open(n.Path, vfs.ReadOnly)
	if err != nil {
		return n, err
	}
	defer file.Close()
	if b, err := readUpTo(file, segment.HeaderSize, segment.GroupHeaderSize); err != nil || len(bytes.Trim(b, "\x00")) == 0 {
		return n, err // the segment is empty
	}
	n.ReaderAt = file
	info, err := file.Stat()
	if err == nil {
		n.Header, err = segment.ReadHeader(file, n.Path, id)
	}
	if err == nil {
		err = n.ReadFirst(info.Size)
	}
	n.begun = err == nil
	if errors.Is(err, segment.ErrCorrupt) { // the writer is writing the first group, or has died
		err = nil
	}
	return n, err
}
