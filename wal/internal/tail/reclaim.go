package tail

// This file gives back the space of the newest segment, which no truncation drops.

// ReplaceNewest begins a small segment if the newest one has no live record, and wastes space. It reports whether it did.
// A [Tail.Sweep] then drops the old one. The errors are those of [Tail.Rotate].
//
// A full disk may have no space for a new file. So ReplaceNewest takes the segment that is ready, even if that is large.
// The next call replaces it, with the space that the sweep has freed.
func (t *Tail) ReplaceNewest() (replaced bool, err error) {
	if !t.newestIsWaste() {
		return false, nil
	}
	t.supply.Shrink()
	err = t.beginNext()
	return err == nil, err
}

// newestIsWaste reports whether the newest segment has only dropped records, or has none and is large.
func (t *Tail) newestIsWaste() bool {
	if len(t.next.Segments) == 0 {
		return false
	}
	if t.newestHasRecords() {
		return t.first() > t.written.last
	}
	return t.supply.IsLarge(t.newest().Room())
}

// newestHasRecords requires a segment.
func (t *Tail) newestHasRecords() bool { return t.newest().Base() <= t.written.last }
