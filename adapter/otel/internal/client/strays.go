package client

import (
	"sort"
	"strconv"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
)

// strays are stored items below the queue's read index, too many to list as dispatched. If the index went back to the
// oldest one, the queue would count and walk all the unused keys after it. So the index goes back only by their number,
// and the keys [from, to) stand for the strays. The store sees neither these keys nor that index. So a restart
// finds the remaining strays as this start did.
type strays struct {
	from, to uint64
	spans    []store.Span // their keys in the store
	firsts   []uint64     // for each span, the queue's key of its first item
	taken    bool         // the read index has reached to
}

func newStrays(spans []store.Span, read uint64) *strays {
	s := &strays{from: read, to: read, spans: spans, firsts: make([]uint64, len(spans))}
	for i := len(spans) - 1; i >= 0; i-- {
		s.from -= spans[i].To - spans[i].From
		s.firsts[i] = s.from
	}
	return s
}

// translate changes a batch of the queue into one for the store.
func (s *strays) translate(ops []store.Op) {
	for i, op := range ops {
		n, numbered := store.Number(op.Key)
		switch {
		case numbered && s.from <= n && n < s.to:
			at := sort.Search(len(s.firsts), func(i int) bool { return s.firsts[i] > n }) - 1
			ops[i].Key = strconv.FormatUint(s.spans[at].From+n-s.firsts[at], 10)
		case op.Key == metadataKey && op.Verb == store.Set && !s.taken:
			m, _ := decodeMetadata(op.Value)
			s.taken = m.read >= s.to
			m.read = max(m.read, s.to)
			ops[i].Value = m.encode()
		}
	}
}
