package fuzz_test

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// The oracle of all damage: the second decoder reads the damaged files and says what
// they are together; the pristine ones say which records that must leave, and what was
// proved durable. The code under test is not asked.

// damaged is what files become: their new content, or nil for one that is gone.
type damaged struct {
	what  string
	files map[string][]byte
}

// and returns both damages, the second on top of the first where they touch one file.
func (d damaged) and(c *corpus, e damaged) damaged {
	files := maps.Clone(d.files)
	for name, data := range e.files {
		before, was := c.files[name]
		first, both := files[name]
		if !both || first == nil || data == nil || !was || len(first) != len(before) || len(data) != len(before) {
			files[name] = data
			continue
		}
		merged := bytes.Clone(first)
		for n := range data {
			if data[n] != before[n] {
				merged[n] = data[n]
			}
		}
		files[name] = merged
	}
	return damaged{d.what + " and " + e.what, files}
}

// front returns FRONT with the damage.
func (w *damageWorker) front(d damaged) []byte {
	if data, ok := d.files[segment.FrontName]; ok {
		return data
	}
	return w.c.files[segment.FrontName]
}

// read2 is what the second decoder says of the damaged log. Until undo is called the
// worker's segments are the damaged ones.
func (w *damageWorker) read2(d damaged) (l refdecoder.Log, undo func()) {
	for name, data := range d.files {
		id, ok := segment.ParseName(name)
		switch {
		case !ok:
		case data == nil:
			delete(w.segments, id)
		default:
			w.segments[id] = refdecoder.DecodeSegment(id, data)
		}
	}
	return refdecoder.ReadLog(w.front(d), w.segments), func() {
		for name := range d.files {
			if id, ok := segment.ParseName(name); ok {
				delete(w.segments, id)
				if s, ok := w.c.segments[id]; ok {
					w.segments[id] = s
				}
			}
		}
	}
}

// judged is an expectation with what is known besides.
type judged struct {
	expectation
	first wal.LSN
	meta  []byte
	newer bool
	lost  bool // what had been proved durable is gone, and with it all that proved it
	name  string
}

// judge says what must become of the damaged log.
func (w *damageWorker) judge(d damaged) judged {
	l, undo := w.read2(d)
	defer undo()
	c := w.c
	if l.Verdict != refdecoder.Valid {
		j := judged{newer: l.Verdict == refdecoder.Newer, name: segment.FrontName}
		j.class = refused
		if l.BadID != 0 {
			j.name = segment.Name(l.BadID)
			j.piece = &piece{from: l.BadAt, next: w.lsnAt(l.BadID, l.BadAt)}
			if s := w.segments[l.BadID]; l.Cut && s.Open != refdecoder.Valid { // it was no part of the log
				j.piece.next = 0
			}
			front, _, _ := refdecoder.DecodeFront(w.front(d))
			j.front = c.beforeFirst(j.name, l.BadAt, wal.LSN(front.First))
		}
		return j
	}
	j := judged{first: wal.LSN(l.First), meta: l.Meta}
	j.class, j.last = short, wal.LSN(l.Last)
	if j.last == c.last {
		j.class = whole
	}
	j.lost = j.last < c.floor
	return j
}

// lsnAt is the LSN that a record at off would have; 0 if that cannot be known.
func (w *damageWorker) lsnAt(id uint64, off int64) wal.LSN {
	s := w.segments[id]
	if s == nil || off < 4096 || s.Open != refdecoder.Valid && off == 4096 {
		return 0
	}
	next := s.Scan.Last + 1
	for _, f := range slices.Backward(s.Scan.Frames) {
		if f.Type == 1 {
			if next = f.LSN; f.Off < off {
				next++
				break
			}
		}
	}
	return wal.LSN(next)
}

// beforeFirst reports whether what stands at off is before the first record retained,
// so that reading may begin after it.
func (c *corpus) beforeFirst(name string, off int64, first wal.LSN) bool {
	l := c.layouts[name]
	if l == nil || off < 4096 {
		return false
	}
	n := l.at(off)
	return n < len(l.pieces) && (l.pieces[n].next < first || l.pieces[n].next == first && !l.pieces[n].record)
}

// lookAt looks at the log with the damage, and then makes it whole again. It returns what
// is wrong, or "".
func (w *damageWorker) lookAt(d damaged) (o outcome, j judged, bad string) {
	w.at(d.what)
	for name, data := range d.files {
		w.put(name, data)
	}
	j = w.judge(d)
	if w.first, w.meta = j.first, &j.meta; j.class == refused { // if Open does not find it
		w.first, w.meta = 0, nil
	}
	o = w.observe(j.name, 1, w.c.last)
	w.restore()
	for _, name := range []string{segment.LockName} {
		if _, ok := w.now[name]; !ok {
			w.now[name] = nil
			if file, err := w.mem.Create(filepath.Join(corpusDir, name)); err == nil {
				_ = file.Close()
			}
		}
	}
	if j.lost && o.byFull == nil && o.byOpen != nil && o.tail == recovery.TailAmbiguous {
		// The second decoder flips no bit back. Open has done so in memory, and has found proof of the loss.
		j.class, j.lost = refused, false
		return o, j, o.wrong
	}
	return o, j, w.check(d, o, j)
}

// put makes data the content of the file, or removes it.
func (w *damageWorker) put(name string, data []byte) {
	path := filepath.Join(corpusDir, name)
	file := w.files[name]
	switch {
	case data == nil:
		delete(w.now, name)
		if err := w.mem.Remove(path); err != nil {
			panic(err)
		}
		return
	case file != nil:
		w.now[name] = data
		w.write(name, data)
		return
	}
	w.now[name] = data
	file, err := w.mem.Create(path)
	if err != nil {
		file, err = w.mem.Open(path, vfs.ReadWrite)
	}
	if err == nil {
		_, err = file.WriteAt(data, 0)
	}
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		panic(err)
	}
}

// check returns what is wrong with o, or "".
func (w *damageWorker) check(d damaged, o outcome, j judged) string {
	switch {
	case o.wrong != "":
		return o.wrong
	case o.newer != j.newer:
		return fmt.Sprintf("of a newer version: %v, want %v", o.newer, j.newer)
	case o.newer:
		return ""
	case o.class != j.class:
		return fmt.Sprintf("%v, want %v: %+v", o.class, j.class, j)
	case o.class == refused && o.repaired != 0:
		return ""
	case o.class == refused:
		return w.checkRefusal(d, o, j)
	case o.last != j.last:
		return fmt.Sprintf("ends at %d, want %d", o.last, j.last)
	}
	least := min(w.c.lastGroup-1, w.c.floor) // only the last group may go, and nothing that was proved
	if o.class == short && !j.lost && o.last < least {
		return fmt.Sprintf("ends at %d: more than the last group is gone, and %d was proved", o.last, w.c.floor)
	}
	return ""
}

// checkRefusal returns what is wrong with what verification, Open and reading say of damage, or "".
func (w *damageWorker) checkRefusal(d damaged, o outcome, j judged) string {
	if o.byFull == nil {
		return "full verification finds nothing"
	}
	found := o.byOpen != nil || o.byScan != nil || o.byRead != nil
	read := !j.front && (j.piece == nil || j.piece.next <= o.last) // it stands among the records that are read
	if read && !found {
		return "neither Open nor reading finds anything"
	}
	if filepath.Base(o.byFull.Path) != j.name {
		return "verification names " + o.byFull.Path + ", want " + j.name
	}
	if p := j.piece; p != nil && p.from >= 4096 && (o.byFull.Offset != p.from || o.byFull.LSN != p.next) {
		return fmt.Sprintf("verification names offset %d and LSN %d, want %d and %d", o.byFull.Offset, o.byFull.LSN, p.from, p.next)
	}
	for what, err := range map[string]*wal.CorruptError{"Open": o.byOpen, "Records": o.byScan, "Read": o.byRead} {
		if err != nil && filepath.Base(err.Path) != j.name && !w.follows(filepath.Base(err.Path), d) {
			return what + " names " + filepath.Base(err.Path)
		}
	}
	return ""
}

// follows reports whether the file was damaged, or is the segment after one that was.
func (w *damageWorker) follows(name string, d damaged) bool {
	if _, damaged := d.files[name]; damaged {
		return true
	}
	l := w.c.layouts[name]
	if l == nil {
		return false
	}
	_, damaged := d.files[segment.Name(l.opening.ID)]
	return damaged
}
