package recovery

import (
	"bytes"
	"errors"
	"io/fs"
	"iter"
	"math"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// PieceKind says what a [Piece] is.
type PieceKind uint8

// The kinds of piece.
const (
	PieceRecord PieceKind = iota
	PieceMeta             // the bytes that the log keeps beside its records
	PieceGap              // damage, and the records that are lost there
)

// Piece is a part of a log that [Rescue] finds.
type Piece struct {
	Kind PieceKind
	LSN  LSN    // of the record; of a meta: the next record; of a gap: its first record
	Last LSN    // of a gap: its last record, or Unknown. LSN-1: no record is lost, but a meta may be
	Data []byte // of the record or the meta, as it is stored; valid until the next step
	More bool   // the next record or meta belongs to the same batch

	Codec segment.Codec // of Data. If it is not 0, call DecodePiece of a wal.Codec

	Path   string // the file
	Offset int64  // in bytes
	Why    error  // of a gap: a [segment.CorruptError], a [segment.UnreadableError], or the error of a file that cannot be opened
}

// Unknown is the last LSN of a gap at the end of the log, if nothing says how many records it had.
const Unknown = LSN(math.MaxUint64)

// Rescue returns everything in the directory of a log that can still be read: each record whose
// checksum is right, in the order of the LSNs, and the metas. Where something is damaged or missing,
// it returns a gap and goes on after that. It needs no FRONT, and knows files by their headers and
// not by their names.
//
// Rescue also returns the whole records after a torn write, which a recovery cuts off. If the
// opening of a segment is lost, records that a truncation had dropped may be back. Bytes that the disk
// cannot read are a gap if they may have a record or the newest meta. They never count as the end of the log.
//
// If cfg.Live is set, a writer may be at work. Rescue then returns the log about as it was at the
// beginning. Records that the writer drops meanwhile may be in a gap, or be left out without one.
//
// Rescue takes no lock and changes nothing. Of cfg it uses FS, Dir and Live. An error comes once,
// last: the directory cannot be read, or a newer version has written the log. If there is no log, that
// is fs.ErrNotExist.
func Rescue(cfg Config) iter.Seq2[Piece, error] {
	if cfg.FS == nil {
		cfg.FS = vfs.OS()
	}
	return func(yield func(Piece, error) bool) {
		d, err := readDamagedDir(cfg)
		if err != nil {
			yield(Piece{}, err)
			return
		}
		r := &rescuer{cfg: cfg, dir: d, next: d.first}
		r.yield = func(p Piece) { r.stopped = r.stopped || !yield(p, nil) }
		for _, f := range d.files {
			r.below = f.below
			group, claimed := r.group, r.claimed
			r.group, r.claimed, r.used = segment.Group{}, 0, false
			if r.read(f); r.used {
				d.last = f
			} else { // it was made in advance
				r.group, r.claimed = group, claimed
			}
		}
		r.end(d)
	}
}

// rescuer is the state of a [Rescue].
type rescuer struct {
	cfg     Config
	dir     *damagedDir
	yield   func(Piece)
	stopped bool // the caller wants no more, or the rest is newer than the Rescue
	scan    segment.Scanner

	next    LSN           // of the next record; 0: not known
	below   LSN           // records from this one on are in later segments; 0: there are none
	checked int64         // offset of a stop in the file that was read twice
	used    bool          // the file has something that verifies, or cannot be read
	group   segment.Group // the last header
	claimed LSN           // the last LSN that the header of a damaged group names, at the end of a file; 0: none
	meta    []byte        // the last one that was yielded; nil: none
	more    bool          // of the last piece
	why     error         // the damage since the last piece; nil: there was none
	at      Piece         // where that is

	// If why is a read error.
	hidesMeta bool // nothing ends its segment, so it may hide the newest meta
	hidesEnd  bool // nothing verifies after it, and it may hide further groups
}

// read yields the pieces in f.
func (r *rescuer) read(f *damagedFile) {
	if r.stopped {
		return
	}
	file, err := vfs.File(nil), f.err
	if errors.Is(err, segment.ErrUnreadable) && r.dir.neverBegun(f) {
		return
	}
	if err == nil {
		file, err = r.cfg.FS.Open(f.Path, vfs.ReadOnly)
	}
	if errors.Is(err, fs.ErrNotExist) && r.wasDropped(f) {
		return
	}
	if err != nil {
		r.used, f.err = true, err
		r.damaged(f.Path, 0, err)
		r.hidesMeta = f.pin == nil && errors.Is(err, segment.ErrUnreadable)
		return
	}
	defer file.Close()
	holes := newHoleReader(file, f.Path)
	f.ReaderAt = holes
	limit, end := f.size, LSN(0)
	if f.pin != nil {
		limit, end = min(limit, f.pin.Length), f.pin.Last+1
	}
	r.scan.Start(&f.File, limit)
	r.scan.Between(r.next, end)
	r.checked = 0
	for !r.stopped && r.step(f, limit, holes) {
	}
	f.ReaderAt = nil
	if end != 0 && !r.stopped {
		if f.size < f.pin.Length {
			r.damaged(f.Path, f.size, &segment.CorruptError{Path: f.Path, Offset: f.size, LSN: r.next, Reason: "the file was cut short"})
		}
		if r.used && r.next != 0 && r.next < end { // a recovery that passes damage has ended the segment there
			r.damaged(f.Path, limit, errNoTrace)
		}
		r.reach(end)
	}
}

// wasDropped reports whether a live writer has dropped f since the Rescue began. Then the log begins
// with a later record now.
func (r *rescuer) wasDropped(f *damagedFile) bool {
	if !r.cfg.Live {
		return false
	}
	now, dropped := droppedMeanwhile(r.cfg, f.id)
	if dropped {
		r.next = max(r.next, now.First)
	}
	return dropped
}

// step takes a step of the scan of f, and goes on after damage. It returns false at the end.
func (r *rescuer) step(f *damagedFile, limit int64, holes *holeReader) bool {
	step := r.scan.Next()
	r.used = r.used || step != segment.StepEnd
	switch step {
	case segment.StepGroup:
		return r.enterGroup(f)
	case segment.StepFrame:
		r.take(f, r.scan.Frame(), f.pin != nil && r.scan.Off() == limit)
		return true
	}
	_, inGroup := r.scan.GroupEnd()
	if inGroup {
		r.claimed = r.scan.Group().End() - 1
	}
	if r.scan.Stop().Kind == segment.StopLimit || f.pin != nil && r.scan.AtLimit() {
		return false
	}
	return r.resume(f, holes)
}

// enterGroup takes the header of a group. It returns false if the rest is newer than the Rescue.
func (r *rescuer) enterGroup(f *damagedFile) bool {
	if r.cfg.Live && !f.opens && r.scan.GroupOff() == segment.HeaderSize && f.ReadFirst(f.size) == nil {
		r.stopped = true // a writer has begun f since readDamagedDir, and may have appended to the segment before
		return false
	}
	r.group = r.scan.Group()
	f.reached, _ = r.scan.GroupEnd()
	r.reach(r.group.Base)
	return true
}

// resume goes on after a stop before the limit of f, and notes the damage there. Zeros between groups
// are no damage if nothing follows them. It returns false if nothing more verifies.
func (r *rescuer) resume(f *damagedFile, holes *holeReader) bool {
	_, inGroup := r.scan.GroupEnd()
	stop, blank, before := r.scan.Stop(), !inGroup && r.scan.Blank(), r.scan
	on := r.scan.Resume()
	if hole := r.holeAt(f, holes, stop.Off, blank, on); hole != nil {
		return r.passHole(f, holes, hole, &before, on)
	}
	if blank && !on {
		if f.pin != nil && wasDurable(stop.Off, f.pin.Durable) {
			r.damaged(f.Path, stop.Off, ErrUnwritten)
		}
		return false
	}
	if r.cfg.Live && r.checked != stop.Off {
		r.scan, r.checked = before, stop.Off
		if r.scan.Again() { // a writer may have been writing there
			return true
		}
	}
	r.damaged(f.Path, stop.Off, stop.Err)
	if on && r.scan.NextLSN() != 0 {
		r.reach(r.scan.NextLSN())
	}
	return on
}

// holeAt returns the read error that may have stopped the scan at off, or nil. on says that the scan has gone on since.
func (r *rescuer) holeAt(f *damagedFile, holes *holeReader, off int64, blank, on bool) error {
	switch {
	case on:
		return holes.errorIn(off, r.scan.Off())
	case r.dir.neverBegun(f), r.dir.isClosedAt(f, off):
		return nil
	case blank && (f.pin == nil || !wasDurable(off, f.pin.Durable)):
		return holes.errorIn(off, min(off+segment.GroupHeaderSize, f.limit(f.pin)))
	}
	return holes.errorIn(off, f.limit(f.pin))
}

// passHole is resume for a read error. before is the scan as it had stopped.
func (r *rescuer) passHole(f *damagedFile, holes *holeReader, hole error, before *segment.Scanner, on bool) bool {
	r.used = true
	r.damaged(f.Path, before.Stop().Off, hole)
	end, inGroup := before.GroupEnd()
	isLast := inGroup && (r.dir.isClosedAt(f, end) || holes.errorIn(end, f.size) == nil)
	r.hidesMeta = f.pin == nil
	r.hidesEnd = f.pin == nil && !on && !isLast
	if on && r.scan.NextLSN() != 0 {
		r.reach(r.scan.NextLSN())
	}
	return on
}

// damaged notes damage. The next piece shows what is lost with it. Each file with a read error gets a gap of its own.
func (r *rescuer) damaged(path string, off int64, err error) {
	isHole := errors.Is(err, segment.ErrUnreadable)
	if isHole && r.why != nil && r.at.Path != path && r.next != 0 {
		r.gap(r.next - 1)
	}
	if r.why == nil || isHole && !errors.Is(r.why, segment.ErrUnreadable) {
		r.why, r.at = err, Piece{Path: path, Offset: off}
	}
}

// reach notes that the next record has the LSN lsn or a later one. The records before it that were
// not yielded are lost. If none is, but there was damage, reach yields an empty gap.
func (r *rescuer) reach(lsn LSN) {
	if r.below != 0 {
		lsn = min(lsn, r.below)
	}
	if r.next == 0 {
		r.next = lsn
	}
	if lsn > r.next || r.why != nil && (lsn == r.next || r.hidesMeta) {
		r.gap(max(lsn, r.next) - 1)
	}
	r.why = nil
}

// gap yields a gap from the next record to last.
func (r *rescuer) gap(last LSN) {
	if r.stopped {
		return
	}
	p := r.at
	p.Kind, p.LSN, p.Last, p.Why = PieceGap, r.next, last, r.why
	if p.Why == nil {
		p.Why = errNoTrace
	}
	r.yield(p)
	r.hidesMeta = false
	r.hidesEnd = false
	r.meta = nil                                                           // another one may be lost there, so the next one counts even if it is the same
	r.next, r.why, r.more, r.at = max(r.next, last+1), nil, false, Piece{} // Unknown+1 is 0
}

// ErrUnwritten is in the reason of a [Piece] if the rest of a segment is zero, although a later one
// says that it was synced.
var ErrUnwritten = errors.New("only zeros from here on, where records had been synced")

// errNoTrace is the reason of a gap before which nothing is damaged.
var errNoTrace = &segment.CorruptError{Reason: "the records are missing"}

// take yields f, unless it is of no use. last says that the log ends the segment after it.
func (r *rescuer) take(file *damagedFile, f *segment.Frame, last bool) {
	p := Piece{LSN: f.LSN, Data: f.Data, More: f.More && !last, Codec: f.Codec, Path: file.Path, Offset: f.Off}
	switch f.Type {
	case segment.TypeRecord:
		if f.LSN < r.next || r.below != 0 && f.LSN >= r.below {
			return
		}
		r.reach(f.LSN)
		r.next++
	case segment.TypeMeta:
		next := r.scan.NextLSN()
		if r.meta != nil && bytes.Equal(r.meta, f.Data) || r.below != 0 && next > r.below {
			return // the first group of each segment repeats the meta
		}
		r.reach(next)
		p.Kind, p.LSN = PieceMeta, max(r.next, next)
		r.meta = append([]byte{}, f.Data...)
	default:
		return
	}
	if !r.stopped {
		r.more = p.More
		r.yield(p)
	}
}

// end yields the gap at the end of the log, if something says that records are missing there.
func (r *rescuer) end(d *damagedDir) {
	if d.front.Ended && !r.stopped {
		r.reach(d.front.End.Last + 1)
		return // the last group may have had more
	}
	isSealed, isCut := d.endOf(r.group)
	switch {
	case (isSealed || isCut) && d.hasBegun(segment.Name(d.last.id+1)): // the log goes on there
	case r.hidesEnd:
		r.gap(Unknown)
	case r.claimed >= max(r.next, 1) && !isCut:
		r.gap(r.claimed)
	case r.more, isSealed, isCut:
		r.gap(Unknown)
	case r.hidesMeta:
		r.gap(r.next - 1)
	}
}
