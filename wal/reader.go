package wal

import (
	"cmp"
	"errors"
	"io/fs"
	"iter"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Reader reads the visible records in order:
//
//	for r.Next() {
//		use(r.Record())
//	}
//	err := r.Err()
//
// It is for one goroutine at a time. It holds no lock between two calls, and does not keep records
// from being truncated: see [Log.Hold].
//
// A reader first reads little more than one record from the file. If it goes on, it soon reads up
// to 1 MiB ahead, with the help of an idle processor. That takes up to 2.2 MiB of memory, or more for
// larger records. It keeps the memory, also after a Seek. A reader that is not closed leaks nothing.
// Up to three reads may still follow its last call.
type Reader struct {
	log   *Log
	scan  segment.Scanner
	at    *chain.Segment // the segment that scan reads; nil: Next must find it
	list  *chain.List    // the segments when at was found
	next  LSN            // of the record that Next reads next
	epoch uint64         // of chain.Rewinds: earlier truncations have dropped no record that r has read
	rec   Record         // the last one read; zero: none was since Seek
	err   error          // why r has ended
	plain *codec.Buffer  // has the data of rec, if that was decoded; nil: none was

	tries int            // how often the next record could not be read
	spent *chain.Segment // it ended before the next record; nil: none did

	// For readers of a read-only log: see history.go.
	before segmentName    // had the record before the LSN of the last Seek; none: unknown
	of     *chain.Segment // has rec; nil: no record was read since Seek
	moved  bool           // another log may have taken the place of the log since rec was read

	onlyDurable bool // the reader follows a read-only log, and stops at DurableLSN
	waits       bool // a context has decided that: see becomeFollower

	// An index only hints at the place of a record, and may be wrong.
	hinted bool          // scan began where an index says, and has not found a record yet
	survey *chain.Survey // has the index in use, after the other one has failed; nil: none
	final  bool          // no other survey would help
	sought LSN           // the record for which survey was taken
}

// NewReader returns a reader. Its first Next reads the record with LSN from, which may be
// LastLSN()+1. The errors are [ErrTruncated] if from is below FirstLSN(), [ErrNotFound] if it is
// above LastLSN()+1, and [ErrClosed].
//
// A new reader costs about as much as a call of [Log.Read]. To read in many places without an
// allocation, keep one and call [Reader.Seek].
func (l *Log) NewReader(from LSN) (*Reader, error) {
	r := &Reader{log: l}
	if err := r.Seek(from); err != nil {
		return nil, err
	}
	return r, nil
}

// Seek makes record lsn the next one that Next reads. It also revives a reader that has ended with
// an error. The errors are those of [Log.NewReader]. After an error the reader is unchanged.
func (r *Reader) Seek(lsn LSN) error {
	l := r.log
	if l == nil || l.isClosed() {
		return ErrClosed
	}
	var epoch uint64
	var before segmentName
	for again := true; again; {
		l.look()
		heads := l.chain.Heads.Load()
		epoch = l.chain.Rewinds.Now()
		if first := l.chain.First.Load(); lsn < first {
			return chain.Below(lsn, first)
		}
		if last := l.chain.Last.Load(); lsn > last+1 {
			return cmp.Or(l.hiddenEnd(), chain.Above(lsn, last))
		}
		before = l.nameBefore(lsn)
		l.confirm(heads)
		again = l.viewer != nil && l.chain.Rewinds.Now() != epoch
	}
	r.at = nil
	r.next = lsn
	r.epoch = epoch
	r.rec = Record{}
	r.err = nil
	r.onlyDurable = r.onlyDurable && r.waits
	r.before = before
	r.of = nil
	r.moved = false
	r.tries = 0
	r.spent = nil
	return nil
}

// Next reads the next record, which [Reader.Record] then returns. It returns false if there is
// none. If Err() is nil then, the reader has read all visible records, and may call Next again
// later. In a read-only log it is then a follower: see [Reader.Wait].
//
// Otherwise Err() says why the reader has ended:
//   - [CorruptError]: the next record is damaged. Next verifies every record. To go on, pass the
//     error's field Next to Seek.
//   - [UnreadableError]: the disk cannot read the next record. A Seek to the error's field LSN tries it
//     again, and one to Next passes it.
//   - [ErrTruncated]: TruncateFront has dropped the next record.
//   - [ErrRewound]: TruncateBack, Reset or a restore has dropped records that the reader had read.
//   - [ErrKey], [ErrCodec]: Options.Codec cannot decode the next record.
//   - [ErrClosed], or an error of the file system.
func (r *Reader) Next() bool {
	for r.err == nil && r.ready() {
		step := segment.StepGroup
		if r.at == nil {
			r.err = r.log.chain.KnownDamage(r.next)
			if r.err != nil {
				r.mend()
				continue
			}
			var err error
			if step, err = r.enter(); err != nil {
				r.retry(err)
				continue
			}
		}
		for step == segment.StepGroup || step == segment.StepFrame && r.scan.Frame().LSN < r.next {
			step = r.scan.Next()
		}
		switch {
		case step == segment.StepEnd:
			r.goOn()
		case r.log.chain.Rewinds.Is(r.epoch):
			f := r.scan.Frame()
			data := f.Data
			if f.Codec != 0 || r.log.codec != nil {
				data, r.err = r.decode(f)
				if r.err != nil {
					r.mend()
					continue
				}
			}
			r.hinted = false
			r.of = r.at
			r.tries = 0
			r.rec.LSN, r.rec.Data = f.LSN, data // one by one, since a copy is slower
			r.rec.More = f.More && r.scan.Off() < r.at.End.Load()
			r.next++
			return true
		default:
			r.at = nil // the record may have been dropped meanwhile
		}
	}
	return false
}

func (r *Reader) decode(f *segment.Frame) ([]byte, error) {
	if r.plain == nil {
		r.plain = new(codec.Buffer)
	}
	data, err := r.log.codec.Decode(r.plain, f.Codec, f.Data)
	err = withNext(codec.At(err, r.at.Path, f.Off, f.LSN), f.LSN+1)
	r.log.chain.Damage.Note(err)
	return data, err
}

// goOn continues after a scan that ended before the next record.
func (r *Reader) goOn() {
	switch end := r.at.End.Load(); {
	case r.scan.AtLimit() && end > r.scan.Limit():
		r.scan.SetLimit(end)
	case r.scan.AtLimit() && !r.hinted:
		r.spent, r.at = r.at, nil
	default:
		if err := r.failed(); err != nil {
			r.retry(err)
		}
	}
}

// failed returns the error that ended the scan. If the scan began where an index says, the index
// may be wrong. Then failed takes that of a survey, starts the scan again, and returns
// nil.
func (r *Reader) failed() error {
	e, err := r.at, r.scan.Stop().Err
	if err == nil {
		err = e.Lacks(r.next)
	}
	// A Seek would not pass damage before the first record. A repair leaves zeros there, after a new opening group.
	inHead := r.next == e.Base() && r.survey == nil && (r.log.chain.PassDamage || e.HasZerosAt(r.scan.Stop().Off))
	switch {
	case errors.Is(err, ErrUnreadable): // the sector may lie before the record
		if s, failed := r.log.chain.List().Find(r.next); failed == nil && s.ID != e.ID { // it hides only a meta or a mark
			r.at = nil
			return nil
		}
		if r.sought != r.next {
			r.survey = nil
		}
	case !r.hinted && !inHead || !errors.Is(err, ErrCorrupt):
		return err
	}
	if r.survey != nil && r.final {
		hint, _, ok := r.survey.Index.Find(uint32(r.next - e.Base()))
		if !ok {
			return err
		}
		return r.scan.Blame(hint.Off, e.Base()+LSN(hint.Ordinal), r.next, err)
	}
	r.sought = r.next
	r.survey, r.final, err = e.NextSurvey(r.next, r.survey)
	if err == nil {
		r.jump(r.survey.Index)
	}
	return err
}

// ready reports whether there is a next record, or sets r.err. In a read-only log it looks for new
// records.
func (r *Reader) ready() bool {
	if ok := r.hasNext(); ok || r.err != nil || r.log.viewer == nil {
		return ok
	}
	r.log.look()
	if ok := r.hasNext(); ok || r.err != nil {
		return ok
	}
	r.err = r.log.hiddenEnd()
	if !r.waits { // a replay ends here, so a further Next polls
		r.onlyDurable = r.log.pollsOnlyDurable
	}
	return false
}

// hasNext is ready without a look at the directory.
func (r *Reader) hasNext() bool {
	l := r.log
	if l == nil {
		r.err = ErrClosed
		return false
	}
	if epoch := l.chain.Rewinds.Now(); epoch != r.epoch {
		r.err = l.chain.Rewinds.Since(r.epoch, r.next, r.rec.LSN != 0)
		if r.err != nil {
			return false
		}
		r.epoch = epoch
		r.at = nil
		r.spent = nil
		r.moved = l.viewer != nil
	}
	if first := l.chain.First.Load(); r.next < first {
		r.err = chain.Below(r.next, first)
		return false
	}
	if r.moved && !r.stays() {
		return false
	}
	if r.next <= l.chain.Last.Load() && (!r.onlyDurable || r.next <= l.chain.Durable.Load()) {
		return true
	}
	if l.isClosed() {
		r.err = ErrClosed
	}
	return false
}

// firstChunk is how many bytes a reader reads at first from the beginning of a segment. Most
// opening steps have a few hundred.
const firstChunk = 1 << 10

// enter starts a scan at the next record, which is visible. It returns StepFrame if the scan has
// read that record, else StepGroup.
func (r *Reader) enter() (segment.Step, error) {
	heads := r.log.chain.Heads.Load()
	r.list = r.log.chain.List()
	e, err := r.list.Find(r.next)
	if err != nil {
		return 0, err
	}
	if e == r.spent {
		return 0, e.Lacks(r.next)
	}
	if r.log.viewer != nil {
		if err := r.rewound(); err != nil && (r.moved || !errors.Is(err, ErrUnreadable)) {
			return 0, err
		}
		r.log.confirm(heads)
	}
	chunk := int64(firstChunk)
	if r.spent != nil { // the reader reads on
		chunk = max(chunk, r.scan.NextChunk())
	}
	r.at = e
	r.spent = nil
	r.hinted = false
	r.survey = nil
	if r.next == e.Base() && e.First.End != 0 { // otherwise the opening group is lost
		r.scan.Start(&e.File, e.End.Load())
		r.scan.SetFirstChunk(chunk)
		return segment.StepGroup, nil
	}
	x, err := e.Index()
	if err != nil {
		return 0, err
	}
	if r.scan.Guess(&e.File, x, r.next, e.End.Load()) {
		return segment.StepFrame, nil
	}
	r.jump(x)
	return segment.StepGroup, nil
}

// jump starts the scan of r.at at the place that x has for the next record. If x has none, the scan
// starts at the beginning.
func (r *Reader) jump(x *index.Index) {
	e, limit := r.at, r.at.End.Load()
	r.hinted = r.scan.StartBy(&e.File, x, r.next, limit)
	if !r.hinted {
		r.scan.Start(&e.File, limit)
	}
}

// retry handles err, with which a read has failed. It sets r.err, unless Next may find the record
// in another segment or another file.
func (r *Reader) retry(err error) {
	scanned := r.at != nil
	r.at = nil
	epoch := r.epoch
	err, moved := r.log.lookAgain(err, r.tries)
	r.tries++
	if moved || !r.ready() || r.epoch != epoch {
		return
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && r.log.chain.List() != r.list: // a writer has removed the file
	case scanned && errors.Is(err, ErrCorrupt):
		r.err = r.withEnd(err)
	case !errors.Is(err, chain.ErrGone):
		r.err = r.log.chain.Explain(err, r.next)
	case r.log.isClosed():
		r.err = ErrClosed
	}
	r.mend()
}

// mend revives a reader that has ended at a damaged record, if the log may have repaired it.
func (r *Reader) mend() {
	if damage, ok := r.err.(*CorruptError); ok && damage.Next > r.next {
		r.err = r.log.chain.Mend(r.next, damage)
		r.at = nil
		r.spent = nil
	}
}

// withEnd is [chain.Chain.Explain] for a scan. That may also end at a damaged header or meta before a sound record.
func (r *Reader) withEnd(err error) error {
	_, failed := r.log.readAt(r.next, nil) // surveys the segment, if the record is damaged
	if failed == nil && r.rec.LSN != 0 {   // otherwise a Seek to it has not helped
		return withNext(err, r.next)
	}
	return r.log.chain.Explain(err, r.next)
}

// Record returns the record that Next has read. Its Data is valid until the next call of Next, Seek
// or Close. The caller must not change it.
func (r *Reader) Record() Record { return r.rec }

// Buffered returns how many more records the reader has in memory. Next reads these without the file system, unless the log
// drops them. Buffered verifies them, so call it again only when Next has read them.
func (r *Reader) Buffered() int {
	if r.at == nil || r.err != nil {
		return 0
	}
	end := min(r.scan.BufferEnd(), r.log.chain.Last.Load()+1)
	return int(max(end, r.next) - r.next)
}

// Err returns the error that has ended the reader, or nil.
func (r *Reader) Err() error { return r.err }

// Close ends the reader. Further calls do nothing. It always returns nil.
func (r *Reader) Close() error {
	*r = Reader{err: ErrClosed}
	return nil
}

// Records returns an iterator over the records from the given LSN to the one that is the last when
// the loop begins. Data is valid until the next step. The body of the loop may call any method of
// the log.
//
// To read the whole log, pass FirstLSN(). A lower LSN, 0 included, gives [ErrTruncated], so a replay never skips dropped
// records in silence.
//
// A loop over a few records is cheap: it reads and allocates little more than these records take.
//
// If there is an error, the last step has it, with a zero Record. The errors are those of
// [Log.NewReader] and [Reader.Next].
func (l *Log) Records(from LSN) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		r, err := l.NewReader(from)
		if err != nil {
			yield(Record{}, err)
			return
		}
		end := l.chain.Last.Load()
		for r.next <= end && r.Next() {
			if !yield(r.rec, nil) {
				return
			}
		}
		if err := cmp.Or(r.err, l.hiddenEnd()); err != nil {
			yield(Record{}, err)
		}
	}
}
