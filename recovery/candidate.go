package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"

	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// segmentFile is a segment's file, and what is known of it before its groups are read.
type segmentFile struct {
	segment.File
	ID     uint64
	Size   int64 // in bytes
	linked bool  // the file has another name, as in a backup made of hard links
	least  int64 // a smaller Size is damage, unless a seal or a later segment allows it

	head   *rebuilt // nil: Header and First are from the file
	hidden bool     // the opening step cannot be read
}

// candidate is an open file that may be a segment of the log. Its opening step has been read.
type candidate struct {
	segmentFile
	plan    *Plan
	file    vfs.File              // nil: it is missing
	early   *early                // its scan, if that began before the segment is judged
	headErr *segment.CorruptError // the header does not verify, or is another segment's
	openErr *segment.CorruptError // the opening step does not verify
	unused  bool                  // passing: nothing says that the opening step was ever durable
}

// open opens segment id and reads its header and opening step. The error is one of the file system,
// or a [segment.VersionError].
func (p *Plan) open(id uint64) (*candidate, error) {
	if p.passing {
		return p.openRebuilt(id, p.sealed)
	}
	return p.openFile(id)
}

// openFile is open, and rebuilds no head.
func (p *Plan) openFile(id uint64) (*candidate, error) {
	path := segment.Path(p.cfg.Dir, id)
	file, err := p.cfg.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	c := &candidate{plan: p, file: file, segmentFile: segmentFile{ID: id, File: segment.File{ReaderAt: file, Path: path}}}
	info, err := file.Stat()
	if err == nil {
		c.Size, c.linked = info.Size, info.Links > 1
		err = c.readHead()
	}
	if h := p.cfg.holes; h != nil {
		c.ReaderAt = h.of(id).Around(file)
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return c, nil
}

func (c *candidate) readHead() error {
	var err error
	c.Header, err = segment.ReadHeader(c, c.Path, c.ID)
	if errors.Is(err, segment.ErrUnreadable) && c.plan.cfg.holes != nil {
		err = c.rebuildHeader(err)
	}
	if err == nil {
		c.headErr = c.foreign()
	} else if !errors.As(err, &c.headErr) {
		return err
	}
	if c.headErr != nil {
		return nil
	}
	c.least = c.plan.Front.FullSize(c.Header)
	if c.plan.Front.Trimmed == c.ID {
		c.least = c.plan.Front.Length
	}
	if err = c.ReadFirst(c.Size); errors.As(err, &c.openErr) {
		return nil
	}
	var hole *segment.UnreadableError
	if c.plan.cfg.holes != nil && errors.As(err, &hole) {
		c.hideOpening(hole)
		return nil
	}
	return err
}

// valid reports whether c is there, and its header and opening group verify.
func (c *candidate) valid() bool { return c != nil && c.headErr == nil && c.openErr == nil }

// foreign returns the error for a segment of another log, or nil. If the id of the log is not known
// yet, it returns nil.
func (c *candidate) foreign() *segment.CorruptError {
	log := c.plan.Front.Log
	if !lineage.IsOfOtherLog(c.Header, log) {
		return nil
	}
	return &segment.CorruptError{Path: c.Path, Reason: fmt.Sprintf("the segment is of log %s, want %s", c.Header.Log, log)}
}

// isOldest reports whether the log begins with c.
func (c *candidate) isOldest() bool {
	return !lineage.IsKept(c.plan.Front, c.First.Prev.ID)
}

// close closes the file. c may be nil.
func (c *candidate) close() {
	if c == nil || c.file == nil {
		return
	}
	if c.early != nil {
		<-c.early.done
	}
	_ = c.file.Close() // it was only read
}

// scan reads the segment up to pin or, if pin is nil, as far as it verifies.
func (c *candidate) scan(pin *segment.Pin) (*Scan, error) {
	s, err := c.scanOrAwait(pin)
	r := &c.plan.Report
	r.Harmless = withDamage(r.Harmless, s.dropped.damage...)
	return s, err
}

func (c *candidate) scanOrAwait(pin *segment.Pin) (*Scan, error) {
	if c.plan.passing {
		return c.scanPassing(pin)
	}
	if e := c.early; e != nil && pin != nil && *pin == *e.scan.pin {
		<-e.done
		return e.scan, e.err
	}
	s := c.newScan(&c.plan.scanner, pin)
	return s, s.run()
}

func (c *candidate) newScan(sc *segment.Scanner, pin *segment.Pin) *Scan {
	s := scanOf(c.segmentFile)
	s.sc, s.pin, s.live = sc, pin, c.plan.cfg.Live
	s.holes = c.plan.cfg.holes
	if c.ID <= c.plan.Front.Newest { // else a reset may have begun it
		s.frontLSN = c.plan.Front.First
		s.dropped = c.dropped(pin)
	}
	if c.plan.Front.Newest == c.ID {
		s.closedAt = c.plan.Front.Proved
	}
	if c.plan.Front.Trimmed == c.ID {
		s.closedAt = c.plan.Front.Length - max(segment.GroupHeaderSize, c.Header.Unit)
	}
	return s
}

// An examination judges the segments one after the other, newest first, since each decision depends
// on the newer segments. The scan of a segment depends only on its file and on the pin that ends
// it. So the examination opens the next segments early, and a goroutine scans each:
//
//	examination                    goroutines
//	opens 9, 8 and 7               scan 8 and 7
//	scans and judges 9             scan 8 and 7
//	takes 8, opens 6               scan 8, 7 and 6
//	waits for the scan of 8,
//	and judges it                  scan 7 and 6
//
// The examination returns an error of a scan when it comes to that segment.

const (
	aheadLeast = 1 << 20 // bytes: the examination scans smaller segments itself
	aheadMost  = 8       // segments: each has an open file and a chunk in memory
)

// ahead is the segments that were opened before they are judged, newest first. The zero value opens
// none early. It is for one goroutine.
type ahead struct {
	most  int
	least int64
	queue []opened
}

// opened is a segment, or the error of opening it.
type opened struct {
	id  uint64
	c   *candidate // nil after an error
	err error
}

// begin opens the segments before c, if there is more than one processor.
func (a *ahead) begin(c *candidate) {
	if n := runtime.GOMAXPROCS(0); n > 1 {
		a.most = min(n, aheadMost)
	}
	a.least = cmp.Or(c.plan.cfg.aheadLeast, aheadLeast)
	a.fill(c)
}

// open is [Plan.open], and opens the segments before id too.
func (a *ahead) open(p *Plan, id uint64) (c *candidate, err error) {
	if len(a.queue) > 0 && a.queue[0].id == id {
		c, err = a.queue[0].c, a.queue[0].err
		a.queue = slices.Delete(a.queue, 0, 1)
	} else {
		a.end()
		c, err = p.open(id)
	}
	if c.valid() {
		a.fill(c)
	}
	return c, err
}

// fill opens the segments before c that are not open yet, and begins to scan them.
func (a *ahead) fill(c *candidate) {
	if n := len(a.queue); n > 0 {
		c = a.queue[n-1].c
	}
	for len(a.queue) < a.most && c.valid() && !c.isOldest() && c.First.Prev.Length >= a.least {
		pin := c.First.Prev
		before, err := c.plan.open(pin.ID)
		if errors.Is(err, fs.ErrNotExist) {
			return // the examination finds out what that means
		}
		a.queue = append(a.queue, opened{pin.ID, before, err})
		if before.valid() {
			a.start(before, pin)
		}
		c = before
	}
}

// start lets a goroutine scan c up to pin.
func (a *ahead) start(c *candidate, pin segment.Pin) {
	e := &early{scan: c.newScan(new(segment.Scanner), &pin), done: make(chan struct{})}
	c.early = e
	go func() {
		defer close(e.done)
		e.err = e.scan.run()
	}()
}

// end closes the segments that nobody has asked for.
func (a *ahead) end() {
	for _, o := range a.queue {
		o.c.close()
	}
	a.queue = nil
}

// early is a scan that began before its segment is judged.
type early struct {
	done chan struct{} // closed when the scan has ended
	scan *Scan         // belongs to the goroutine until then, as err does
	err  error
}
