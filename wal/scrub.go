package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// scrubEvery is the time from the start of one pass to the start of the next, unless a pass takes
// longer.
const scrubEvery = time.Hour

// scrubStep is the number of bytes that the scrub reads between two pauses.
const scrubStep = 256 << 10

// scrubber verifies the segments that take no more appends, oldest first, and then FRONT. It reads
// at a bounded rate, on a goroutine of its own. It verifies both copies of each header, both slots
// of FRONT, and all groups and records.
//
// It skips records that a truncation has dropped. It also skips seals and indexes, since a reader
// that finds one damaged makes another from the records. If the page cache has the bytes, the scrub
// does not notice damage on the disk.
type scrubber struct {
	rate    int64           // bytes a second; 0: no scrub
	quit    chan struct{}   // closed to end the scrub; nil: it was not started
	done    chan struct{}   // closed when it has ended
	scanner segment.Scanner // owned by the goroutine

	// Of Stats.
	bytes   atomic.Uint64
	passes  atomic.Uint64
	damaged atomic.Uint64
}

func (s *scrubber) start(l *Log) {
	if s.rate > 0 {
		s.quit, s.done = make(chan struct{}), make(chan struct{})
		go s.run(l)
	}
}

func (s *scrubber) end() {
	if s.quit != nil {
		close(s.quit)
		<-s.done
	}
}

func (s *scrubber) run(l *Log) {
	defer close(s.done)
	for {
		next := time.Now().Add(scrubEvery)
		if !s.pass(l) || !s.pause(time.Until(next)) {
			return
		}
	}
}

// pause returns true after d. It returns false at once if the scrub must end.
func (s *scrubber) pause(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.quit:
		return false
	}
}

// pass verifies all segments and FRONT once. It returns false if the scrub must end.
func (s *scrubber) pass(l *Log) bool {
	var done uint64 // id of the last segment that was read
	for {
		list := *l.chain.List()
		at := list.From(done + 1)
		if at == len(list) || at == len(list)-1 && list[at].Written { // the last one takes appends
			break
		}
		e := list[at]
		done = e.ID
		end, err := s.verify(l, list, at)
		switch {
		case errors.Is(err, errEnded):
			return false
		case err != nil && s.stands(*l.chain.List(), list[at:min(at+2, len(list))], end): // no truncation explains the error
			s.found(l, e.Path, err)
		}
	}
	front := filepath.Join(l.dir, segment.FrontName)
	if err := s.verifyFront(l, front); errors.Is(err, errEnded) {
		return false
	} else if err != nil {
		s.found(l, front, err)
	}
	s.passes.Add(1)
	s.scanner = segment.Scanner{} // frees its buffer, which is as large as the largest record
	return true
}

// found reports err, which says that the file at path is damaged or missing, or cannot be read now.
func (s *scrubber) found(l *Log, path string, err error) {
	if errors.Is(err, ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.damaged.Add(1)
	}
	var hole *UnreadableError
	if errors.As(err, &hole) {
		l.chain.Sectors.Note(hole)
	}
	l.logger.Error("wal: the scrub could not verify a file", "path", path, "err", err)
	l.hooks.damaged(fmt.Errorf("wal: scrub: %w", err))
}

// frontRetry is how long the scrub waits for a write of FRONT to end.
const frontRetry = 100 * time.Millisecond

// verifyFront verifies FRONT. It starts again if the log writes FRONT meanwhile. The error is
// errEnded, a [CorruptError], or one of the file system.
func (s *scrubber) verifyFront(l *Log, path string) error {
	for {
		before := l.chain.FrontWrites.Load()
		if before%2 == 0 {
			err := verifyFile(l.fs, path, frontfile.Verify)
			if err == nil || l.chain.FrontWrites.Load() == before {
				return err
			}
		}
		if !s.pause(frontRetry) {
			return errEnded
		}
	}
}

func verifyFile(fsys FS, path string, verify func(io.ReaderAt, string) error) error {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer file.Close()
	return verify(file, path)
}

// errEnded says that the scrub must end.
var errEnded = errors.New("wal: the scrub was ended")

// stands reports whether list still has the segment was[0], at least up to end, and after it
// was[1], if there is one.
func (s *scrubber) stands(list, was chain.List, end int64) bool {
	at := list.From(was[0].ID)
	return at < len(list) && list[at] == was[0] && was[0].End.Load() >= end && (len(was) == 1 || at+1 < len(list) && list[at+1] == was[1])
}

// verify verifies list[at] up to its end, which it returns. The error is errEnded, a
// [CorruptError], or one of the file system.
func (s *scrubber) verify(l *Log, list chain.List, at int) (end int64, err error) {
	e, next := list[at], (*chain.Segment)(nil)
	if at+1 < len(list) && list[at+1].LoadHead() == nil { // its error comes with its own turn
		next = list[at+1]
	}
	if err := list.Load(at); err != nil {
		return 0, err
	}
	end = e.End.Load()
	if err := verifyFile(l.fs, e.Path, segment.VerifyHeader); err != nil { // opens the file, since a reader may have a removed one open
		return end, err
	}
	sc := &s.scanner
	sc.Start(&e.File, end)
	after := l.chain.Last.Load() + 1
	if next != nil {
		after = next.Base()
	}
	if err := s.scan(l.chain.First.Load(), after); err != nil {
		return end, err
	}
	if err := sc.Err(); err != nil {
		return end, err
	}
	if got := sc.NextLSN(); next != nil && got != next.Base() {
		return end, &CorruptError{Path: e.Path, Offset: end, LSN: got,
			Reason: fmt.Sprintf("the next segment begins with LSN %d", next.Base())}
	}
	return end, nil
}

// scan moves the scanner to its limit or to the first damage, at the rate of the scrub. It skips
// damage to records before first. The segment has no record from after on. The error is errEnded.
func (s *scrubber) scan(first, after LSN) error {
	sc, counted := &s.scanner, int64(0)
	sc.SetChunk(scrubStep)
	for more := true; more; {
		if sc.Next() == segment.StepEnd {
			more, _ = sc.PassDropped(first, after)
		}
		if read := sc.Off() - counted; read >= scrubStep || !more {
			s.bytes.Add(uint64(read))
			counted = sc.Off()
			if !s.pause(time.Duration(float64(read) / float64(s.rate) * float64(time.Second))) {
				return errEnded
			}
		}
	}
	return nil
}
