package partition

// A Watcher waits for many partitions at once, which is slow with the channels of Changed. Wake runs
// under the lock of the partition, so it must neither block nor call the partition.
type Watcher = interface{ Wake() }

// waiters are the readers that wait for the next change of a partition. The tracker's lock guards them.
type waiters struct {
	changed chan struct{} // nil if no caller of Changed waits

	// Most partitions have at most one watcher, and then need no map.
	one    Watcher
	others map[Watcher]struct{}
}

func (set *waiters) channel() <-chan struct{} {
	if set.changed == nil {
		set.changed = make(chan struct{})
	}
	return set.changed
}

func (set *waiters) add(w Watcher) {
	switch {
	case set.one == nil || set.one == w:
		set.one = w
	case set.others == nil:
		set.others = map[Watcher]struct{}{w: {}}
	default:
		set.others[w] = struct{}{}
	}
}

func (set *waiters) remove(w Watcher) {
	if set.one == w {
		set.one = nil
	}
	delete(set.others, w)
}

// wake wakes all waiters, and forgets them.
func (set *waiters) wake() {
	if set.one != nil {
		set.one.Wake()
	}
	for w := range set.others {
		w.Wake()
	}
	set.one = nil
	clear(set.others)
	if set.changed != nil {
		close(set.changed)
		set.changed = nil
	}
}
