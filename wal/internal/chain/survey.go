package chain

import (
	"cmp"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Survey is the result of a scan of a whole segment, after a read has failed there. The chain keeps it, so
// that a reader does not scan again for each damaged record.
type Survey struct {
	Index *index.Index // leads to each record that has verified
	gaps  []gap        // in order
	until time.Time    // if it has met a bad sector: when it is stale
}

// gap is the records in [first, next), which do not verify.
type gap struct {
	first, next LSN
	hole        *segment.UnreadableError // nil: all their bytes can be read
}

// isStale reports whether a bad sector of v may be readable by now.
func (v *Survey) isStale() bool { return !v.until.IsZero() && time.Now().After(v.until) }

// gapOf returns the gap with record lsn. It is zero if v knows none. v may be nil.
func (v *Survey) gapOf(lsn LSN) gap {
	if v == nil {
		return gap{}
	}
	at := sort.Search(len(v.gaps), func(i int) bool { return v.gaps[i].next > lsn })
	if at == len(v.gaps) || v.gaps[at].first > lsn {
		return gap{}
	}
	return v.gaps[at]
}

// blame notes which gaps of the segment s have one of the holes.
func (v *Survey) blame(s *Segment, holes *vfs.Holes) {
	for i, g := range v.gaps {
		from, _, _ := v.Index.Find(uint32(g.first - s.Base()))
		end := s.End.Load()
		if after, _, ok := v.Index.Find(uint32(g.next - s.Base())); ok && s.Base()+LSN(after.Ordinal) == g.next {
			end = after.Off
		}
		if hole, ok := holes.First(from.Off, end); ok {
			v.gaps[i].hole = &segment.UnreadableError{Path: s.Path, Offset: hole.Off, Err: hole.Err}
		}
	}
}

// surveys has the newest survey of each segment. They outlive the segments, which a read-only log replaces
// after each failed read.
type surveys struct {
	passage atomic.Pointer[passage] // nil: no read has failed

	mu    sync.Mutex
	byKey map[surveyKey]*Survey
	bytes int64 // of all that were added to byKey
}

// surveyKey names a segment. A stand-in has fewer records than the real one.
type surveyKey struct {
	salt      uint64
	base      LSN
	isStandIn bool
}

func (s *Segment) surveyKey() surveyKey { return surveyKey{s.Header.Salt, s.Base(), s.isStandIn} }

// maxSurveys is the most bytes of surveys. It is enough for 8 GiB of damaged segments.
const maxSurveys = 16 << 20

func (all *surveys) add(key surveyKey, v *Survey) {
	const gapSize, fixedSize = 24, 128 // bytes
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey == nil || all.bytes > maxSurveys {
		all.byKey = map[surveyKey]*Survey{}
		all.bytes = 0
	}
	all.byKey[key] = v
	all.bytes += v.Index.Size() + gapSize*int64(len(v.gaps)) + fixedSize
}

func (all *surveys) forget(key surveyKey) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byKey, key)
}

// LastSurvey returns the newest survey of a loaded segment, or nil. The file may have changed since.
func (s *Segment) LastSurvey() *Survey {
	all := &s.chain.surveys
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byKey[s.surveyKey()]
}

// NextSurvey returns the survey with which to look for record lsn, after the survey tried has failed; nil:
// only [Segment.Index] has. It scans the segment unless an earlier survey may help. final says that a
// further scan would not.
func (s *Segment) NextSurvey(lsn LSN, tried *Survey) (v *Survey, final bool, err error) {
	v = s.LastSurvey()
	if v != nil && tried == nil {
		return v, v.gapOf(lsn).next != 0 && !v.isStale(), nil
	}
	v = new(Survey)
	next, end := s.Base(), s.nextBase() // before End, which appends may raise
	reach := func(sound LSN) {
		if sound > next {
			v.gaps = append(v.gaps, gap{first: next, next: sound})
		}
		next = sound + 1
	}
	var holes vfs.Holes
	began := time.Now()
	v.Index, err = s.around(&holes).BuildIndexFunc(segment.Skip{}, s.End.Load(), reach)
	if err != nil {
		return nil, false, err
	}
	reach(end)
	if len(holes.All()) > 0 {
		v.blame(s, &holes)
		v.until = staleAt(began)
	}
	s.chain.surveys.add(s.surveyKey(), v)
	return v, true, nil
}

// nextBase returns the first LSN of the next readable segment, or else the LSN after the last record.
func (s *Segment) nextBase() LSN {
	next, list := s.chain.Last.Load()+1, *s.chain.List()
	for _, later := range list[list.From(s.ID+1):] {
		if later.LoadHead() == nil {
			return min(later.Base(), next)
		}
	}
	return next
}

// Explain returns err, with which the read of record lsn has failed. A CorruptError or an UnreadableError gets its field
// Next. If bytes of the gap that hides the record cannot be read, the result is an UnreadableError, so that nobody gives them up.
func (c *Chain) Explain(err error, lsn LSN) error {
	switch e := err.(type) {
	case *segment.UnreadableError:
		own := *e
		own.LSN, own.Next = lsn, max(lsn+1, cmp.Or(e.Next, c.gapAt(e.Path, lsn).next))
		c.Sectors.Note(&own)
		return &own
	case *segment.CorruptError:
		g := c.gapAt(e.Path, lsn)
		if g.hole != nil {
			return c.Explain(g.hole, lsn)
		}
		own := *e
		own.Next = max(lsn+1, g.next)
		c.surveys.passage.Store(&passage{own, lsn, lsn, c.Rewinds.Now(), time.Now().Add(time.Second)})
		c.Damage.Note(&own)
		return &own
	}
	return err
}

// gapAt returns the gap in the file at path that hides record lsn. It is zero if only a survey could tell.
func (c *Chain) gapAt(path string, lsn LSN) gap {
	s := c.List().named(path)
	switch {
	case s == nil:
		return gap{}
	case s.loaded.Load() && s.lost != nil:
		return gap{next: s.nextBase()}
	case s.loaded.Load():
	case s.headDamaged.Load():
		return gap{next: s.nextBase()}
	default: // a read-only log has just replaced the segment
		return gap{}
	}
	g := s.LastSurvey().gapOf(lsn)
	g.next = min(g.next, s.nextBase()) // a truncation may have ended the segment earlier
	return g
}

// passage is damage that a caller passes, one record after the other.
type passage struct {
	damage segment.CorruptError // with Next
	first  LSN                  // whose read has found it
	tried  LSN                  // the last record that the caller has tried
	epoch  uint64               // of Rewinds
	until  time.Time            // later, the file may be repaired
}

// KnownDamage returns the error for record lsn, if the read of the record before it has just failed at the
// same damage. Otherwise it returns nil. It reads no file.
func (c *Chain) KnownDamage(lsn LSN) error {
	was := c.surveys.passage.Load()
	if was == nil || lsn <= was.first || lsn < was.tried || lsn > was.tried+1 || lsn >= was.damage.Next || !c.Rewinds.Is(was.epoch) || time.Now().After(was.until) {
		return nil
	}
	now, damage := *was, was.damage
	now.tried = lsn
	c.surveys.passage.CompareAndSwap(was, &now)
	return &damage
}
