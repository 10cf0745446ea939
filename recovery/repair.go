package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Repair is a change that repairs one damage to a log and loses no record. [FindRepairs] returns it,
// and [Repair.Apply] makes it.
type Repair struct {
	Path   string // the file
	Offset int64  // in bytes
	Damage string // what does not verify there
	Action string // what Apply does

	// Guessed says that the repair makes a lost FRONT from the segments. That lacks the mark of a copy, and hides
	// a loss of the newest segments.
	Guessed bool

	write []byte           // new bytes at Offset
	to    string           // a path for the file that no other has
	front *frontfile.Front // the content of a new FRONT
}

// String returns path, offset, damage and action.
func (r Repair) String() string {
	return fmt.Sprintf("%s: at %d: %s: %s", r.Path, r.Offset, r.Damage, r.Action)
}

// FindRepairs returns the repairs that lose no record. They restore what the log also has elsewhere:
// a copy of a header, a slot of FRONT, a seal and its index, the name of a file. If flips is not 0,
// FindRepairs also looks for single flipped bits, in records of up to flips bytes. It then reads all
// segments. A damaged record of 64 KiB takes it half a second, and one of 512 KiB or more up to a
// minute.
//
// FindRepairs changes nothing. To repair the log, lock it, call [Repair.Apply] for each repair, and
// call FindRepairs again until it returns none, since a repair may reveal other damage. Of cfg
// FindRepairs uses FS and Dir. Its errors are those of [Rescue].
func FindRepairs(cfg Config, flips int64) ([]Repair, error) {
	if cfg.FS == nil {
		cfg.FS = vfs.OS()
	}
	d, err := readDamagedDir(cfg)
	if err == nil {
		err = d.newer
	}
	if err != nil {
		return nil, err
	}
	m := &mender{damagedDir: d, flips: flips}
	if m.misnamed(); len(m.found) == 0 {
		m.strays()
	}
	if len(m.found) > 0 {
		return m.found, nil // the others need the right paths
	}
	m.headers()
	m.seals()
	m.frontFile()
	if flips > 0 {
		m.bits()
	}
	return m.found, nil
}

// mender looks for repairs.
type mender struct {
	*damagedDir
	flips int64 // the most bytes of a record in which a flipped bit is looked for; 0: it is not
	found []Repair
}

func (m *mender) add(r Repair) { m.found = append(m.found, r) }

// opened calls look with the open file of f. A file that cannot be read has no repairs.
func (m *mender) opened(f *damagedFile, look func() error) {
	file, err := m.cfg.FS.Open(f.Path, vfs.ReadOnly)
	if err != nil {
		return
	}
	f.ReaderAt = file
	_ = look() // the bytes that cannot be read cannot be repaired either
	f.ReaderAt = nil
	_ = file.Close() // it was only read
}

// misnamed finds the segments whose files have wrong names. If another file has the right name, that
// one must be renamed first.
func (m *mender) misnamed() {
	for _, f := range m.files {
		if !f.known || f.named {
			continue
		}
		name := segment.Name(f.id)
		if slices.Contains(m.names, name) {
			m.displace(name, fmt.Sprintf("the file has the name of segment %d, which is in %s", f.id, filepath.Base(f.Path)))
		}
		m.rename(filepath.Base(f.Path), name, fmt.Sprintf("the file has segment %d, but not its name", f.id))
	}
}

// strays finds the files that no segment of the log is in, and whose names make Open refuse the log:
// those of other logs, and copies with a name like copy.seg.
func (m *mender) strays() {
	if m.front.First == 0 { // without FRONT it is not certain which log this is
		return
	}
	for _, name := range slices.Clone(m.names) {
		_, isName := segment.ParseName(name)
		switch {
		case filepath.Ext(name) != segment.Ext || segment.IsHidden(name):
		case !isName:
			m.displace(name, "the file has the name of no segment")
		case slices.Contains(m.foreign, filepath.Join(m.cfg.Dir, name)):
			m.displace(name, "the file is a segment of another log")
		}
	}
}

// displacedExt ends the name of a file that had the name of a segment, and was moved out of the way.
const displacedExt = ".displaced"

// displace moves a file out of the way.
func (m *mender) displace(name, damage string) {
	to := name + displacedExt
	for slices.Contains(m.names, to) {
		to += displacedExt
	}
	m.rename(name, to, damage)
}

// rename adds the repair that renames a file. From then on names and files have the new name.
func (m *mender) rename(name, to, damage string) {
	from, path := filepath.Join(m.cfg.Dir, name), filepath.Join(m.cfg.Dir, to)
	m.add(Repair{Path: from, Damage: damage, Action: "rename it to " + to, to: path})
	m.names[slices.Index(m.names, name)] = to
	for _, f := range m.files {
		if f.Path == from {
			f.Path = path
		}
	}
}

// headers finds the headers that have a damaged copy, or two.
func (m *mender) headers() {
	for _, f := range m.files {
		m.opened(f, func() error {
			var bad *segment.CorruptError
			if !errors.As(segment.VerifyHeader(f, f.Path), &bad) {
				return nil
			}
			if !f.known && m.flips > 0 {
				flip, ok, err := findHeaderFlip(f)
				if ok {
					m.flip(f, flip, "neither copy of the header verifies")
				}
				return err
			}
			isAdopted := m.front.Ready != 0 && f.id > m.front.Newest // a crash may tear a copy, and Open deals with that
			if f.known && !isAdopted && !f.mayNeedCopyAt(bad.Offset) {
				m.add(Repair{Path: f.Path, Offset: bad.Offset, Damage: bad.Reason, Action: "write it again", write: f.Header.Encode()[:segment.HeaderSize/2]})
			}
			return nil
		})
	}
}

// mayNeedCopyAt reports whether the copy of the header at off is valid, and no group proves the other one right.
func (f *damagedFile) mayNeedCopyAt(off int64) bool {
	_, err := segment.ReadHeader(io.NewSectionReader(f, off, segment.HeaderSize/2), f.Path, f.id)
	return err == nil && !f.opens
}

// seals finds the seals that are damaged.
func (m *mender) seals() {
	for at, f := range m.files[:max(0, len(m.files)-1)] {
		next := m.files[at+1]
		if !f.opens || f.pin == nil || !next.opens || next.First.Prev.ID != f.id {
			continue
		}
		m.opened(f, func() error {
			isHidden := newHoleReader(f.ReaderAt, f.Path).errorIn(f.pin.Length, f.size) != nil
			bad := &segment.CorruptError{Reason: "the seal cannot be read"}
			isDamaged := errors.As(f.VerifySeal(f.pin.Length, f.size), &bad)
			if !isDamaged && !isHidden {
				return nil
			}
			off, b, err := f.EncodeSeal(*f.pin, segment.Pin{ID: next.id, Salt: next.Header.Salt}, next.First.Time)
			end := off + int64(len(b))
			hadSeal := end == f.size || isDamaged && !sealIsUnfinished(end, f.size)
			if err == nil && hadSeal && f.scansTo(f.pin) {
				m.add(Repair{Path: f.Path, Offset: off, Damage: bad.Reason, Action: "write the seal again", write: b})
			}
			return err
		})
	}
}

// sealIsUnfinished reports whether a file of size bytes looks as if the write of a seal that ends at
// end is under way, or a crash has interrupted it. The segment then has no seal, which is no damage.
// The writer frees the space after the seal once that is synced. A seal that does not fit makes the
// file grow, one page at a time.
func sealIsUnfinished(end, size int64) bool {
	const page = 4096
	return size > end || size < end && size%page == 0
}

// scansTo reports whether all of f verifies up to pin. Only then may a seal say so.
func (f *damagedFile) scansTo(pin *segment.Pin) bool {
	var s segment.Scanner
	s.Start(&f.File, pin.Length)
	for s.Next() != segment.StepEnd {
	}
	return s.AtLimit() && s.Stop().Kind == segment.StopLimit && s.Chain() == pin.Chain
}

// frontFile finds damage to FRONT.
func (m *mender) frontFile() {
	path := filepath.Join(m.cfg.Dir, segment.FrontName)
	file, err := m.cfg.FS.Open(path, vfs.ReadOnly)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	r := Repair{Path: path, Damage: "the file is missing", Action: "make it again"}
	if err == nil {
		defer file.Close()
		var bad *segment.CorruptError
		if !errors.As(frontfile.Verify(file, path), &bad) {
			return
		}
		r.Offset, r.Damage = bad.Offset, bad.Reason
	}
	if m.front.First != 0 {
		r.Action, r.front = "write it again", &m.front
		m.add(r)
		return
	}
	if err == nil && m.flips > 0 {
		if flip, ok, _ := findFrontFlip(file); ok {
			m.flip(&damagedFile{File: segment.File{ReaderAt: file, Path: path}}, flip, "neither slot verifies")
			return
		}
	}
	if r.front = m.decidedFront(); r.front != nil {
		r.Guessed = true
		r.Action += " from the segments: records that a truncation had dropped may be back, and nothing shows whether a newer segment is missing too"
		m.add(r)
	}
}

// decidedFront returns a new FRONT if the segments say all that it must have: the log begins with a
// segment that follows nothing, has all later ones, and the newest one was closed or has its full
// size. Otherwise it returns nil.
func (m *mender) decidedFront() *frontfile.Front {
	used := m.files
	for len(used) > 0 && used[len(used)-1].isUnused() {
		used = used[:len(used)-1]
	}
	isBroken := func(f *damagedFile) bool { return f.err != nil || !f.opens }
	if len(used) == 0 || slices.ContainsFunc(used, isBroken) || used[0].First.Prev.ID != 0 {
		return nil
	}
	first, last := used[0], used[len(used)-1]
	front := &frontfile.Front{Log: first.Header.Log, First: first.First.Base, Oldest: first.id, Newest: last.id}
	if last.size < last.Header.Size {
		if m.files[len(m.files)-1].id > last.id+1 || !m.isClosed(last) { // Close leaves at most the next file
			return nil
		}
		front.Trimmed, front.Length = last.id, last.size
	}
	for _, f := range used {
		m.scan(f, nil, func(s *segment.Scanner, _ segment.Step) bool {
			frame := s.Frame()
			if front.Codecs |= frame.Codec; frame.LSN != 0 {
				front.Key = segment.KeyOf(frame.Codec, frame.Data)
			}
			return true
		})
	}
	return front
}

// isClosed reports whether f ends with the mark of Close.
func (m *mender) isClosed(f *damagedFile) (closed bool) {
	m.scan(f, nil, func(s *segment.Scanner, step segment.Step) bool {
		if step == segment.StepGroup {
			end, _ := s.GroupEnd()
			closed = isMarkOfClose(s.Group()) && end == f.size
		}
		return true
	})
	return closed
}

// bits finds the bits of segments that, flipped back, make the checksums right.
func (m *mender) bits() {
	for _, f := range m.files {
		if f.known && f.err == nil {
			m.opened(f, func() error { return m.bitsIn(f) })
		}
	}
}

// bitsIn looks for a flipped bit at each place of f that does not verify.
func (m *mender) bitsIn(f *damagedFile) error {
	return f.FindFlips(f.limit(f.pin), m.flips, func(flip segment.Flip, damage error) { m.flip(f, flip, reasonOf(damage)) })
}

// reasonOf returns the reason of a CorruptError.
func reasonOf(err error) string {
	var bad *segment.CorruptError
	if errors.As(err, &bad) {
		return bad.Reason + fmt.Sprintf(" %016x, want %016x", bad.Stored, bad.Computed)
	}
	return err.Error()
}

// flip adds the repair of a bit in f.
func (m *mender) flip(f *damagedFile, flip segment.Flip, damage string) {
	var b [1]byte
	if _, err := f.ReadAt(b[:], flip.Off); err != nil {
		return
	}
	m.add(Repair{Path: f.Path, Offset: flip.Off, Damage: damage,
		Action: fmt.Sprintf("change the byte from %02x to %02x, since one bit was flipped", b[0], b[0]^flip.Mask), write: []byte{b[0] ^ flip.Mask}})
}

// Apply makes the change durable. The caller holds the lock of the log. Before Apply writes over
// bytes, it passes them to save, which makes them durable elsewhere. If Apply is interrupted,
// nothing is worse than before, and [FindRepairs] finds what is left to do.
func (r Repair) Apply(cfg Config, save func(path string, off int64, old []byte) error) error {
	if cfg.FS == nil {
		cfg.FS = vfs.OS()
	}
	if r.to != "" {
		err := cfg.FS.RenameNew(r.Path, r.to)
		if err == nil { // a power loss must not keep only the next rename
			err = cfg.FS.SyncDir(cfg.Dir)
		}
		return err
	}
	old, err := r.old(cfg.FS)
	if err == nil && len(old) > 0 {
		err = save(r.Path, r.Offset, old)
	}
	if err != nil {
		return err
	}
	if r.front != nil {
		return frontfile.Create(cfg.FS, cfg.Dir, r.Path, *r.front)
	}
	return writeSynced(cfg.FS, r.Path, r.write, r.Offset)
}

// old returns the bytes that the repair changes.
func (r Repair) old(fsys vfs.FS) ([]byte, error) {
	file, err := fsys.Open(r.Path, vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) && r.front != nil {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	off, n := r.Offset, int64(len(r.write))
	if r.front != nil {
		off, n = 0, frontfile.Size
	}
	b := make([]byte, n)
	got, err := file.ReadAt(b, off)
	if err == io.EOF {
		err = nil // the file ends there
	}
	return b[:got], err
}
