package segment

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
)

// Writer writes one segment from its creation to its seal. It is for one goroutine at a time. Its
// state changes only after the file has changed. After an error the caller calls [Writer.Cut] or
// abandons the segment, with one exception: if [vfs.IsNotOpen] is true for the error, nothing was
// written, and the caller may try again.
type Writer struct {
	// Set by Create, then read-only.
	file  vfs.File
	path  string
	head  Header
	index *index.Index

	outline *Outline // the log keeps it longer than the Writer

	// The content of the file: synced <= off.
	off    int64  // where the next group begins
	size   int64  // the file has at least that many bytes
	chain  uint64 // checksum of the last header
	base   LSN    // 0 until Open
	first  Pin    // ends the segment before its first record
	used   bool   // it has records or metas of its own
	next   LSN    // of the next record
	synced int64
	rest   int64 // a reused file is zero from off up to here

	indexed int64 // offset of the last record in the index; 0: it is empty

	// Scratch of a group being finished.
	sums  xxhash.Digest
	marks []mark
	meta  int64  // offset of its last meta; 0: it has none
	draft []byte // memory of room
}

// mark is a record that becomes an entry of the index once it is written.
type mark struct {
	ordinal uint32
	off     int64
}

// Header returns the segment's header.
func (w *Writer) Header() Header { return w.head }

// Path returns the path of the file.
func (w *Writer) Path() string { return w.path }

// File returns the file, for reading.
func (w *Writer) File() vfs.File { return w.file }

// Index returns the index of the records written so far. Other goroutines may read it while the
// Writer writes.
func (w *Writer) Index() *index.Index { return w.index }

// Outline returns where the newest frames are. Each write updates it.
func (w *Writer) Outline() *Outline { return w.outline }

// Base returns the first LSN of the segment; 0 before Open.
func (w *Writer) Base() LSN { return w.base }

// Empty reports whether the segment has neither records nor metas of its own.
func (w *Writer) Empty() bool { return !w.used }

// Off returns the offset after the last whole group.
func (w *Writer) Off() int64 { return w.off }

// Synced returns how many bytes of the segment are known durable.
func (w *Writer) Synced() int64 { return w.synced }

// End returns the pin that ends the segment after its last whole group.
func (w *Writer) End() Pin {
	return Pin{ID: w.head.ID, Salt: w.head.Salt, Length: w.off, Durable: w.synced, Chain: w.chain, Last: w.next - 1}
}

// Open writes the opening group: the opening o, the meta unless it is nil, and the frames in
// drafts. The meta is stored with the codec c. The drafts are as for [Writer.Write], and their first record
// gets the LSN base. If joined, the first batch in drafts is part of the opening step. Open syncs nothing.
func (w *Writer) Open(o Opening, meta []byte, c Codec, base LSN, drafts []byte, joined bool) error {
	head := o.drafts(meta, c, joined)
	w.chain, w.base, w.next = o.Prev.Chain, base, base
	step := int64(len(head))
	for at, more := GroupHeaderSize, joined; more && Type(drafts[at+frmType]) != TypeRecord; {
		size := frameSize(int64(binary.LittleEndian.Uint32(drafts[at:])))
		more = drafts[at+frmFlags]&flagMore != 0
		step, at = step+size, at+int(size)
	}
	if err := w.write(Group{Kind: KindOpening}, head, drafts[GroupHeaderSize:]); err != nil {
		w.chain, w.base, w.next = 0, 0, 0
		return err
	}
	w.first = Pin{Length: HeaderSize + step, Chain: w.chain}
	w.used = len(drafts) > GroupHeaderSize
	return nil
}

// OpeningEnd returns where a [Pin] ends the segment before its first record: the offset, and the
// checksum of the header of the opening group.
func (w *Writer) OpeningEnd() (end int64, chain uint64) { return w.first.Length, w.first.Chain }

// Write writes a group. drafts begins with [GroupHeaderSize] bytes of room and continues with
// records and metas from [AppendDraft]. Write changes them in place, and also up to [RestRoom]
// bytes of capacity after them. It syncs nothing.
func (w *Writer) Write(drafts []byte) error {
	err := w.write(Group{Kind: KindGroup}, drafts, nil)
	w.used = w.used || err == nil
	return err
}

// SyncsFollow says that a sync follows soon after each group: see [vfs.File]. The caller calls it
// before others use the Writer.
func (w *Writer) SyncsFollow() { w.file.SyncsFollow() }

// Reserve makes the file at least size bytes large, so that writes below that do not fail on a full
// disk.
func (w *Writer) Reserve(size int64) error {
	if size <= w.size {
		return nil
	}
	if err := w.file.Allocate(size); err != nil {
		_ = w.file.Truncate(w.size) // frees the part that it has reserved
		return err
	}
	w.size = size
	return nil
}

// Mark writes a group without frames. Its watermark says how much was synced.
func (w *Writer) Mark() error { return w.write(Group{Kind: KindMark}, w.room(), nil) }

// MarkClosed is Mark for a log that is being closed.
func (w *Writer) MarkClosed() error {
	return w.write(Group{Kind: KindMark, Flags: FlagClean}, w.room(), nil)
}

// Forget frees the memory that groups have left.
func (w *Writer) Forget() { w.marks, w.draft = nil, nil }

// room returns scratch memory that begins with room for the header of a group.
func (w *Writer) room() []byte {
	w.draft = append(w.draft[:0], zeros[:GroupHeaderSize]...)
	if w.head.Reused() {
		w.draft = slices.Grow(w.draft, RestRoom)
	}
	return w.draft
}

// restAfter returns the end of the zeros to write after a group that ends at off. Section 2.
func (w *Writer) restAfter(off int64) int64 {
	if !w.head.Reused() {
		return off
	}
	if end := w.head.restEnd(off, w.size); end > w.rest {
		return end
	}
	return off // they were written before
}

// fits makes the file large enough for a group of that length at off.
func (w *Writer) fits(length int64) error {
	if w.off+length > maxSegmentBytes {
		return fmt.Errorf("segment: %s: the segment would have %d bytes, want at most %d", w.path, w.off+length, maxSegmentBytes)
	}
	return w.Reserve(w.off + length) // one group may be larger than a segment
}

// write finishes the group g and writes it at off. Its frames are the drafts in head, after room
// for the header, and those in tail.
func (w *Writer) write(g Group, head, tail []byte) error {
	end := w.off + int64(len(head)) + int64(len(tail))
	if err := w.file.Acquire(); err != nil {
		return err
	}
	defer w.file.Release()
	next := w.finishGroup(&g, head, tail)
	if err := w.fits(g.Length); err != nil {
		return err
	}
	restEnd := w.restAfter(w.off + g.Length)
	after := zeros[:restEnd-end]
	if tail == nil && len(after) <= cap(head)-len(head) { // one call instead of two
		head, after = append(head, after...), nil
	}
	if err := w.writeAt(head, w.off); err != nil {
		return err
	}
	if err := w.writeAt(tail, w.off+int64(len(head))); err != nil {
		return err
	}
	if err := w.writeAt(after, end); err != nil {
		return err
	}
	w.wrote(&g, next, restEnd)
	return nil
}

// finishGroup makes the drafts frames, writes the header into head, and returns the LSN after the
// group.
func (w *Writer) finishGroup(g *Group, head, tail []byte) (next LSN) {
	g.Base, g.Durable, g.Chain = w.next, w.synced, w.chain
	end := w.off + int64(len(head)) + int64(len(tail))
	g.Length = align(end, w.head.Unit) - w.off
	w.sums.Reset()
	w.marks = w.marks[:0]
	w.meta = 0
	next = w.finish(g, head[GroupHeaderSize:], w.off+GroupHeaderSize, w.next)
	next = w.finish(g, tail, w.off+int64(len(head)), next)
	g.body = w.sums.Sum64()
	g.encode(head, w.head.Salt, w.off)
	return next
}

// wrote notes that the group g is in the file, and that the bytes after it are zero up to rest.
func (w *Writer) wrote(g *Group, next LSN, rest int64) {
	for _, m := range w.marks {
		w.index.Add(m.ordinal, m.off)
		w.indexed = m.off
	}
	w.off += g.Length
	w.rest = max(w.rest, rest)
	w.chain, w.next = g.Sum, next
	if g.Kind == KindGroup || g.Kind == KindOpening {
		w.outline.End = w.off
		w.outline.Meta = max(w.outline.Meta, w.meta)
	}
}

// RestRoom is the capacity in bytes after the drafts that lets [Writer.Write] write any group in
// one call. Write overwrites it.
const RestRoom = maxUnit + restPage + GroupHeaderSize

var zeros [RestRoom]byte

func (w *Writer) writeAt(b []byte, off int64) error {
	if len(b) == 0 {
		return nil
	}
	_, err := w.file.WriteAt(b, off)
	return err
}

// finish makes the drafts b, which go to off, frames of g, and returns the LSN after them.
func (w *Writer) finish(g *Group, b []byte, off int64, next LSN) LSN {
	indexed := w.indexed
	if n := len(w.marks); n > 0 {
		indexed = w.marks[n-1].off
	}
	sums := make([]byte, 0, 256) // for w.sums, which is slow with few bytes at a time
	for len(b) > 0 {
		var lsn LSN
		if Type(b[frmType]) == TypeRecord {
			lsn = next
			if off >= indexed+index.Step {
				w.marks = append(w.marks, mark{uint32(lsn - w.base), off})
				indexed = off
			}
			next++
			g.Records++
		} else if Type(b[frmType]) == TypeMeta {
			w.meta = off
		}
		sum := frameSum(b, w.head.Salt, off, lsn, binary.LittleEndian.Uint64(b[frmSum:]))
		binary.LittleEndian.PutUint64(b[frmSum:], sum)
		sums = binary.LittleEndian.AppendUint64(sums, sum)
		g.Frames++
		size := frameSize(int64(binary.LittleEndian.Uint32(b[frmLength:])))
		b, off = b[size:], off+size
		if len(sums) == cap(sums) || len(b) == 0 {
			w.sums.Write(sums)
			sums = sums[:0]
		}
	}
	return next
}

// Sync makes all whole groups durable. After an error nothing is known of the bytes that were not
// durable before. Do not call Sync again.
func (w *Writer) Sync() error {
	if err := w.SyncFile(); err != nil {
		return err
	}
	w.synced = w.off
	return nil
}

// SyncFile makes durable everything that was written before the call. It may run during Write, Open
// and Mark. Call [Writer.NoteSynced] after it. The error means the same as that of Sync.
func (w *Writer) SyncFile() error { return syncError(w.file.Sync()) }

// NoteSynced notes that a SyncFile has succeeded that began when the Writer was at off.
func (w *Writer) NoteSynced(off int64) { w.synced = max(w.synced, off) }

// Cut removes the part of a group that a failed write has left: it clears the file after the last
// whole group and syncs it. Then the groups are durable, and the failed one never comes back. No
// group can be written after Cut. If [vfs.IsNoSpace] is true for the error, a part of the failed
// group may be left.
func (w *Writer) Cut() error {
	left := w.file.Clear(w.off)
	if left != nil && !vfs.IsNoSpace(left) {
		return left
	}
	if err := w.Sync(); err != nil {
		return err
	}
	return left
}

// Seal writes and syncs the seal, which names the next segment and has the index, and then frees
// the space after it. The whole segment must be synced, and the opening group of the next segment
// too. If the file has another name, Seal changes nothing and fails.
func (w *Writer) Seal(next Pin, now int64) error {
	if w.synced != w.off {
		panic("segment: seal before sync")
	}
	if w.IsLinked() {
		return errLinked
	}
	buf := w.sealDrafts(next, now)
	if err := w.write(Group{Kind: KindSeal}, buf, nil); err != nil {
		return err
	}
	if err := w.Sync(); err != nil {
		return err
	}
	return w.file.Truncate(w.off)
}

// Trim frees the space after the last whole group. FRONT or the opening of a later segment must
// allow that durably. If the file has another name, Trim changes nothing and fails.
func (w *Writer) Trim() error {
	if w.IsLinked() {
		return errLinked
	}
	return w.file.Truncate(w.off)
}

// IsLinked reports whether the file has another name, as in a backup made of hard links.
func (w *Writer) IsLinked() bool {
	info, err := w.file.Stat()
	return err == nil && info.Links > 1
}

// Close closes the file without a sync.
func (w *Writer) Close() error { return w.file.Close() }
