package redo

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Dir is the name of the journal's directory in the root.
const Dir = "journal"

const (
	metaName = kind.JournalPrefix
	Meta     = metaName + "1" // of a journal

	// The kinds of record.
	KindWrite  = 1
	KindCancel = 2

	headSize = 1 + 8 + 2 // bytes before the name
)

// IsJournal reports whether a log with this meta is a journal, of any version.
func IsJournal(meta []byte) bool { return bytes.HasPrefix(meta, []byte(metaName)) }

// Target names a segment. The salt tells it from a segment of another log at the same path.
type Target struct {
	Name string // below the root, with slashes
	Salt uint64
}

// Record returns the start of a record about t.
func (t Target) Record(kind byte) []byte {
	b := append(make([]byte, 0, headSize+len(t.Name)+8), kind)
	b = binary.LittleEndian.AppendUint64(b, t.Salt)
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(t.Name))), t.Name...)
}

// Compare orders targets by their names.
func (t Target) Compare(other Target) int { return cmp.Compare(t.Name, other.Name) }

// Path returns where the segment was when the journal in root got its records.
func (t Target) Path(root string) string { return filepath.Join(root, filepath.FromSlash(t.Name)) }

// IsAt reports whether the file at path, which has the salt of t, is t and no copy of it. Links or another
// spelling may lead to it, and its directory may have been renamed.
func (t Target) IsAt(fsys vfs.FS, root, path string) bool {
	was := t.Path(root)
	switch {
	case was == path:
		return true
	case filepath.Base(was) != filepath.Base(path):
		return false
	}
	realWas, realPath := vfs.RealPath(fsys, was), vfs.RealPath(fsys, path)
	if vfs.IsSame(fsys, filepath.Dir(realWas), filepath.Dir(realPath)) { // a copy by hard links has the same file in another directory
		return true
	}
	salt, err := saltAt(fsys, was, func() []Target { return []Target{t} })
	return errors.Is(err, fs.ErrNotExist) || err == nil && salt != t.Salt
}

// IsIn reports whether file is the segment t. A file with a damaged header counts, since a repair may save it.
// If the header cannot be read, the opening group must be that of t, or missing. Otherwise the error is that of the header.
func (t Target) IsIn(file io.ReaderAt) (bool, error) {
	salt, err := SaltOf(file)
	if errors.Is(err, segment.ErrCorrupt) || vfs.IsUnreadable(err) && (t.opens(file) || isUnopened(file)) {
		return true, nil
	}
	return salt == t.Salt, err
}

// isMissing reports whether the place of t certainly has no file, or another segment.
func (t Target) isMissing(fsys vfs.FS, root string) bool {
	file, err := fsys.Open(t.Path(root), vfs.ReadOnly)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer file.Close() // it was only read
	found, err := t.IsIn(file)
	return err == nil && !found
}

// opens reports whether the opening group in file is that of t.
func (t Target) opens(file io.ReaderAt) bool {
	id, _ := segment.ParseName(filepath.Base(t.Name))
	s := segment.File{ReaderAt: file}
	return s.RebuildHeader(segment.LogID{}, id, t.Salt, math.MaxInt64)
}

// isUnopened reports whether the segment in file has no opening group, so that no write can destroy a record.
func isUnopened(file io.ReaderAt) bool {
	var group [segment.GroupHeaderSize]byte
	_, err := file.ReadAt(group[:], segment.HeaderSize)
	return err == nil && group == [len(group)]byte{}
}

// SaltOf returns the salt in the header of a segment.
func SaltOf(file io.ReaderAt) (uint64, error) {
	b := make([]byte, segment.HeaderSize)
	n, holes, err := vfs.ReadAround(file, b, 0)
	if err != nil && err != io.EOF {
		return 0, err
	}
	h, err := segment.DecodeHeader(b[:n], "")
	if holes != nil && errors.Is(err, segment.ErrCorrupt) {
		return 0, holes[0].Err
	}
	return h.Salt, err
}

// saltAmong is SaltOf for the segment at path. If the header cannot be read, it tries the salts of the targets.
// It returns 0 if the file is none of them.
func saltAmong(file io.ReaderAt, path string, targets func() []Target) (uint64, error) {
	salt, cause := SaltOf(file)
	if !vfs.IsUnreadable(cause) {
		return salt, cause
	}
	var unknown error
	for _, t := range targets() {
		if filepath.Base(t.Name) != filepath.Base(path) {
			continue
		}
		isAtPath := strings.HasSuffix(filepath.ToSlash(path), "/"+t.Name)
		if t.opens(file) || isAtPath && isUnopened(file) {
			return t.Salt, nil
		}
		if isAtPath {
			unknown = &segment.UnreadableError{Path: path, Err: cause}
		}
	}
	return 0, unknown
}

// Extent is adjacent bytes of a segment.
type Extent struct {
	Off  int64
	Data []byte
}

// End returns the offset after e.
func (e Extent) End() int64 { return e.Off + int64(len(e.Data)) }

// Joins reports whether a write at off leaves no gap in e.
func (e Extent) Joins(off int64) bool { return e.Off <= off && off <= e.End() }

// Write writes p at off, which e joins.
func (e *Extent) Write(p []byte, off int64) {
	n := copy(e.Data[off-e.Off:], p)
	e.Data = append(e.Data, p[n:]...)
}

// Within returns the part of e from off to end.
func (e Extent) Within(off, end int64) Extent {
	if off, end = max(off, e.Off), min(end, e.End()); off < end {
		return Extent{off, e.Data[off-e.Off : end-e.Off]}
	}
	return Extent{}
}

// Writes has the writes that the records of a journal ask for. The zero value has none.
type Writes struct {
	Bytes int64 // of all records, also the cancelled ones

	bySalt map[uint64]map[Target][]Extent // copies of a segment share its salt
}

// To returns the writes to t, in their order.
func (r *Writes) To(t Target) []Extent { return r.bySalt[t.Salt][t] }

// Targets returns the segments that have writes, sorted by name.
func (r *Writes) Targets() (list []Target) {
	for _, copies := range r.bySalt {
		list = slices.AppendSeq(list, maps.Keys(copies))
	}
	slices.SortFunc(list, Target.Compare)
	return list
}

func (r *Writes) set(t Target, writes []Extent) {
	if r.bySalt == nil {
		r.bySalt = map[uint64]map[Target][]Extent{}
	}
	if r.bySalt[t.Salt] == nil {
		r.bySalt[t.Salt] = map[Target][]Extent{}
	}
	r.bySalt[t.Salt][t] = writes
}

// Add decodes a record, and adds it. It copies the bytes.
func (r *Writes) Add(record []byte) error {
	r.Bytes += int64(len(record))
	if len(record) < headSize || len(record) < headSize+int(binary.LittleEndian.Uint16(record[9:])) {
		return errors.New("the record ends within its head")
	}
	end := headSize + int(binary.LittleEndian.Uint16(record[9:]))
	t, rest := Target{string(record[headSize:end]), binary.LittleEndian.Uint64(record[1:])}, record[end:]
	switch kind := record[0]; {
	case !filepath.IsLocal(t.Name) || !strings.HasSuffix(t.Name, segment.Ext):
		return fmt.Errorf("the record names %.100q, want a segment below the root", t.Name)
	case kind == KindCancel && len(rest) == 0:
		delete(r.bySalt[t.Salt], t)
		return nil
	case kind != KindWrite || len(rest) <= 8 || binary.LittleEndian.Uint64(rest) > math.MaxInt64/2:
		return fmt.Errorf("the record of kind %d with %d bytes is not valid", kind, len(record))
	}
	off, all := int64(binary.LittleEndian.Uint64(rest)), r.To(t)
	if len(all) == 0 || !all[len(all)-1].Joins(off) {
		all = append(all, Extent{Off: off})
	}
	all[len(all)-1].Write(rest[8:], off)
	r.set(t, all)
	return nil
}

// Read adds the records of the journal in dir from an LSN on, and returns the next LSN.
func (r *Writes) Read(log Log, dir string, next segment.LSN) (segment.LSN, error) {
	switch got := log.Meta(); {
	case !IsJournal(got):
		return next, fmt.Errorf("%w: %s has another log than a journal", segment.ErrCorrupt, dir)
	case string(got) != Meta:
		return next, fmt.Errorf("%w: %s has the format %.20q, want %q", segment.ErrVersion, dir, got, Meta)
	}
	for data, err := range log.Data(next) {
		if err != nil {
			return next, err
		}
		if err := r.Add(data); err != nil {
			return next, &segment.CorruptError{Path: dir, LSN: next, Reason: err.Error()}
		}
		next++
	}
	return next, nil
}
