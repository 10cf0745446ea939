package fuzz_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// class is what became of a damaged log.
type class uint8

const (
	whole   class = iota // opened, and every record is there
	short                // opened, and a strict dense prefix is there
	refused              // opening, reading or verifying it says what is damaged
	classes
)

func (c class) String() string { return [...]string{"opened whole", "opened short", "refused"}[c] }

// outcome is what was seen of one log.
type outcome struct {
	class   class
	last    wal.LSN // with class short
	byFull  *wal.CorruptError
	byOpen  *wal.CorruptError
	byScan  *wal.CorruptError // through Records
	byRead  *wal.CorruptError // through Read
	wrong   string            // what must never be: a wrong byte, another error, a change although it was refused
	changed bool
	rows    []string // of the decision table
	newer   bool     // refused as of a newer version

	tail recovery.Tail

	// Open has flipped bits back, and then ended with this record; 0: it has flipped none. class and
	// last are of the files as they were before.
	repaired wal.LSN
}

func (o outcome) String() string {
	return fmt.Sprintf("%v, last %d, verify: %v, open: %v, records: %v, read: %v, wrong: %q",
		o.class, o.last, o.byFull, o.byOpen, o.byScan, o.byRead, o.wrong)
}

// damageWorker damages a copy of a corpus, of its own, in place, and looks at it.
type damageWorker struct {
	c             *corpus
	mode          wal.RecoveryMode
	mem           *memfs.Mem
	files         map[string]vfs.File // open for damaging
	now           map[string][]byte   // what the files hold, unless a look changes them
	where         atomic.Pointer[string]
	alarm         *time.Timer
	buf           []byte
	page, flipped []byte // scratch
	full          int    // cases since all was read

	segments map[uint64]*refdecoder.Segment // of the corpus; some are changed while a case is looked at
	first    wal.LSN                        // what FirstLSN must be
	meta     *[]byte                        // what Meta must be, if that is known; else that of the corpus, if all is there
}

// damageTimeout is how long one case may take before it counts as a hang.
const damageTimeout = time.Minute

func newDamageWorker(t testing.TB, c *corpus) *damageWorker {
	w := &damageWorker{c: c, mem: c.mem.Clone(), files: map[string]vfs.File{}, now: maps.Clone(c.files),
		segments: maps.Clone(c.segments), first: c.first}
	w.alarm = time.AfterFunc(damageTimeout, func() { panic("hangs: " + *w.where.Load()) })
	t.Cleanup(func() { w.alarm.Stop() })
	w.at("start")
	for _, name := range w.c.names {
		file, err := w.mem.Open(filepath.Join(corpusDir, name), vfs.ReadWrite)
		require.NoError(t, err)
		w.files[name] = file
		w.write(name, c.files[name])
	}
	return w
}

// at says which case begins.
func (w *damageWorker) at(where string) {
	w.where.Store(&where)
	w.alarm.Reset(damageTimeout)
}

// changed reports whether anything but the worker has changed a file or a name.
// Without a list of what the files hold it does not know.
func (w *damageWorker) changed() bool {
	if w.now == nil {
		return false
	}
	names, err := w.mem.List(corpusDir)
	if err != nil {
		panic(err)
	}
	if len(names) != len(w.now) {
		return true
	}
	for _, name := range w.c.names {
		if data, ok := w.now[name]; ok && !w.holds(name, data) {
			return true
		}
	}
	return false
}

// holds reports whether the file, and nothing else of that name, holds data.
func (w *damageWorker) holds(name string, data []byte) bool {
	if info, err := w.files[name].Stat(); err != nil || info.Links != 1 || info.Size != int64(len(data)) {
		return false
	}
	w.page = slices.Grow(w.page[:0], len(data))[:len(data)]
	n, err := w.files[name].ReadAt(w.page, 0)
	return n == len(data) && (err == nil || err == io.EOF) && bytes.Equal(w.page, data)
}

// restore makes all files what they are in the corpus.
func (w *damageWorker) restore() {
	names, err := w.mem.List(corpusDir)
	if err != nil {
		panic(err)
	}
	for _, name := range names {
		if _, ok := w.c.files[name]; !ok {
			if err := w.mem.Remove(filepath.Join(corpusDir, name)); err != nil {
				panic(err)
			}
			delete(w.now, name)
		}
	}
	if len(w.now) != len(w.c.files) {
		w.now = maps.Clone(w.c.files)
	}
	for _, name := range w.c.names {
		if w.now[name] = w.c.files[name]; w.holds(name, w.now[name]) {
			continue
		}
		w.files[name].Close()
		path := filepath.Join(corpusDir, name)
		if w.files[name], err = w.mem.Open(path, vfs.ReadWrite); err != nil {
			if w.files[name], err = w.mem.Create(path); err != nil {
				panic(err)
			}
		}
		w.write(name, w.now[name])
	}
}

// write makes data the content of the file.
func (w *damageWorker) write(name string, data []byte) {
	err := w.files[name].Truncate(int64(len(data)))
	if err == nil {
		_, err = w.files[name].WriteAt(data, 0)
	}
	if err != nil {
		panic(err)
	}
}

// flip looks at the log with one bit of the file flipped.
func (w *damageWorker) flip(name string, off int64, bit int) outcome {
	w.flipped = append(w.flipped[:0], w.c.files[name]...)
	w.flipped[off] ^= 1 << bit
	w.now[name] = w.flipped
	if _, err := w.files[name].WriteAt(w.flipped[off:off+1], off); err != nil {
		panic(err)
	}
	o := w.look(name)
	w.restore()
	return o
}

// replace looks at the log with another content of the file.
func (w *damageWorker) replace(name string, data []byte) outcome {
	w.now[name] = data
	w.write(name, data)
	o := w.look(name)
	w.restore()
	return o
}

// look reads the records of the file, the others being what they were; now and
// then all the same.
func (w *damageWorker) look(name string) outcome {
	first, last := w.c.lsnsOf(name)
	if w.full++; w.full%64 == 0 {
		first, last = w.c.first, w.c.last
	}
	return w.observe(name, first, last)
}

// observe verifies, opens and reads the log: the records from first to last, as
// far as they are there.
func (w *damageWorker) observe(name string, first, last wal.LSN) (o outcome) {
	plan, err := recovery.Examine(recovery.Config{FS: w.mem, Dir: corpusDir, Full: true, Mode: w.mode})
	if errors.Is(err, wal.ErrVersion) {
		o.class, o.newer = refused, true
		if log, err := wal.Open(corpusDir, reopenOptions(w.mem)); err == nil {
			o.wrong = "Open takes what Examine calls newer"
			_ = log.Close()
		}
		return o
	}
	if err != nil {
		o.wrong = "Examine: " + err.Error()
		return o
	}
	o.rows, o.tail = plan.Report.Rows, plan.Report.Tail
	if !o.corrupt(&o.byFull, "Examine", firstDamage(plan)) {
		return o
	}
	if len(plan.Report.Harmless) > 0 && plan.Refusal() == nil && o.tail != recovery.TailAmbiguous {
		defer func() {
			if o.byOpen != nil || o.byScan != nil || o.byRead != nil {
				o.wrong = "verification calls the damage harmless"
			}
		}()
	}
	options := reopenOptions(w.mem)
	options.Recovery = w.mode
	log, err := wal.Open(corpusDir, options)
	if err != nil {
		if o.corrupt(&o.byOpen, "Open", err) && w.changed() {
			o.wrong = "Open changed a file, and failed"
		}
		return o
	}
	r := log.Recovery()
	if len(r.Flipped) > 0 {
		return w.observeRepair(log, plan.Report, o)
	}
	o.changed = r.Rewritten > 0 || r.Tail != recovery.TailClean || r.FrontDamaged || len(r.Removed) > 0
	w.read(log, first, last, &o)
	o.last = log.LastLSN()
	if got := log.FirstLSN(); got != w.first && w.first != 0 && o.wrong == "" {
		o.wrong = fmt.Sprintf("FirstLSN %d, want %d", got, w.first)
	}
	if got := log.Meta(); w.meta != nil && !bytes.Equal(got, *w.meta) && o.wrong == "" {
		o.wrong = fmt.Sprintf("Meta %q, want %q", got, *w.meta)
	}
	if err := log.Close(); err != nil && o.wrong == "" {
		o.wrong = "Close: " + err.Error()
	}
	if o.class == refused {
		return o
	}
	switch o.class = short; {
	case o.last > w.c.last || o.last < min(w.c.first, max(w.first, 1))-1:
		o.wrong = "it ends at another record"
	case r.Tail != recovery.TailClean && r.LostFrom != o.last+1:
		o.wrong = fmt.Sprintf("it ends at %d, and the report says that LSNs are lost from %d on", o.last, r.LostFrom)
	case o.last == w.c.last:
		o.class = whole
		if !bytes.Equal(log.Meta(), w.c.meta) && o.wrong == "" {
			o.wrong = fmt.Sprintf("Meta %q", log.Meta())
		}
	}
	return o
}

// firstDamage returns the damage that the second decoder finds, or nil. That decoder passes none, not even in dropped
// records, and begins with the newest segment.
func firstDamage(plan *recovery.Plan) error {
	var first *segment.CorruptError
	errors.As(plan.Refusal(), &first)
	for _, e := range plan.Report.Harmless {
		if first == nil || first.Path < e.Path || first.Path == e.Path && first.Offset > e.Offset || filepath.Base(first.Path) == segment.FrontName {
			first = e
		}
	}
	if first == nil {
		return nil
	}
	return first
}

// observeRepair checks a log in which Open has flipped bits back. before is the report of the files
// as they were.
func (w *damageWorker) observeRepair(log *wal.Log, before recovery.Report, o outcome) outcome {
	o.changed, o.last, o.repaired = true, before.Last, log.LastLSN()
	if o.class != refused && o.last != w.c.last {
		o.class = short
	}
	for _, at := range log.Recovery().Flipped {
		name, b := filepath.Base(at.Path), make([]byte, 1)
		if _, err := w.files[name].ReadAt(b, at.Off); err != nil || b[0] != w.c.files[name][at.Off] {
			o.wrong = fmt.Sprintf("Open has flipped a wrong bit: %v", at)
		}
	}
	read := outcome{}
	w.read(log, o.last+1, o.repaired, &read)
	// If the files were refused, the repair may bring back a truncation, or show damage in an older segment.
	fewer := o.repaired < o.last && o.class != refused
	unread := read.byScan != nil && (o.class != refused || read.byScan.Path == log.Recovery().Flipped[0].Path)
	if err := log.Close(); err != nil || fewer || unread || read.wrong != "" {
		o.wrong = fmt.Sprintf("after a repair: last %d, %v, Close: %v", o.repaired, read, err)
	}
	return o
}

// corrupt notes err, which must be nil or a CorruptError that names a file, and
// returns whether it is.
func (o *outcome) corrupt(at **wal.CorruptError, what string, err error) bool {
	if err == nil {
		return true
	}
	o.class = refused
	if !errors.As(err, at) || !errors.Is(err, wal.ErrCorrupt) || (*at).Path == "" || (*at).Offset < 0 || (*at).Reason == "" {
		o.wrong = what + ": " + err.Error()
		return false
	}
	return true
}

// read reads the records from first to last through Records, and some of them
// through Read.
func (w *damageWorker) read(log *wal.Log, first, last wal.LSN, o *outcome) {
	first, last = max(first, log.FirstLSN()), min(last, log.LastLSN())
	next := first
	if first <= last {
		for r, err := range log.Records(first) {
			if err != nil {
				o.corrupt(&o.byScan, "Records", err)
				break
			}
			want, more := w.c.records[r.LSN], false
			if more = want.more; r.LSN == log.LastLSN() {
				more = false
			}
			if r.LSN != next || !bytes.Equal(r.Data, want.data) || r.More != more {
				o.wrong = fmt.Sprintf("Records: record %d at %d: %d bytes, more %v", r.LSN, next, len(r.Data), r.More)
				return
			}
			if next++; r.LSN == last {
				break
			}
		}
	}
	if o.byScan == nil && next != last+1 && first <= last {
		o.wrong = fmt.Sprintf("Records ended at %d, want %d", next-1, last)
		return
	}
	for _, lsn := range []wal.LSN{next, first, (first + last) / 2, last} { // next: the one that could not be read
		if lsn < log.FirstLSN() || lsn > log.LastLSN() {
			continue
		}
		data, err := log.Read(lsn, w.buf[:0])
		if err != nil {
			if !o.corrupt(&o.byRead, "Read", err) {
				return
			}
			continue
		}
		if !bytes.Equal(data, w.c.records[lsn].data) {
			o.wrong = fmt.Sprintf("Read: record %d: %d bytes", lsn, len(data))
			return
		}
		w.buf = data
	}
}

// expectation is what must be seen.
type expectation struct {
	class class
	last  wal.LSN
	piece *piece // with refused: what is damaged; nil: the file as such

	front     bool // what is damaged stands before the first record retained: reading may begin after it
	ambiguous bool // the report says that what would be cut may have been acknowledged, and Open repairs it
}

// expectDamage says what damage to the bytes [from, to) of the file must lead to,
// by what the second decoder found in it.
func (c *corpus) expectDamage(name string, from, to int64) expectation {
	l := c.layouts[name]
	intact := expectation{class: whole, last: c.last}
	unit := int64(4096) // of FRONT
	if l != nil {
		unit = 2048 // of the header
	}
	if l == nil || from < 4096 {
		if from < unit && to > unit {
			return expectation{class: refused}
		}
		if to <= 4096 || l == nil {
			return intact
		}
		from = 4096
	}
	n := l.at(from)
	if n == len(l.pieces) {
		return intact // a seal, or what is no part of the log
	}
	hit := &l.pieces[n]
	if name != c.newest {
		if hit.from >= l.proved {
			panic("the corpus ran ahead of its syncs")
		}
		front := hit.next < c.first || hit.next == c.first && !hit.record
		return expectation{class: refused, piece: hit, front: front}
	}
	watermark := int64(4096)
	for _, p := range l.pieces {
		if p.header && (p.to <= from || p.from >= to) {
			watermark = max(watermark, p.durable)
		}
	}
	if hit.from < max(watermark, closedAt(c.files[segment.FrontName], c.newest)) {
		return expectation{class: refused, piece: hit}
	}
	return c.endsBefore(l, n)
}

// closedAt returns where the mark of Close begins in the newest segment, as FRONT says; 0: the log
// was not closed. Everything before that was synced.
func closedAt(front []byte, newest string) int64 {
	f, _, _ := refdecoder.DecodeFront(front)
	if segment.Name(f.Trimmed) != newest {
		return 0
	}
	return int64(f.Length) - segment.GroupHeaderSize
}

// expectFlip says what must become of the log if one bit of the byte at off is flipped: at most the
// last group is in doubt, and only if nothing proves it. Open then flips the bit back.
func (c *corpus) expectFlip(name string, off int64) expectation {
	e := c.expectDamage(name, off, off+1)
	if e.ambiguous = e.class == short; e.ambiguous && e.last+1 < c.lastGroup {
		panic("more than the last group would be lost")
	}
	return e
}

// expectCut says what must become of the log if the file is cut at size.
func (c *corpus) expectCut(name string, size int64) expectation {
	l := c.layouts[name]
	switch {
	case l == nil && size < 4096, l != nil && size < 2048:
		return expectation{class: refused}
	case l == nil:
		return expectation{class: whole, last: c.last}
	}
	n := l.at(size)
	switch {
	case n == len(l.pieces) && name != c.newest:
		return expectation{class: whole, last: c.last}
	case n == len(l.pieces), name == c.newest && size < l.opening.End:
		return expectation{class: refused}
	}
	return expectation{class: refused, piece: &l.pieces[n]}
}

// endsBefore is what is expected if the last segment ends before its piece n.
func (c *corpus) endsBefore(l *layout, n int) expectation {
	last := wal.LSN(l.opening.Base) - 1
	for _, p := range l.pieces[:n] {
		if p.record && !p.more {
			last = p.next
		}
	}
	if last == c.last {
		return expectation{class: whole, last: last}
	}
	return expectation{class: short, last: last}
}

// check returns what is wrong with o, or "".
func (e expectation) check(name string, o outcome) string {
	switch {
	case o.wrong != "":
		return o.wrong
	case o.class != e.class:
		return fmt.Sprintf("%v, want %v", o.class, e.class)
	case o.class != refused && o.last != e.last:
		return fmt.Sprintf("ends at %d, want %d", o.last, e.last)
	case e.ambiguous && o.tail != recovery.TailAmbiguous:
		return fmt.Sprintf("the tail is %v, want ambiguous", o.tail)
	case e.ambiguous && o.repaired <= o.last:
		return "one flipped bit costs a record"
	case o.class != refused, o.repaired != 0:
		return ""
	case o.byFull == nil:
		return "full verification finds nothing"
	case o.byOpen == nil && o.byScan == nil && o.byRead == nil && !e.front:
		return "neither Open nor reading finds anything"
	}
	for what, err := range map[string]*wal.CorruptError{"verification": o.byFull, "Open": o.byOpen, "Records": o.byScan} {
		if err == nil {
			continue
		}
		if got := filepath.Base(err.Path); got != name {
			return what + " names " + got
		}
		if p := e.piece; p != nil && (err.Offset != p.from || err.LSN != p.next && err.LSN != 0 || err.LSN == 0 && p.from > 4096) {
			return fmt.Sprintf("%s names offset %d and LSN %d, want %d and %d", what, err.Offset, err.LSN, p.from, p.next)
		}
	}
	return ""
}

// tally counts what was seen.
type tally struct {
	mu      sync.Mutex
	class   [classes]int
	byOpen  int // refused, and Open said so
	byRead  int // reading said so, and Open did not
	byFull  int // full verification alone
	changed int // Open brought something in order
	flipped int // Open flipped bits back; the class is that of the files before

	ambiguous int // opened short, and the report says that what was cut may have been acknowledged
	torn      int // opened short, and the report says that a write was interrupted
	unseen    int // opened short, and nothing is left to be seen of what is gone
	lost      int // of those that opened short: what had been proved is gone, and with it all that proved it
	newer     int // refused as of a newer version

	rows map[string]int
	bad  []string
	bads int
}

func (y *tally) add(o outcome, where, bad string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.class[o.class]++
	if y.rows == nil {
		y.rows = map[string]int{}
	}
	for _, row := range o.rows {
		y.rows[row]++
	}
	switch {
	case o.class == short && o.tail == recovery.TailAmbiguous:
		y.ambiguous++
	case o.class == short && o.tail == recovery.TailTorn:
		y.torn++
	case o.class == short:
		y.unseen++
	case o.class != refused:
	case o.newer:
		y.newer++
	case o.byOpen != nil:
		y.byOpen++
	case o.byScan != nil || o.byRead != nil:
		y.byRead++
	default:
		y.byFull++
	}
	if o.changed {
		y.changed++
	}
	if o.repaired != 0 {
		y.flipped++
	}
	if bad != "" {
		y.bads++
		if len(y.bad) < 20 {
			y.bad = append(y.bad, where+": "+bad+"; "+o.String())
		}
	}
}

func (y *tally) String() string {
	return fmt.Sprintf("%d opened whole, %d opened short (%d reported ambiguous, %d torn, %d with nothing left to see; %d below what was proved), "+
		"%d refused (by Open %d, else by reading %d, else by full verification %d; %d as newer); Open brought %d in order, %d by flipping a bit back; rows %v",
		y.class[whole], y.class[short], y.ambiguous, y.torn, y.unseen, y.lost,
		y.class[refused], y.byOpen, y.byRead, y.byFull, y.newer, y.changed, y.flipped, y.rows)
}

// eachChunk runs fn for [0, n) in chunks, on all processors, each with a worker of
// its own.
func eachChunk(t *testing.T, c *corpus, n, chunk int64, fn func(w *damageWorker, from, to int64)) {
	t.Helper()
	var next atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		w := newDamageWorker(t, c)
		wg.Go(func() {
			defer w.alarm.Stop()
			for {
				from := next.Add(chunk) - chunk
				if from >= n {
					return
				}
				fn(w, from, min(from+chunk, n))
			}
		})
	}
	wg.Wait()
}

// corpusRest is how many unused bytes after the open log have every bit flipped at
// scale test.
const corpusRest = 1 << 10

// rests reports whether bit n of the file is left to a higher scale: of the open log test
// and ci flip one bit of each byte in the files that the closed log has too, and test one
// bit in 65 of what is unused.
func (c *corpus) rests(level scale.Level, name string, n int64) bool {
	switch off := n / 8; {
	case !c.open || level == scale.Quick || level == scale.Long:
		return false
	case name != c.newest:
		return n%8 != off%8
	default:
		return level == scale.Test && n%65 != 0 && off >= c.layouts[name].end+corpusRest
	}
}

// damageCounts are the exact counts of what is opened whole, opened short and refused.
// The expectation of each single case is what is asserted first; these show when the
// corpus, and with it what the tests look at, has become another.
var damageCounts = map[string][classes]int{
	"TestEveryFlippedBitIsFoundOrHarmless/open":    {600448, 37952, 91584},
	"ci TestEveryFlippedBitIsFoundOrHarmless/open": {482568, 37952, 29480},
	"TestEveryFlippedBitIsFoundOrHarmless/closed":  {168000, 0, 129536},
	"TestEveryCutIsFoundOrHarmless/open":           {4552, 0, 86696},
	"TestEveryCutIsFoundOrHarmless/closed":         {4552, 0, 32640},

	"test TestEveryFlippedBitIsFoundOrHarmless/open":   {2796, 1650, 1281},
	"test TestEveryFlippedBitIsFoundOrHarmless/closed": {7306, 0, 5633},
	"test TestEveryCutIsFoundOrHarmless/open":          {198, 0, 3772},
	"test TestEveryCutIsFoundOrHarmless/closed":        {198, 0, 1422},
}

// pinnedCounts returns what damageCounts has for a test at this scale.
func pinnedCounts(t *testing.T) (want [classes]int, ok bool) {
	level := scale.Of(t)
	if want, ok = damageCounts[level.String()+" "+t.Name()]; !ok && level != scale.Quick {
		want, ok = damageCounts[t.Name()]
	}
	return want, ok
}

// try looks at the cases of every file, and asserts what is seen: at all of them, or
// for quick at one in 1999, and for test at one in 23.
// shorts says whether some must open short.
func try(t *testing.T, c *corpus, shorts bool, perByte int64,
	look func(w *damageWorker, name string, n int64) (where string, o outcome, e expectation)) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	y := new(tally)
	var want [classes]int
	for _, name := range c.names {
		start := time.Now()
		stride, level := scale.Pick[int64](t, 1999, 23, 1, 1), scale.Of(t)
		cases := int64(len(c.files[name])) * perByte
		var mu sync.Mutex
		eachChunk(t, c, cases, 512, func(w *damageWorker, from, to int64) {
			var part [classes]int
			for n := from + (stride-from%stride)%stride; n < to; n += stride {
				if perByte == 8 && c.rests(level, name, n) {
					continue
				}
				where, o, e := look(w, name, n)
				part[e.class]++
				y.add(o, where, e.check(name, o))
			}
			mu.Lock()
			defer mu.Unlock()
			for class, n := range part {
				want[class] += n
			}
		})
		t.Logf("%s: of %d cases, one in %d, in %v", name, cases, stride, time.Since(start).Round(time.Millisecond))
	}
	t.Log(c)
	t.Log(y)
	for _, bad := range y.bad {
		t.Error(bad)
	}
	require.Zero(t, y.bads)
	require.Equal(t, want, y.class, "opened whole, opened short, refused")
	if golden, ok := pinnedCounts(t); ok {
		require.Equal(t, golden, y.class, "opened whole, opened short, refused: if the corpus was changed on purpose, change damageCounts")
	}
	for class, n := range y.class {
		require.True(t, n > 0 || class == int(short) && !shorts, "%v: never", class)
	}
}

// TestEveryFlippedBitIsFoundOrHarmless flips every bit of every file.
func TestEveryFlippedBitIsFoundOrHarmless(t *testing.T) {
	eachCorpus(t, func(t *testing.T, c *corpus, closed bool) {
		try(t, c, !closed, 8, func(w *damageWorker, name string, n int64) (string, outcome, expectation) {
			off, bit := n/8, int(n%8)
			where := fmt.Sprintf("bit %d of byte %d of %s", bit, off, name)
			w.at(where)
			return where, w.flip(name, off, bit), c.expectFlip(name, off)
		})
	})
}

// TestEveryCutIsFoundOrHarmless cuts every file at every length. None opens short: a
// file has its full size before it is used.
func TestEveryCutIsFoundOrHarmless(t *testing.T) {
	eachCorpus(t, func(t *testing.T, c *corpus, _ bool) {
		try(t, c, false, 1, func(w *damageWorker, name string, n int64) (string, outcome, expectation) {
			where := fmt.Sprintf("%s cut at %d", name, n)
			w.at(where)
			return where, w.replace(name, c.files[name][:n]), c.expectCut(name, n)
		})
	})
}

func eachCorpus(t *testing.T, run func(t *testing.T, c *corpus, closed bool)) {
	open, closed := corpora(t)
	t.Run("open", func(t *testing.T) { run(t, open, false) })
	t.Run("closed", func(t *testing.T) { run(t, closed, true) })
}
