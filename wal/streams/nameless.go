package streams

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/internal/format/streamop"
)

// Nameless returns the streams that have lost their names to Options.AcceptLoss, oldest first. Each is called
// lost+found/NUMBER until it is deleted. It may lack its meta and its older records. If the set may have lost a
// stream altogether, an empty one stands for all such streams.
//
// While there is one, a stream that seems new may not be. So package machine and the raft adapters then create none.
func (s *Set) Nameless() []*Stream {
	s.look()
	defer s.mu.Unlock()
	var list []*Stream
	for _, id := range slices.Sorted(maps.Keys(s.mu.nameless)) {
		list = append(list, s.mu.byID[id])
	}
	return list
}

const lostPrefix = "lost+found/"

// lostName names a stream if the op that created it is lost.
func lostName(id uint64) string { return lostPrefix + strconv.FormatUint(id, 10) }

func isLostName(name string, id uint64) bool {
	return strings.HasPrefix(name, lostPrefix) && name == lostName(id)
}

// markVanished adds an empty nameless stream if the lost ops may have been all that told of a stream. Ids count from 1, so
// such a stream leaves an id that is neither in use nor deleted. A deletion before the index does that too.
func (t *table) markVanished() {
	if t.lost == 0 || uint64(len(t.byID))+t.deletes >= t.nextID-1 {
		return
	}
	t.create(t.nextID, streamop.Description{Name: lostName(t.nextID)}, 1)
	t.nextID++
}
