package chain

import (
	"errors"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// LiveBytes returns the bytes of the segment with the first record, and of all later ones. An empty log
// has none. LiveBytes does no I/O: it returns -1 if one of these segments is not loaded.
func (c *Chain) LiveBytes() (size int64) {
	list := *c.List()
	first, last := c.Bounds()
	if first > last {
		return 0
	}
	for at, s := range slices.Backward(list) {
		if in := s.standIn.Load(); in != nil && (!s.loaded.Load() || s.End.Load() == 0) {
			s = in.Segment
		}
		end := s.End.Load()
		isNew := s.Written || at == len(list)-1 // it may be listed before it has an end, which Load cannot find
		if !s.loaded.Load() || end == 0 && !isNew {
			return -1
		}
		size += end
		if s.Base() <= first {
			break
		}
	}
	return size
}

// LoadFrom loads the segment with record first, and all later ones, or their stand-ins.
func (l List) LoadFrom(first LSN) error {
	for at := range slices.Backward(l) {
		if s, err := l.loadAround(at); err != nil || s.Base() <= first {
			return err
		}
	}
	return nil
}

// BytesFrom returns the bytes from record lsn to the end of the log, without the heads and seals of the segments. It reads
// that record, and loads the later segments. Damage and bad sectors make the result less exact, and are no errors.
//
// unsure is the part of size in unreadable segments that may lie before the record. While the disk fails all reads, it may be
// the whole log.
func (c *Chain) BytesFrom(lsn LSN) (size, unsure int64, err error) {
	if lsn > c.Last.Load() {
		return 0, 0, nil
	}
	list := *c.List()
	for at := range slices.Backward(list) {
		s, err := list.loadAround(at)
		switch {
		case errors.Is(err, segment.ErrCorrupt):
		case errors.Is(err, segment.ErrUnreadable):
			info, _ := list[at].stat()
			size += info.Size
			unsure += info.Size
		case err != nil:
			return 0, 0, err
		case s.Base() > lsn:
			size += max(0, s.End.Load()-max(s.First.End, segment.HeaderSize))
			unsure = 0
		default:
			off, err := s.offsetOf(lsn)
			return size + s.End.Load() - off, unsure, err
		}
	}
	return size, unsure, nil
}

// locator has the buffers of offsetOf.
type locator struct {
	segment.Reader
	data []byte
}

var locators = sync.Pool{New: func() any { return new(locator) }}

// offsetOf returns the offset of record lsn in a loaded segment. If that cannot be read, it returns one shortly before.
func (s *Segment) offsetOf(lsn LSN) (int64, error) {
	x, err := s.Index()
	if errors.Is(err, segment.ErrCorrupt) || vfs.IsUnreadable(err) {
		return segment.HeaderSize, nil
	}
	if err != nil {
		return 0, err
	}
	l := locators.Get().(*locator)
	defer locators.Put(l)
	l.data, err = l.Read(&s.File, x, lsn, s.End.Load(), l.data[:0])
	if err != nil {
		hint, _, _ := x.Find(uint32(lsn - s.Base()))
		return max(hint.Off, segment.HeaderSize), nil
	}
	return l.Frame().Off, nil
}
