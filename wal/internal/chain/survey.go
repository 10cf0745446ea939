package chain

import (
	"sort"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/segment"
)

// Survey is the result of a scan of a whole segment, after a read has failed there. The chain keeps it, so
// that a reader does not scan again for each damaged record.
type Survey struct {
	Index *segment.Index // leads to each record that has verified
	gaps  []gap          // in order

	reported atomic.Uint64 // the LSN of the last read that has returned the damage to its caller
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

// Report notes that a caller has got the error of record lsn.
func (v *Survey) Report(lsn LSN) { v.reported.Store(uint64(lsn)) }

// IsPassing reports whether record lsn is damaged, and a caller has just got the error of the one before.
func (v *Survey) IsPassing(lsn LSN) bool {
	return v.GapEnd(lsn) != 0 && lsn > 1 && LSN(v.reported.Load()) == lsn-1
}

// surveys has the newest survey of each segment. They outlive the segments, which a read-only log replaces
// after each failed read.
type surveys struct {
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
	next, end := s.Base(), s.chain.NextBase(lsn) // before End, which appends may raise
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

// NextBase returns the first LSN above lsn with which a readable segment begins, or else the LSN after
// the last record.
func (c *Chain) NextBase(lsn LSN) LSN {
	next, list := c.Last.Load()+1, *c.List()
	for _, s := range list[list.search(lsn):] {
		if s.LoadHead() == nil && s.Base() > lsn {
			return min(s.Base(), next)
		}
	}
	return next
}
