package segment

// This file verifies seals, and writes them again. Section 6.

// VerifySeal verifies the seal of a segment that ends at end. It returns a [CorruptError] if there
// is a seal, or was one, and a part of it does not verify, the index included. Many segments have
// none, for example after a crash. The file has size bytes. Any other error is that of the file.
func (f *File) VerifySeal(end, size int64) error {
	seal, x, ok, err := f.ReadSeal(end, size)
	if err != nil || ok && (x != nil || seal.index != indexSparse) {
		return err
	}
	off := align(end, f.Header.Unit)
	bad := &CorruptError{Path: f.Path, Offset: off, Reason: "the seal does not verify"}
	if ok {
		bad.Reason = "the index in the seal does not verify"
		return bad
	}
	if off+GroupHeaderSize > size {
		return nil
	}
	var s Scanner
	s.StartAt(f, size, off, 0, scanChunk)
	if s.Next() == StepGroup {
		if s.Group().Kind == KindSeal {
			return bad
		}
		return nil // a group that a truncation has dropped
	}
	s.StartAt(f, size, off+GroupHeaderSize, 0, scanChunk)
	if s.nextIs(typeSeal) {
		if seal, ok := decodeSeal(s.Frame().Data); ok && seal.Length == end {
			return bad // only its header is damaged
		}
	}
	return s.readError()
}

// EncodeSeal returns the offset and the bytes of the seal for a segment that ends at end, where the
// segment next begins. It scans the segment for the index. now is in nanoseconds since 1970.
func (f *File) EncodeSeal(end, next Pin, now int64) (off int64, b []byte, err error) {
	x, err := f.BuildIndex(end.Length)
	if err != nil {
		return 0, nil, err
	}
	off = align(end.Length, f.Header.Unit)
	w := &Writer{head: f.Header, path: f.Path, off: off, synced: off, chain: end.Chain, base: f.First.Base, next: end.Last + 1, index: x}
	b = w.sealDrafts(next, now)
	w.finishGroup(&Group{Kind: KindSeal}, b, nil)
	return off, b, nil
}

// sealDrafts returns the group of the seal, with room for its header.
func (w *Writer) sealDrafts(next Pin, now int64) []byte {
	s := Seal{Length: w.off, chain: w.chain, Last: w.next - 1, Records: uint64(w.next - w.base),
		Next: next.ID, NextSalt: next.Salt, time: now, index: indexSparse}
	data, entries := s.encode(), w.index.AppendTo(nil)
	buf := make([]byte, GroupHeaderSize, GroupHeaderSize+FrameSize(len(data))+FrameSize(len(entries)))
	buf = AppendDraft(buf, typeSeal, false, data)
	return AppendDraft(buf, typeIndex, false, entries)
}

// FindSeal returns the seal of a segment whose end is not known. The file has size bytes. FindSeal
// follows the headers of the groups, and verifies no record. ok is false if there is no seal, or if
// the seal or a header before it is damaged or cannot be read.
func (f *File) FindSeal(size int64) (seal Seal, ok bool) {
	var s Scanner
	s.Start(f, size)
	for s.Next() == StepGroup {
		if s.Group().Kind == KindSeal && s.Next() == StepFrame {
			return DecodeSeal(s.Frame())
		}
		s.SkipGroup()
	}
	return Seal{}, false
}
