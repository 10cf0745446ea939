package chain

import "slices"

// LiveBytes returns the bytes of the segment with the first record, and of all later ones. An empty log
// has none. LiveBytes does no I/O: it returns -1 if one of these segments is not loaded.
func (c *Chain) LiveBytes() (size int64) {
	list := *c.List()
	first, last := c.Bounds()
	if first > last {
		return 0
	}
	for at, s := range slices.Backward(list) {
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

// LoadFrom loads the segment with record first, and all later ones.
func (l List) LoadFrom(first LSN) error {
	for at, s := range slices.Backward(l) {
		if err := l.Load(at); err != nil || s.Base() <= first {
			return err
		}
	}
	return nil
}
