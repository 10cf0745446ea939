package fuzz_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// dirAllowance is what an open log allocates whatever it reads, in bytes: buffers for
// what is ordered, and the segment that the next append needs.
const dirAllowance = 512 << 10

// dirScans is how many buffers of a file's size recovery may allocate. Each scan has one, and
// PointInTime scans a damaged file several times. A write also makes [memfs.Mem] copy the file.
const dirScans = 12

// boundedDir is [bounded] for fn, which recovers mem. A file is read once for each of its names.
func boundedDir(t *testing.T, mem *memfs.Mem, fn func()) {
	t.Helper()
	names, err := mem.List(corpusDir)
	require.NoError(t, err)
	var size int64
	for _, name := range names {
		if f, err := mem.Open(filepath.Join(corpusDir, name), vfs.ReadOnly); err == nil { // or it is a directory
			info, err := f.Stat()
			require.NoError(t, errors.Join(err, f.Close()))
			size += info.Size
		}
	}
	bounded(t, int(size), dirAllowance+(dirScans-2)*size, fn)
}

// FuzzOpenDir opens directories with arbitrary files of arbitrary names, most of them
// made from those of a log. how: bits 0 and 1 the mode, bits 2 to 4 what else is asked,
// bits 5 and 6 how the log goes on.
func FuzzOpenDir(f *testing.F) {
	f.Fuzz(func(t *testing.T, how byte, data []byte) {
		list := bases(t)
		bubble(t, 'd', func(t *testing.T) {
			p := &tape{data}
			d := newDirImage(list[p.below(len(list))])
			for n := 0; n < 16 && !p.done(); n++ {
				editDir(p, d, list)
			}
			d.explain(t)
			openDir(t, d, how)
		})
	})
}

// TestOpenDirOfLongFiles opens damaged logs with the longest file that [FuzzOpenDir] can make. They
// take the most memory.
func TestOpenDirOfLongFiles(t *testing.T) {
	damages := []func(d *dirImage, long string){
		func(d *dirImage, _ string) { delete(d.files, segment.FrontName) },
		func(d *dirImage, long string) { clear(d.files[long][segment.HeaderSize:][:512]) },
		func(d *dirImage, _ string) { d.links[segment.Name(3)] = segment.Name(2) },
		func(d *dirImage, long string) {
			for id := range uint64(9) {
				d.links[segment.Name(1+id)] = long
			}
		},
	}
	for i, b := range bases(t) {
		for j, damage := range damages {
			if scale.Of(t) == scale.Quick && j != i%len(damages) {
				continue
			}
			for _, how := range []byte{4, 4 | 3} { // measured: Strict and PointInTime
				bubble(t, 'd', func(t *testing.T) {
					d := newDirImage(b)
					long := d.names()[0]
					d.files[long] = append(d.edit(long), make([]byte, 16*9000)...)
					damage(d, long)
					d.explain(t)
					openDir(t, d, how)
				})
			}
		}
	}
}

// oddNames are names that something may have in a log's directory.
var oddNames = []string{"FRONT.tmp", "front", "LOCK", ".seg", ".tmp", "x.seg", "0000000000000000.seg", "000000000000000A.seg",
	"00000000000000001.seg", "7fffffffffffffff.seg", "0000000000000002.seg.tmp", "0000000000000002.quarantined", "lost+found", "a\x00b", "ü.seg", "FRONT.quarantined"}

// name returns the name of a file.
func (p *tape) name() string {
	switch n := p.below(16); {
	case n < 2:
		return segment.FrontName
	case n < 9:
		return segment.Name(uint64(1 + p.below(9)))
	case n == 9:
		return segment.Name(max(1, p.value(5)))
	case n == 10:
		return strings.TrimSuffix(segment.Name(uint64(1+p.below(9))), segment.Ext) + segment.TempExt
	case n == 11:
		return strings.TrimSuffix(segment.Name(uint64(1+p.below(9))), segment.Ext) + segment.QuarantinedExt
	case n < 15:
		return oddNames[p.below(len(oddNames))]
	}
	raw := strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' {
			return '_'
		}
		return r
	}, string(p.take(1+p.below(24))))
	if raw == "" || raw == "." || raw == ".." {
		return "x"
	}
	return raw
}

// editDir changes one thing.
func editDir(p *tape, d *dirImage, list []*base) {
	names := d.names()
	pick := func() string {
		if len(names) == 0 {
			return ""
		}
		return names[p.below(len(names))]
	}
	switch p.below(10) {
	case 0: // any bytes
		d.set(p.name(), p.take(p.below(4200)))
	case 1: // a file of a log, or a part of it
		b := list[p.below(len(list))]
		data := b.files[b.names[p.below(len(b.names))]]
		if p.below(4) == 3 {
			data = data[:min(len(data), p.below(9000))]
		}
		d.set(p.name(), data)
	case 2: // made ready
		h := workedHeader(units[p.below(len(units))])
		h.ID, h.Size = uint64(1+p.below(9)), wal.MinSegmentSize
		if front, _, err := frontfile.Decode(d.files[segment.FrontName], ""); err == nil {
			h.Log = front.Log
		}
		d.set(segment.Name(h.ID), append(h.Encode(), make([]byte, h.Size-4096)...))
	case 3:
		delete(d.files, pick())
	case 4: // renamed
		from := pick()
		to := p.name()
		if data, ok := d.files[from]; ok {
			delete(d.files, from)
			d.set(to, data)
		}
	case 5: // another name, or a directory
		if from := pick(); p.below(4) > 0 && from != "" {
			d.links[p.name()] = from
		} else {
			d.dirs = append(d.dirs, p.name())
		}
	default:
		if name := pick(); name != "" {
			editFile(p, d, name)
		}
	}
}

// editFile changes a file: some bytes, or a field. The checksums may be made right then.
func editFile(p *tape, d *dirImage, name string) {
	b := d.edit(name)
	keep := -1
	off := p.below(max(1, len(b)))
	switch p.below(12) {
	case 0:
		copy(b[off:], p.take(1+p.below(16)))
	case 1:
		if len(b) > 0 {
			b[off] ^= 1 << p.below(8)
		}
	case 2:
		off &^= 511
		clear(b[off:min(len(b), off+512*(1+p.below(3)))])
	case 3:
		d.files[name] = b[:off]
	case 4:
		d.files[name] = append(b, make([]byte, p.below(9000))...)
	case 5: // a sector of another place
		from := p.below(max(1, len(b)))
		copy(b[off&^511:min(len(b), off&^511+512)], b[from&^511:])
	case 6, 7: // a field of both copies, or slots
		keep = 0
		at, size := 8*p.below(16), 2048
		if name == segment.FrontName {
			size = 4096
		}
		both := p.below(4)
		for n := range 2 {
			if both != n+2 && n*size+at+8 <= len(b) {
				le.PutUint64(b[n*size+at:], p.value(le.Uint64(b[n*size+at:])))
			}
		}
	default: // a field of a group or of a frame
		if places := structure(b); len(places) > 0 {
			at := places[p.below(len(places))] + 8*p.below(8)
			if at+8 <= len(b) {
				le.PutUint64(b[at:], p.value(le.Uint64(b[at:])))
			}
			keep = p.below(12) - 4
		}
	}
	if keep >= 0 {
		d.pressed(name, keep&7)
	}
}

// structure returns where groups and frames begin in a segment.
func structure(file []byte) (places []int) {
	for off := 4096; off+64 <= len(file) && file[off+3] >= 0x80; {
		places = append(places, off)
		n := 8 * int64(le.Uint32(file[off+8:]))
		if n < 64 || int64(off)+n > int64(len(file)) {
			break
		}
		for at := off + 64; at+16 <= off+int(n); {
			size := int64(le.Uint32(file[at:]))
			if file[at+3] >= 0x80 || int64(at)+16+size > int64(off)+n || le.Uint64(file[at:]) == 0 {
				break
			}
			places = append(places, at)
			at += int(16 + (size+7)&^7)
		}
		off += int(n)
	}
	return places
}

// examined is a directory, and what a full verification says of it.
type examined struct {
	mem    *memfs.Mem
	before uint64 // the hash of mem
	mode   wal.RecoveryMode
	odd    bool // directories have names of files: any error may come of that
	plan   *recovery.Plan
	err    error
}

// examine verifies what is in mem, which must change nothing.
func examine(t *testing.T, mem *memfs.Mem, mode wal.RecoveryMode, odd bool) *examined {
	t.Helper()
	e := &examined{mem: mem, before: mem.Hash(), mode: mode, odd: odd}
	boundedDir(t, mem, func() {
		e.plan, e.err = recovery.Examine(recovery.Config{FS: mem, Dir: corpusDir, Full: true, Mode: mode})
	})
	require.Equal(t, e.before, mem.Hash(), "a look changed something")
	if e.err != nil && !odd {
		understood(t, e.err)
	}
	return e
}

// sound reports whether verification finds nothing for which Open refuses the log.
func (e *examined) sound() bool { return e.err == nil && e.plan.Refusal() == nil }

// believesForgedFront reports whether a sound log has a FRONT that no writer makes. A log id of zero stands
// for an unknown one, so only a read refuses the segments. A segment that is trimmed before its end
// loses the proof of each recovery.
func (e *examined) believesForgedFront() bool {
	front, last := e.plan.Front, e.plan.Last
	if last == nil {
		return false
	}
	return front.Log == segment.LogID{} || front.Trimmed == last.ID && front.Length < last.End
}

// whole reports whether all of it verifies.
func (e *examined) whole() bool { return e.sound() && len(e.plan.Report.Corruptions) == 0 }

// refused fails t unless err, of an Open, is understood and has a reason that verification finds, and
// left, where it was opened, is as it was, except for the lock.
func (e *examined) refused(t *testing.T, err error, left *memfs.Mem) {
	t.Helper()
	require.False(t, e.mode == wal.PointInTime && errors.Is(err, wal.ErrCorrupt), "PointInTime gives up what is damaged: %v", err)
	if e.odd {
		return
	}
	understood(t, err)
	if e.sound() && e.plan.Exists && !errors.Is(err, wal.ErrVersion) {
		require.Equal(t, recovery.TailAmbiguous, e.plan.Report.Tail, "verify finds nothing, and Open: %v", err)
		e.agreesAfterRepair(t)
	}
	if !hasName(t, e.mem, segment.LockName) && hasName(t, left, segment.LockName) {
		require.NoError(t, left.Remove(filepath.Join(corpusDir, segment.LockName)))
	}
	require.Equal(t, e.before, left.Hash(), "refused, and changed: %v", err)
}

// agreesAfterRepair fails t if Open still refuses a log that verifies after "walctl repair". Open looks
// beyond a flipped bit in an ambiguous tail, and verification does not.
func (e *examined) agreesAfterRepair(t *testing.T) {
	t.Helper()
	mem := e.mem.Clone()
	(&damagedLog{TB: t, fsys: mem, flips: 16 << 10}).repairAll()
	if examine(t, mem, e.mode, false).sound() {
		l, _, err := openCopy(t, mem, wal.Options{ReuseLSNs: true, Recovery: e.mode}, false)
		require.NoError(t, err, "verify finds nothing after a repair, and Open does")
		require.NoError(t, l.Close())
	}
}

// openDir examines and opens d, in more ways than one.
func openDir(t *testing.T, d *dirImage, how byte) {
	mem, odd := d.mem(t), len(d.dirs) > 0
	o := wal.Options{ReuseLSNs: true, Recovery: []wal.RecoveryMode{wal.Strict, wal.Strict, wal.Paranoid, wal.PointInTime}[how&3]}
	e := examine(t, mem, o.Recovery, odd)
	if e.err == nil {
		again := examine(t, mem, o.Recovery, odd)
		require.Equal(t, e.plan.Report.String(), again.plan.Report.String(), "two looks differ")
		if !e.sound() {
			understood(t, e.plan.Refusal())
		}
	}
	if d.forgesCodec() {
		readForgedCodec(t, d, o.Recovery)
		return
	}
	if d.forged && (!e.sound() || e.believesForgedFront()) {
		e.readForged(t, o, how&4 != 0)
		return
	}
	viewed := viewDir(t, mem, o, odd)
	require.Equal(t, e.before, mem.Hash(), "reading changed something")

	l, left, err := openCopy(t, mem, o, how&4 != 0)
	if err != nil {
		e.refused(t, err, left)
		return
	}
	s := lookAt(t, l)
	require.NotZero(t, s.view.First, "no record has that LSN")
	if e.whole() {
		require.NoError(t, s.err, "verify finds nothing, and reading does")
	}
	if o.Recovery == wal.PointInTime {
		require.NoError(t, s.err, "PointInTime has verified all")
	}
	repaired := len(l.Recovery().Flipped) > 0 // a read-only log repairs nothing, and a full disk may refuse it
	if viewed != nil && viewed.err == nil && s.err == nil && !repaired {
		require.Equal(t, viewed.view, s.view, "a read-only log is another")
	}
	if odd {
		return
	}
	isReference(t, left, l, s, e.whole())
	if how&8 != 0 && !repaired {
		full := mem.Clone()
		full.SetLimit(full.Used())
		noSpace(t, full, o, s)
	}
	if hasSegmentWithoutOpening(l) {
		require.True(t, d.forged)
		return
	}
	goesOn(t, left, l, s, how>>5)
}

// hasSegmentWithoutOpening reports whether Open has cut off an opening group, and kept its segment. Then all
// checksums of that opening hold, except for the group's.
func hasSegmentWithoutOpening(l *wal.Log) bool {
	return slices.ContainsFunc(l.Segments(), func(s wal.SegmentInfo) bool { return s.Size == segment.HeaderSize })
}

// readForged reads a log that has forged checksums, and is not valid. A forged length may end a
// segment at different records for scans and for point reads, so they are not compared.
// A read-only log may notice that, and call the record that it has read dropped.
func (e *examined) readForged(t *testing.T, o wal.Options, measured bool) {
	t.Helper()
	if l, left, err := openCopy(t, e.mem, o, measured); err != nil {
		e.refused(t, err, left)
	} else {
		scanAll(t, l)
	}
	o.ReadOnly = true
	l, err := openLog(t, e.mem, o)
	if err != nil {
		if !e.odd {
			understood(t, err)
		}
		return
	}
	for _, err := range l.Records(l.FirstLSN()) {
		require.True(t, err == nil || cannotBeRead(err) || errors.Is(err, wal.ErrRewound), "records: %v", err)
	}
	require.NoError(t, l.Close())
	require.Equal(t, e.before, e.mem.Hash(), "reading changed something")
}

// openCopy opens a copy of mem. If it is measured, what Open allocates is bounded.
func openCopy(t *testing.T, mem *memfs.Mem, o wal.Options, measured bool) (l *wal.Log, left *memfs.Mem, err error) {
	t.Helper()
	open := func() {
		if l != nil {
			_ = l.Close()
		}
		left = mem.Clone()
		l, err = openLog(t, left, o)
	}
	if measured {
		boundedDir(t, mem, open)
	} else {
		open()
	}
	return l, left, err
}

func hasName(t *testing.T, mem *memfs.Mem, name string) bool {
	t.Helper()
	names, err := mem.List(corpusDir)
	require.NoError(t, err)
	return slices.Contains(names, name)
}

// viewDir opens the directory for reading. It returns nil if it is not opened.
func viewDir(t *testing.T, mem *memfs.Mem, o wal.Options, dirs bool) *seen {
	t.Helper()
	o.ReadOnly = true
	l, err := openLog(t, mem, o)
	if err != nil {
		if !dirs {
			understood(t, err)
		}
		return nil
	}
	s := lookAt(t, l)
	pass(time.Minute)
	require.Equal(t, []wal.LSN{s.view.First, s.last}, []wal.LSN{l.FirstLSN(), l.LastLSN()}, "nothing was changed, and it is another log")
	require.NoError(t, l.Close())
	return &s
}

// noSpace opens the log where there is no room for anything: it is what it is where
// there is.
func noSpace(t *testing.T, full *memfs.Mem, o wal.Options, want seen) {
	t.Helper()
	l, err := openLog(t, full, o)
	if err != nil { // FRONT needs space, or what is given up must be named
		if o.Recovery != wal.PointInTime && hasName(t, full, segment.FrontName) && !frontNeedsSpace(t, full) {
			require.NoError(t, err, "without space")
		}
		return
	}
	got := lookAt(t, l)
	require.Equal(t, want.err == nil, got.err == nil)
	if want.err == nil {
		require.Equal(t, want.view, got.view, "without space it is another log")
	}
	require.NoError(t, l.Close())
}

// frontNeedsSpace reports whether Open may have to end a checkpoint, to replace FRONT, since that has another name
// too, or to make it longer, since it was cut off inside its second slot.
func frontNeedsSpace(t *testing.T, mem *memfs.Mem) bool {
	t.Helper()
	file, err := mem.Open(filepath.Join(corpusDir, segment.FrontName), vfs.ReadOnly)
	require.NoError(t, err)
	defer file.Close()
	info, err := file.Stat()
	require.NoError(t, err)
	front, _, err := frontfile.Read(file, segment.FrontName)
	if err == nil && front.Ended {
		return true // a segment must follow its end
	}
	return info.Links != 1 || frontfile.Size/2 < info.Size && info.Size < frontfile.Size
}

// FuzzRecoverStructured damages a valid log, and opens it. The second decoder says what
// must become of it. how: bits 0 to 2 the log; bit 3: checksums are made right again; bits 4
// to 6 how it goes on; bit 7: in mode PointInTime.
func FuzzRecoverStructured(f *testing.F) {
	f.Fuzz(func(t *testing.T, how byte, data []byte) {
		list := bases(t)
		bubble(t, 'r', func(t *testing.T) {
			p := &tape{data}
			d := newDirImage(list[int(how&7)%len(list)])
			for n := 0; n < 6 && !p.done(); n++ {
				spoil(p, d, how&8 != 0)
			}
			d.explain(t)
			recoverDamaged(t, d, how)
		})
	})
}

// spoil does to a file of the log what a disk, or its owner, may do; or, if forge is
// set, what neither would: then checksums hold.
func spoil(p *tape, d *dirImage, forge bool) {
	names := d.names()
	names = slices.DeleteFunc(names, func(name string) bool { return name == segment.LockName })
	if len(names) == 0 {
		return
	}
	name := names[p.below(len(names))]
	if forge {
		editFile(p, d, name)
		return
	}
	b := d.edit(name)
	places := structure(b)
	off := p.below(max(1, len(b)))
	if len(places) > 0 && off%4 > 0 { // most damage is in what is used
		off = min(len(b)-1, places[off/4%len(places)]+p.below(80))
	}
	if len(b) == 0 {
		return
	}
	switch p.below(10) {
	case 0, 1, 2, 3:
		b[off] ^= 1 << p.below(8)
	case 4, 5:
		copy(b[off:], p.take(1+p.below(16)))
	case 6:
		off &^= 511
		clear(b[off:min(len(b), off+512*(1+p.below(3)))])
	case 7:
		from := p.below(max(1, len(b)))
		copy(b[off&^511:min(len(b), off&^511+512)], b[from&^511:])
	case 8:
		d.files[name] = b[:off]
	case 9:
		if p.below(4) == 0 {
			delete(d.files, name)
		} else {
			d.files[name] = append(b, make([]byte, p.below(600))...)
		}
	}
}

// judge returns what the second decoder says of the log.
func (d *dirImage) judge() refdecoder.Log {
	segments := map[uint64]*refdecoder.Segment{}
	for name, data := range d.files {
		if id, ok := segment.ParseName(name); ok {
			segments[id] = refdecoder.DecodeSegment(id, data)
		}
	}
	return refdecoder.ReadLog(d.files[segment.FrontName], segments)
}

// recoverDamaged opens what is left of a log and holds it against what it was and what
// the second decoder says.
func recoverDamaged(t *testing.T, d *dirImage, how byte) {
	b, forged, mode := d.base, how&8 != 0, wal.Strict
	if how&128 != 0 {
		mode = wal.PointInTime
	}
	if !slices.ContainsFunc(d.names(), func(name string) bool { return name != segment.LockName }) {
		return // a new log
	}
	e := examine(t, d.mem(t), mode, false)
	if e.err != nil {
		require.ErrorIs(t, e.err, wal.ErrVersion)
	}
	if d.forgesCodec() {
		readForgedCodec(t, d, mode)
		return
	}
	l, left, err := openCopy(t, e.mem, wal.Options{ReuseLSNs: true, Recovery: mode}, false)
	if mode == wal.Strict && !forged && !b.ahead && e.err == nil {
		want, damage := d.judge(), firstDamage(e.plan)
		require.Equal(t, want.Verdict != refdecoder.Valid, damage != nil, "the second decoder: %+v; verify: %v", want, damage)
		if damage == nil {
			require.EqualValues(t, want.Last, e.plan.Report.Last)
			if e.plan.Report.Tail != recovery.TailAmbiguous || err == nil && len(l.Recovery().Flipped) == 0 {
				require.NoError(t, err)
				require.EqualValues(t, want.Last, l.LastLSN())
			}
		}
	}
	if err != nil {
		e.refused(t, err, left)
		return
	}
	if forged && (!e.sound() || e.believesForgedFront()) { // see readForged
		scanAll(t, l)
		return
	}
	s := lookAt(t, l)
	require.NotZero(t, s.view.First, "no record has that LSN")
	if e.sound() {
		require.NoError(t, s.err, "verify finds nothing, and there should be %d to %d in %v: %s", s.view.First, s.last, l.Segments(), s.report)
	}
	isReference(t, left, l, s, e.whole())
	if !forged {
		isPrefix(t, b, s, mode == wal.Strict)
	} else if e.plan.NextID > segment.MaxID-8 { // FRONT knows of an id after which few are left
		return
	}
	if hasSegmentWithoutOpening(l) {
		require.True(t, forged)
		return
	}
	goesOn(t, left, l, s, how>>4)
}

// isPrefix fails t unless what a log shows is what it was, up to some record.
func isPrefix(t *testing.T, b *base, s seen, strict bool) {
	t.Helper()
	want := b.view
	if strict || s.view.First == want.First {
		require.Equal(t, want.First, s.view.First)
	}
	if strict {
		require.LessOrEqual(t, s.last, want.Last())
	}
	for i, r := range s.view.Records {
		lsn := s.view.First + wal.LSN(i)
		switch {
		case strict:
			require.Equal(t, want.Records[lsn-want.First], r, "record %d", lsn)
		case lsn < want.First || lsn > want.Last() || want.Records[lsn-want.First] != r:
			// FRONT was lost, or the opening that had ended a segment: what was dropped
			// cannot be told from what was not.
			require.True(t, b.ever[everKey(lsn, r)], "record %d: %q was never there", lsn, r)
		}
	}
	if s.err == nil && s.last == want.Last() && s.view.First == want.First && strict {
		require.Equal(t, want.Meta, s.view.Meta)
	}
}
