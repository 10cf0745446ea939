package chain

import (
	"errors"
	"path/filepath"
	"sort"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chansync"
)

// LSN is the number of a record.
type LSN = segment.LSN

// Chain is the log as readers see it.
//
// The publisher first stores the segments, then their ends, then Last. So a reader that loads Last
// finds all records up to it.
type Chain struct {
	// Set by New, then read-only.
	fs  vfs.FS
	dir string

	PassDamage bool // a missing file is damage, and LoadHead rebuilds a damaged head; set before the first use

	First   Mark // FirstLSN
	Last    Mark // LastLSN
	Durable Mark // DurableLSN
	Meta    atomic.Pointer[codec.Meta]
	list    atomic.Pointer[List]

	log     atomic.Pointer[segment.LogID] // of the segments; nil before Show
	skip    atomic.Pointer[segment.Skip]  // of FRONT, at the last Show
	closed  atomic.Bool
	Rewinds Rewinds
	News    chansync.Signal // fires after each change
	Heads   atomic.Uint64   // counts the segments whose head LoadHead has read from the file

	// FrontWrites counts the beginning and the end of each write of the file FRONT. So it is odd
	// while FRONT is written.
	FrontWrites atomic.Uint64

	Indexes Indexes
	surveys surveys
	mender  mender
	Sectors Sectors
	Damage  Damage
	Holds   SegmentHolds
}

// Mark is an LSN that one goroutine stores and any goroutine may load.
type Mark struct{ lsn atomic.Uint64 }

func (m *Mark) Load() LSN { return LSN(m.lsn.Load()) }

func (m *Mark) Store(lsn LSN) { m.lsn.Store(uint64(lsn)) }

// New returns the chain of the log in dir, without segments.
func New(fs vfs.FS, dir string) *Chain {
	c := &Chain{fs: fs, dir: dir}
	c.Indexes.Most = maxIndexes
	c.list.Store(new(List))
	return c
}

// Close makes all later reads fail, and wakes the readers that wait for news.
func (c *Chain) Close() {
	c.closed.Store(true)
	c.News.Fire()
}

func (c *Chain) IsClosed() bool { return c.closed.Load() }

// Bounds returns First and Last as they were at one moment.
func (c *Chain) Bounds() (first, last LSN) {
	for {
		epoch := c.Rewinds.Now()
		first, last = c.First.Load(), c.Last.Load()
		// Without a rewind, First only rises. If it has not, it was the same when Last was loaded.
		if c.First.Load() == first && c.Rewinds.Is(epoch) {
			return first, last
		}
	}
}

// List has the segments of a log at one moment, oldest first. It never changes.
type List []*Segment

// List returns the segments that the log has now. The pointer is the same until they change.
func (c *Chain) List() *List { return c.list.Load() }

// SetList replaces the segments. It is for the publisher.
func (c *Chain) SetList(list List) { c.list.Store(&list) }

// Show makes the records of plan visible. list has its segments. meta may be nil. It is for the
// publisher.
func (c *Chain) Show(list List, plan *recovery.Plan, meta *codec.Meta) {
	if n := len(list); n > 0 {
		list[n-1].found(plan.Last)
	}
	for _, e := range plan.Report.Unreadable {
		if s := list.named(e.Path); s != nil {
			s.Suspect.Store(true)
		}
	}
	log, skip := plan.Front.Log, plan.Front.Skip
	c.log.Store(&log)
	c.skip.Store(&skip)
	c.SetList(list)
	c.Meta.Store(meta)
	c.Durable.Store(plan.Report.Durable)
	c.Last.Store(plan.Next - 1)
	c.First.Store(plan.Front.First) // last: the records and the meta may be the reason for a truncation
}

// From returns the index of the first segment with the given id or a higher one.
func (l List) From(id uint64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].ID >= id })
}

// named returns the segment with the file at path, or nil.
func (l List) named(path string) *Segment {
	id, _ := segment.ParseName(filepath.Base(path))
	if at := l.From(id); at < len(l) && l[at].ID == id {
		return l[at]
	}
	return nil
}

// MayBeReplaced reports whether path may name another file than the one that its segment reads.
func (c *Chain) MayBeReplaced(path string) bool {
	s := c.List().named(path)
	if s == nil {
		return true
	}
	now := c.NewSegment(s.ID)
	defer now.Drop() // it was only read
	was, _ := s.stat()
	is, _ := now.stat()
	return was.ID != is.ID || was.ID == vfs.FileID{}
}

// Drop calls Drop for each segment.
func (l List) Drop() error {
	var errs []error
	for _, s := range l {
		errs = append(errs, s.Drop())
	}
	return errors.Join(errs...)
}

// Close is Drop. It returns once nobody reads any of the segments.
func (l List) Close() error {
	err := l.Drop()
	for _, s := range l {
		<-s.Unread()
	}
	return err
}

// Update has the changes that [Chain.Publish] makes visible in one step. It belongs to the
// publisher.
type Update struct {
	Segments List     // of the log as it is written
	Relisted bool     // Segments is not published yet
	Rewound  []Rewind // the truncations at the back, and the resets, that are not published yet
	ends     []end    // not published yet
}

// end is the offset at which the visible records of a segment will end.
type end struct {
	segment *Segment
	off     int64
}

// SetEnd sets the offset at which the visible records of s will end.
func (u *Update) SetEnd(s *Segment, off int64) {
	if n := len(u.ends); n > 0 && u.ends[n-1].segment == s {
		u.ends[n-1].off = off
		return
	}
	u.ends = append(u.ends, end{s, off})
}

// Pending reports whether there is something to publish.
func (u *Update) Pending() bool { return len(u.ends) > 0 }

// Publish makes u visible. The log then ends with record last, and has that meta.
func (c *Chain) Publish(u *Update, last LSN, meta *codec.Meta) {
	if len(u.Rewound) == 0 {
		c.show(u, last, meta)
		return
	}
	c.Rewinds.Change(u.Rewound, func() {
		for _, r := range u.Rewound { // the records that have these LSNs now may not be durable
			c.Durable.Store(min(c.Durable.Load(), r.Next-1))
		}
		c.show(u, last, meta)
	})
	u.Rewound = u.Rewound[:0]
}

// show is Publish without a new epoch.
func (c *Chain) show(u *Update, last LSN, meta *codec.Meta) {
	if u.Relisted {
		c.SetList(u.Segments)
		u.Relisted = false
	}
	for _, e := range u.ends {
		e.segment.End.Store(e.off)
	}
	u.ends = u.ends[:0]
	for _, r := range u.Rewound {
		if r.All {
			c.First.Store(r.Next)
		}
	}
	c.Meta.Store(meta)
	c.Last.Store(last)
}
