package chain

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file is for a log whose owner gives up damaged records, and then drops their segment. A read first looks for a
// flipped bit. If that does not help, it returns a CorruptError only once the bytes are kept aside: see keep.go.
// This guarantees that no such owner destroys a record that a repair could save.

const (
	// flipData is the largest record in which a read looks for a flipped bit: 64 KiB, and the headers of the layers.
	// That takes half a second, and the time rises with the square of the size.
	flipData = 65 << 10

	// searchFor limits the search in a segment with many damaged records.
	searchFor = 10 * time.Second
)

// mender is the state of [Chain.Mend].
type mender struct {
	logger *slog.Logger // nil: the log mends nothing
	mu     sync.Mutex   // held during a repair; guards Segment.kept
}

// MendDamage turns [Chain.Mend] on. Call it before the first read, and only in a writable log.
func (c *Chain) MendDamage(logger *slog.Logger) { c.mender.logger = logger }

// Mend handles the damage with which the read of record lsn has failed. If it returns nil, the caller must read again.
// Otherwise it returns the error of that read. If the bytes cannot be kept aside now, that is an UnreadableError, for which
// no owner gives up a record.
func (c *Chain) Mend(lsn LSN, damage *segment.CorruptError) error {
	if c.mender.logger == nil {
		return damage
	}
	c.mender.mu.Lock()
	defer c.mender.mu.Unlock()
	var result error = damage
	for _, s := range c.List().suspects(lsn, damage.Path) {
		if slices.ContainsFunc(s.kept, func(g gap) bool { return g.first <= lsn && lsn < g.next }) {
			continue
		}
		repaired, err := s.mend(gap{first: lsn, next: max(lsn+1, damage.Next)})
		switch first := c.First.Load(); {
		case repaired:
			return nil
		case err == nil:
			result = nil // another reader may have repaired it meanwhile
		case lsn < first:
			return Below(lsn, first)
		default:
			return &segment.UnreadableError{Path: damage.Path, Offset: damage.Offset, LSN: lsn, Next: damage.Next,
				Err: fmt.Errorf("it is damaged (%s), and the log cannot keep the bytes aside: %v", damage.Reason, err)}
		}
	}
	return result
}

// suspects returns the segments that may have record lsn, whose read has found damage in the file at path. A segment
// without a head may have any record between its neighbours.
func (l List) suspects(lsn LSN, path string) (list List) {
	if len(l) == 0 {
		return nil
	}
	at, _ := l.At(lsn) // after an error, at is still next to the record
	from, to := at, at+1
	for from > 0 && l[from-1].lacksHead() {
		from--
	}
	for to < len(l) && l[to].lacksHead() {
		to++
	}
	for _, s := range l[from:to] {
		if s.Path == path || s.isHidden() {
			list = append(list, s)
		}
	}
	return list
}

func (s *Segment) lacksHead() bool {
	err := s.LoadHead()
	return errors.Is(err, segment.ErrCorrupt) || err == nil && s.lost != nil
}

// isHidden reports whether damage hides all records of s, also the sound ones.
func (s *Segment) isHidden() bool { return s.lacksHead() || !s.loaded.Load() || s.End.Load() == 0 }

// mend repairs the flipped bits of s. If it finds none, it keeps the damage aside. lost has the records whose read has failed.
func (s *Segment) mend(lost gap) (repaired bool, err error) {
	_, err = s.acquire() // the log neither reuses the file nor closes meanwhile

	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) { // the file is missing
		s.kept = append(s.kept, lost)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer s.release()
	var survey *Survey
	if s.loaded.Load() {
		survey = s.LastSurvey()
	}
	repaired, err = s.unflip()
	if repaired || err != nil {
		return repaired, err
	}
	if s.isHidden() {
		lost = gap{next: math.MaxUint64}
		err = s.keepWhole()
	} else {
		err = s.keepDamage(s.End.Load(), lost.first)
	}
	if err != nil {
		return false, err
	}
	s.kept = append(s.kept, lost)
	if survey != nil && survey.gapOf(lost.first).next != 0 { // so that its other gaps cause no further scan
		s.kept = append(s.kept, survey.gaps...)
	}
	return false, nil
}

// rightByte is what a file had at off before a bit flipped.
type rightByte struct {
	off   int64
	value byte
}

// correct puts the right bytes into p, which was read at off.
func (s *Segment) correct(p []byte, off int64) {
	right := s.right.Load()
	if right == nil {
		return
	}
	for _, b := range *right {
		if off <= b.off && b.off < off+int64(len(p)) {
			p[b.off-off] = b.value
		}
	}
}

// unflip lets all reads of s see its flipped bits right, and reports whether it has found any.
func (s *Segment) unflip() (found bool, err error) {
	right, err := s.findFlips()
	if len(right) == 0 {
		return false, err
	}
	all := right
	if old := s.right.Load(); old != nil {
		all = slices.Concat(*old, right)
	}
	s.right.Store(&all)
	if s.loaded.Load() {
		s.chain.surveys.forget(s.surveyKey())
	}
	s.chain.surveys.passage.Store(nil)
	for _, b := range right {
		if err := s.writeBack(b); err != nil {
			s.chain.mender.logger.Warn("wal: a bit has flipped, and reads correct it. To correct the file too, stop the program "+
				"and run walctl repair. Check the disk and the memory", "path", s.Path, "offset", b.off, "err", err)
		} else {
			s.chain.mender.logger.Warn("wal: a bit has flipped, and is repaired. Check the disk and the memory", "path", s.Path, "offset", b.off)
		}
	}
	return true, nil
}

func (s *Segment) findFlips() (right []rightByte, err error) {
	header, end, err := s.readHeader()
	switch {
	case s.loaded.Load():
		header = s.Header // it may be rebuilt
	case errors.Is(err, segment.ErrCorrupt): // both copies are damaged, so one bit explains nothing
		return nil, nil
	case err != nil:
		return nil, err
	}
	if known := s.End.Load(); known != 0 {
		end = known
	}
	var holes vfs.Holes
	f := segment.File{ReaderAt: timedReader{holes.Around(s), time.Now().Add(searchFor)}, Path: s.Path, Header: header}
	err = f.FindFlips(end, flipData, func(flip segment.Flip, _ error) {
		var b [1]byte
		if _, err := s.ReadAt(b[:], flip.Off); err == nil { // otherwise the bit is one of the zeros for a bad sector
			right = append(right, rightByte{flip.Off, b[0] ^ flip.Mask})
		}
	})
	if errors.Is(err, errTimeIsUp) {
		err = nil
	}
	return right, err
}

var errTimeIsUp = errors.New("the search has taken too long")

// timedReader fails after a deadline, which ends a search.
type timedReader struct {
	io.ReaderAt
	until time.Time
}

func (r timedReader) ReadAt(p []byte, off int64) (int, error) {
	if time.Now().After(r.until) {
		return 0, errTimeIsUp
	}
	return r.ReaderAt.ReadAt(p, off)
}

// writeBack corrects the file, so that copies of the log succeed again.
func (s *Segment) writeBack(b rightByte) error {
	if s.Written && !s.Sealed.Load() { // a sync here could take the error that is meant for the log's own
		return errors.New("the log still writes to the file")
	}
	file, err := s.chain.fs.Open(s.Path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte{b.value}, b.off)
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
