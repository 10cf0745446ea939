package machine

import (
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file handles a set in which streams have lost their names. The root of such a stream is most often lost too.

// checkNotLost returns ErrGap if set has no machine with that name, and a nameless stream may be that machine.
func checkNotLost(set *streams.Set, name string) error {
	lost := slices.DeleteFunc(set.Nameless(), func(st *streams.Stream) bool {
		meta := st.Meta()
		return len(meta) > 0 && !machinefmt.IsRoot(meta)
	})
	if len(lost) == 0 {
		return nil
	}
	if st, err := set.Stream(name); err == nil && (len(st.Meta()) > 0 || isRootless(set, st)) {
		return nil
	}
	return fmt.Errorf("%w: the set has no such machine, and its state may have been in the stream %q, which has lost its name. "+
		"Restore a backup or an archive. Or open the machine under that name, which succeeds if the state is whole, and copy the "+
		"stream as docs/library/machine.md shows. To go on without that state, delete the stream", ErrGap, lost[0].Name())
}

// isRootless reports whether st is a nameless stream with records and without a meta.
func isRootless(set *streams.Set, st *streams.Stream) bool {
	first, last := st.Bounds()
	return len(st.Meta()) == 0 && first <= last && slices.Contains(set.Nameless(), st)
}

// hasLostRoot reports whether the program has asked for a rootless stream by its name. The machine then takes it for its own.
func (m *core) hasLostRoot() bool {
	s, ok := m.log.(stream)
	return ok && isRootless(s.set, s.Stream)
}
