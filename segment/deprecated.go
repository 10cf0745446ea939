package segment

import "io"

// ReadFirst reads the opening step of a segment of size bytes.
//
// Deprecated: Use [File.ReadFirst].
func ReadFirst(r io.ReaderAt, path string, h Header, size int64) (First, error) {
	return (&File{ReaderAt: r, Path: path, Header: h}).readFirst(size)
}

// ReadSeal reads the seal after the segment's end.
//
// Deprecated: Use [File.ReadSeal].
func ReadSeal(r io.ReaderAt, path string, h Header, first First, end, size int64) (seal Seal, x *Index, ok bool, err error) {
	return (&File{r, path, h, first}).ReadSeal(end, size)
}

// Locate returns where a [Pin] can end the segment after record lsn.
//
// Deprecated: Use [File.Locate].
func Locate(r io.ReaderAt, path string, h Header, first First, limit int64, lsn LSN) (end int64, chain uint64, err error) {
	return (&File{r, path, h, first}).Locate(limit, lsn)
}

// BuildIndex scans the segment up to end and returns its index. If bytes before end do not verify,
// the error is a [CorruptError].
//
// Deprecated: Use [File.BuildIndex], which passes damage.
func BuildIndex(r io.ReaderAt, path string, h Header, first First, end int64) (*Index, error) {
	x := new(Index)
	var s Scanner
	s.Start(&File{r, path, h, first}, end)
	for step := s.Next(); step != StepEnd; step = s.Next() {
		if f := s.Frame(); step == StepFrame && f.LSN != 0 {
			x.Add(uint32(f.LSN-first.Base), f.Off)
		}
	}
	if s.off != end {
		return nil, s.stop.Err
	}
	return x, nil
}

// FindFlip looks for one flipped bit in the header of a group at x. If lsn is not 0, it looks in the
// frame at x instead: lsn is the LSN that a record has there, and end is the end of the group. It
// looks into the data of a frame only if that has at most 4 KiB. The error is that of r.
//
// Deprecated: Use [Scanner.FindFlip].
func FindFlip(r io.ReaderAt, h Header, x int64, lsn LSN, end int64) (f Flip, ok bool, err error) {
	d := damage{file: &File{ReaderAt: r, Header: h}, off: x, lsn: lsn, limit: 4 << 10}
	if lsn == 0 {
		f, ok, err = d.inGroupHeader()
	} else if d.bound, err = endOf(r, x, end); err == nil {
		f, ok, err = d.inFrame()
	}
	if ok {
		var b []byte
		if b, err = d.read(f.Off, 1); err == nil {
			f.Byte = b[0] ^ f.Mask
			return f, true, nil
		}
	}
	if err == io.EOF {
		err = nil
	}
	return Flip{}, false, err
}

// endOf returns end, or the end of r if that is between off and end.
func endOf(r io.ReaderAt, off, end int64) (int64, error) {
	n, err := io.Copy(io.Discard, io.NewSectionReader(r, off, max(0, end-off)))
	return off + n, err
}

// Flipped is a file that has Byte at Off. So it reads the same before and after a repair of the bit
// that [FindFlip] has found.
//
// Deprecated: Use [Scanner.FindFlip], which corrects the bit for the rest of its scan.
type Flipped struct {
	io.ReaderAt
	Flip
}

// ReadAt reads from the file, except for the byte at f.Off.
func (f Flipped) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.ReaderAt.ReadAt(p, off)
	if at := f.Off - off; at >= 0 && at < int64(n) {
		p[at] = f.Byte
	}
	return n, err
}

// WriteRecord writes a group of one record. It copies data, and ignores piece.
//
// Deprecated: Use [AppendDraft] and [Writer.Write].
func (w *Writer) WriteRecord(data []byte, piece int64) error {
	return w.Write(AppendDraft(w.room(), TypeRecord, false, data))
}

// UseDirect asks for writes past the page cache. No file has them, so it does what SyncsFollow does.
//
// Deprecated: Use [Writer.SyncsFollow].
func (w *Writer) UseDirect() { w.SyncsFollow() }

// Block returns the alignment of writes past the page cache. It is 0: the file has none.
//
// Deprecated: [Writer.Write] needs no alignment.
func (w *Writer) Block() int { return 0 }

// SyncSpan returns the blocks that a write of n bytes past the page cache covers. ok is false: the
// file has no such writes.
//
// Deprecated: Use [Writer.Write] and [Writer.Sync].
func (w *Writer) SyncSpan(n int) (from, to int64, ok bool) { return 0, 0, false }

// WriteSync writes a group and returns when it is durable. It ignores image and from. The error is
// a [SyncError].
//
// Deprecated: Use [Writer.Write] and [Writer.Sync].
func (w *Writer) WriteSync(drafts, image []byte, from int64) error {
	if err := w.Write(drafts); err != nil {
		return syncError(err)
	}
	return w.Sync()
}
