package chain

import (
	"path/filepath"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// Survey is the result of a scan of a whole segment, after a read has failed there. The chain keeps it, so
// that a reader does not scan again for each damaged record.
type Survey struct {
	Index *segment.Index // leads to each record that has verified
	gaps  []gap          // in order
}

// gap is the records in [first, next), which do not verify.
type gap struct{ first, next LSN }

// GapEnd returns the LSN after the damage that has record lsn, or 0 if v knows none. v may be nil.
func (v *Survey) GapEnd(lsn LSN) LSN {
	if v == nil {
		return 0
	}
	at := sort.Search(len(v.gaps), func(i int) bool { return v.gaps[i].next > lsn })
	if at == len(v.gaps) || v.gaps[at].first > lsn {
		return 0
	}
	return v.gaps[at].next
}

// surveys has the newest survey of each segment. They outlive the segments, which a read-only log replaces
// after each failed read.
type surveys struct {
	passage atomic.Pointer[passage] // nil: no read has failed

	mu     sync.Mutex
	bySalt map[uint64]*Survey
	bytes  int64 // of all that were added to bySalt
}

// maxSurveys is the most bytes of surveys. It is enough for 8 GiB of damaged segments.
const maxSurveys = 16 << 20

func (all *surveys) add(salt uint64, v *Survey) {
	const gapSize, fixedSize = 16, 128 // bytes
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.bySalt == nil || all.bytes > maxSurveys {
		all.bySalt = map[uint64]*Survey{}
		all.bytes = 0
	}
	all.bySalt[salt] = v
	all.bytes += v.Index.Size() + gapSize*int64(len(v.gaps)) + fixedSize
}

// LastSurvey returns the newest survey of a loaded segment, or nil. The file may have changed since.
func (s *Segment) LastSurvey() *Survey {
	all := &s.chain.surveys
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.bySalt[s.Header.Salt]
}

// NextSurvey returns the survey with which to look for record lsn, after the survey tried has failed; nil:
// only [Segment.Index] has. It scans the segment unless an earlier survey may help. final says that a
// further scan would not.
func (s *Segment) NextSurvey(lsn LSN, tried *Survey) (v *Survey, final bool, err error) {
	if v = s.LastSurvey(); v != nil && tried == nil {
		return v, v.GapEnd(lsn) != 0, nil
	}
	v = new(Survey)
	next, end := s.Base(), s.nextBase() // before End, which appends may raise
	reach := func(sound LSN) {
		if sound > next {
			v.gaps = append(v.gaps, gap{next, sound})
		}
		next = sound + 1
	}
	v.Index, err = s.BuildIndexFunc(s.End.Load(), reach)
	if err != nil {
		return nil, false, err
	}
	reach(end)
	s.chain.surveys.add(s.Header.Salt, v)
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

// DamageEnd returns the LSN after the damage in the file at path, which hides record lsn. It returns 0 if
// only a survey could tell.
func (c *Chain) DamageEnd(path string, lsn LSN) LSN {
	id, _ := segment.ParseName(filepath.Base(path))
	list := *c.List()
	at := list.From(id)
	if at == len(list) || list[at].ID != id {
		return 0
	}
	s := list[at]
	switch {
	case s.loaded.Load() && s.lost != nil:
		return s.nextBase()
	case s.loaded.Load():
	case s.headDamaged.Load():
		return s.nextBase()
	default: // a read-only log has just replaced the segment
		return 0
	}
	return min(s.LastSurvey().GapEnd(lsn), s.nextBase()) // a truncation may have ended the segment earlier
}

// passage is damage that a caller passes, one record after the other.
type passage struct {
	damage segment.CorruptError // with Next
	first  LSN                  // whose read has found it
	tried  LSN                  // the last record that the caller has tried
	epoch  uint64               // of Rewinds
	until  time.Time            // later, the file may be repaired
}

// NoteDamage notes that the read of record lsn has returned damage, which says where it ends.
func (c *Chain) NoteDamage(lsn LSN, damage *segment.CorruptError) {
	c.surveys.passage.Store(&passage{*damage, lsn, lsn, c.Rewinds.Now(), time.Now().Add(time.Second)})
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
