package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file gets each file of the new checkpoint into the target.
//
// Beside a live writer only sealed segments are linked. The writer changes them no more, reuses no
// file that has another name, and the seal proves them durable. A link to another segment would
// keep the writer from sealing it. If the writer has reused a file meanwhile, the staged one does
// not verify.
//
// A copy is made with reads and writes. io.Copy between two os.Files would let XFS and btrfs share the blocks.

// errNoSidecar says that the source lacks the file that its meta names. A program removes that file
// once a newer meta names another one.
var errNoSidecar = fmt.Errorf("%w: the meta names a file that is missing", segment.ErrCorrupt)

// stageSidecar stages the file that the meta of img names, unless the target has it.
func (t *target) stageSidecar(img *image) error {
	sidecar := t.src.Sidecar
	if sidecar.Named == nil || len(img.parts) == 0 {
		return nil
	}
	c, err := t.scanFile(t.src.FS, t.src.Dir, img.front.End, img.front.First)
	if err != nil {
		return err
	}
	var meta []byte
	if m, err := t.src.Codec.DecodeMeta(c.codec, c.meta); err != nil {
		return codec.At(err, t.src.Dir, 0, 0)
	} else if m != nil {
		meta = m.Data
	}
	name, ok := sidecar.Named(meta)
	if !ok {
		return nil
	}
	if name != filepath.Base(name) || !sidecar.Is(name) {
		return fmt.Errorf("the meta names %q, which is not the name of a sidecar: %w", name, fs.ErrInvalid)
	}
	img.sidecar = name
	verify := func(f *file) error { return sidecar.Verify(name, io.NewSectionReader(f, 0, f.size)) }
	if t.staged[name] || t.keeps(name, verify) {
		return nil
	}
	path := filepath.Join(t.src.Dir, name)
	err = t.read(t.src.FS, path, func(f *file) error { return t.stage(name, f, f.size, true, verify) })
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s", errNoSidecar, path)
	}
	if vfs.IsUnreadable(err) {
		return cmp.Or(t.blameSidecar(path), err)
	}
	return err
}

// blameSidecar returns an error if the disk cannot read the sidecar at path. No repair of the log helps there.
func (t *target) blameSidecar(path string) error {
	err := t.read(t.src.FS, path, func(f *file) error {
		_, err := io.Copy(io.Discard, io.NewSectionReader(f, 0, f.size))
		return err
	})
	if !vfs.IsUnreadable(err) {
		return nil
	}
	return fmt.Errorf("%w: %w: if that lasts, let the program replace that file, as a new snapshot does", segment.ErrUnreadable, err)
}

// stageSegment stages the segment that ends at end, unless the target has it that far.
func (t *target) stageSegment(end segment.Pin) error {
	name := segment.Name(end.ID)
	if had := t.verified[name]; had.Salt == end.Salt && had.Length >= end.Length {
		return nil
	}
	if t.staged[name] {
		t.drop(name)
	}
	if t.keeps(name, t.verifier(end, t.front.First)) {
		return nil
	}
	return t.read(t.src.FS, segment.Path(t.src.Dir, end.ID), func(f *file) error {
		s, err := t.head(f, end)
		if err != nil {
			return err
		}
		err = t.stageWhole(f, s, end)
		if errors.Is(err, segment.ErrUnreadable) {
			err = t.stageGroups(f, s, end)
		}
		isBad := errors.Is(err, segment.ErrUnreadable) || errors.Is(err, segment.ErrCorrupt)
		if !isBad || s.First.Base >= t.front.First {
			return err
		}
		if again := t.stageLive(f, s, end); !errors.Is(again, segment.ErrCorrupt) { // otherwise err names the cause
			return again
		}
		return err
	})
}

// firstNeeded returns the first record that a staged segment must have. If the file replaces one of the earlier
// checkpoint, that checkpoint needs its records until the new one counts.
func (t *target) firstNeeded(end segment.Pin) segment.LSN {
	if end.ID == t.old.End.ID {
		return min(t.old.First, t.front.First)
	}
	return t.front.First
}

// stageWhole links or copies the segment s in f.
func (t *target) stageWhole(f *file, s *segment.File, end segment.Pin) error {
	_, _, sealed, err := s.ReadSeal(end.Length, f.size)
	if err != nil {
		return err
	}
	verify := t.verifier(end, t.firstNeeded(end))
	if sealed {
		return t.stage(segment.Name(end.ID), f, f.size, true, verify)
	}
	return t.stage(segment.Name(end.ID), f, max(end.Length, s.First.Step), !t.src.Live, verify)
}

// stageGroups copies a segment that may have a bad sector outside of its groups. The copy has a new header, and no seal.
func (t *target) stageGroups(f *file, s *segment.File, end segment.Pin) error {
	from := f.with(spliced{bytes.NewReader(s.Header.Encode()), segment.HeaderSize, f})
	return t.stage(segment.Name(end.ID), from, max(end.Length, s.First.Step), false, t.verifier(end, t.firstNeeded(end)))
}

// stageLive is stageGroups for a segment whose dropped records may be damaged or unreadable. The copy has zeros for a bad
// sector. If the earlier checkpoint ends in that segment and is sound, the copy begins with its bytes.
func (t *target) stageLive(f *file, s *segment.File, end segment.Pin) error {
	name := segment.Name(end.ID)
	from := spliced{bytes.NewReader(s.Header.Encode()), segment.HeaderSize, new(vfs.Holes).Around(f)}
	stage := func() error {
		return t.stage(name, f.with(from), max(end.Length, s.First.Step), false, t.verifier(end, t.front.First))
	}
	if end.ID != t.old.End.ID {
		return stage()
	}
	if _, err := t.scanFile(t.lock, t.dir, t.old.End, t.old.First); errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return stage()
	}
	return t.read(t.lock, t.path(name), func(earlier *file) error {
		from.head, from.size = earlier, t.old.End.Length
		return stage()
	})
}

// spliced has the first size bytes of head, and the later ones of rest.
type spliced struct {
	head io.ReaderAt
	size int64
	rest io.ReaderAt
}

func (s spliced) ReadAt(p []byte, off int64) (n int, err error) {
	if off < s.size {
		n, err = s.head.ReadAt(p[:min(int64(len(p)), s.size-off)], off)
	}
	if err != nil || n == len(p) {
		return n, err
	}
	m, err := s.rest.ReadAt(p[n:], off+int64(n))
	return n + m, err
}

// verifier returns the test for the target's copy of the segment that ends at end. It needs no record before first.
func (t *target) verifier(end segment.Pin, first segment.LSN) func(*file) error {
	return func(f *file) error {
		c, err := t.scan(f, end, first)
		if err := cmp.Or(err, f.lostHeader); err != nil {
			return err
		}
		name := segment.Name(end.ID)
		if meta := codec.Visible(c.codec, c.meta); kind.Of(meta) != kind.Plain {
			t.metas[name] = meta
		}
		t.verified[name] = end
		return nil
	}
}

// keeps reports whether the target has a sound file with that name, which is no forbidden link.
func (t *target) keeps(name string, verify func(*file) error) bool {
	_, had := slices.BinarySearch(t.had, name)
	return had && (t.mayLink(name) || !t.isLinked(name)) && t.read(t.lock, t.path(name), verify) == nil
}

// mayLink reports whether the target may share the file with that name. A link has the permissions of the source's file.
// Those may rely on a private directory.
func (t *target) mayLink(name string) bool {
	return t.src.MayLink && !(vfs.IsShared(t.lock, t.dir) && vfs.IsShared(t.src.FS, filepath.Join(t.src.Dir, name)))
}

// isLinked reports whether the source and the target have the same file under that name.
func (t *target) isLinked(name string) bool {
	ours := infoOf(t.lock, t.path(name))
	return ours.Links > 1 && ours.ID == infoOf(t.src.FS, filepath.Join(t.src.Dir, name)).ID
}

// infoOf returns the zero value after an error. A caller that needs the file meets that error again.
func infoOf(fsys vfs.FS, path string) vfs.Info {
	f, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return vfs.Info{}
	}
	defer f.Close() // it was not even read
	info, _ := f.Stat()
	return info
}

// stage links from to the temporary name for name if from is final, and if it may and can. Otherwise it copies size
// bytes. After nil, the staged file is verified, and its bytes are durable.
func (t *target) stage(name string, from *file, size int64, final bool, verify func(*file) error) (err error) {
	temp := t.temp(name)
	t.staged[name] = true
	if final && t.mayLink(name) && t.src.FS.Link(from.path, temp) == nil {
		t.linked++
	} else {
		t.copied++
		err = t.copy(from, size, temp)
	}
	if err == nil {
		err = t.read(t.lock, temp, func(f *file) error {
			f.path = from.path
			return verify(f)
		})
	}
	if err != nil {
		t.drop(name)
	}
	return err
}

// blamed tells a bad sector in its file from an I/O error of the target.
type blamed struct{ *file }

func (f blamed) ReadAt(p []byte, off int64) (int, error) {
	n, err := vfs.ReadUpToHole(f.file, p, off)
	if vfs.IsUnreadable(err) {
		err = &segment.UnreadableError{Path: f.path, Offset: off + int64(n), Err: err}
	}
	return n, err
}

// copyChunk is how many bytes are copied at a time.
const copyChunk = 1 << 20

// copy writes size bytes of from, or all that it has, to a new file at path, and syncs that.
func (t *target) copy(from *file, size int64, path string) error {
	to, err := t.lock.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(io.NewOffsetWriter(to, 0), io.NewSectionReader(blamed{from}, 0, size), make([]byte, min(copyChunk, size+1)))
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}
