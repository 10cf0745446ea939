package streams

import (
	"context"
	"slices"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/spin"
)

// journal has the ops that no recap repeats yet, in the form of a recap. The table has applied the
// first ones. The others wait for that, or are on their way to the disk.
type journal struct {
	// Under Set.order and mu of the journal to change it, and under either to read it. So appends add
	// ops while the table applies earlier ones.
	mu  spin.Mutex
	ops []byte

	// Under Set.mu.
	from    LSN // the position of the first op
	applied int // bytes. Only discard changes these
}

// add adds ops, and returns the size before them.
func (j *journal) add(ops ...op) (size int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	size = len(j.ops)
	for i := range ops {
		j.ops = ops[i].AppendBrief(j.ops)
	}
	return size
}

// cut removes the ops after size bytes, which the log does not have.
func (j *journal) cut(size int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ops = j.ops[:size]
}

// all returns the ops. Only the bytes of the visible ones may be read without Set.order.
func (j *journal) all() []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.ops
}

// apply applies the ops up to position last to t.
func (j *journal) apply(t *table, last LSN) error {
	ops := j.all()
	rest, err := t.replay(ops[j.applied:], last)
	j.applied = len(ops) - len(rest)
	return err
}

// discard removes n applied ops with size bytes. Requires Set.order and Set.mu.
func (j *journal) discard(size int, n LSN) {
	if rest := j.ops[size:]; cap(j.ops) > 4*recapSize && len(rest) < cap(j.ops)/4 {
		j.ops = slices.Concat(rest)
	} else {
		j.ops = j.ops[:copy(j.ops, rest)]
	}
	j.from, j.applied = j.from+n, j.applied-size
}

const (
	recapEvery = 1 << 20   // bytes of the log between two recaps
	recapSize  = 256 << 10 // bytes after which a recap takes no more ops, under a light load
)

// pad has the size of a page.
var pad [4 << 10]byte

// recap writes recaps of all applied ops. The last one makes start the start of the set. The caller
// holds cleaner.working.
func (s *Set) recap(ctx context.Context, start LSN, kept bool) error {
	s.lock()
	left, end, written := s.journal.applied, s.mu.applied+1, s.mu.written
	s.mu.Unlock()
	most := min(max(recapSize, left/4), mostStep) // the recaps must keep up with the callers
	for first := true; first || left > 0; first = false {
		if err := ctx.Err(); err != nil {
			return err
		}
		size, err := s.recapSome(left, most, end, start, kept)
		if err != nil {
			return err
		}
		left -= size
	}
	s.mu.Lock()
	s.mu.due.written = written + recapEvery
	s.mu.Unlock()
	return nil
}

// recapSome writes one recap, of at most left bytes, and returns its size. The recap takes no more
// ops once it has most bytes. end is the position after the left bytes.
func (s *Set) recapSome(left, most int, end, start LSN, kept bool) (size int, err error) {
	s.mu.Lock()
	ops, from := s.journal.all()[:left], s.journal.from
	s.mu.Unlock()
	size, n := left, end-from
	if left > most {
		size, n = firstOps(ops, most)
	}
	root := s.cleaner.root
	root.Lost = s.oldestGivenUp()
	if root.Covered = from + n; size == left {
		root.Start = start
	}
	err = s.step(kept, func(d *draft) {
		root.Recap, root.Next = s.order.next+1, s.order.nextID
		d.root = root.Append(nil)
		d.ops = append(d.ops, op{Kind: streamop.Pad, Body: pad[:min(int64(len(pad)), s.sizes.segment/16)]},
			op{Kind: streamop.Recap, LSN: from, Arg: s.cleaner.root.Recap, Body: ops[:size]})
	})
	if err != nil {
		return 0, err
	}
	s.cleaner.root = root
	s.order.Lock() // try may be about to cut the journal back
	defer s.order.Unlock()
	s.lock()
	defer s.mu.Unlock()
	s.journal.discard(size, n)
	return size, nil
}

// firstOps takes ops from the front until they have least bytes. It returns their size and their number.
func firstOps(ops []byte, least int) (size int, n LSN) {
	var o op
	for rest := ops; size < least; n++ {
		rest, _ = o.DecodeBrief(rest) // the table has applied it
		size = len(ops) - len(rest)
	}
	return size, n
}

// recapIfDue writes a recap if the log has grown enough or has begun a segment. With now, it writes
// one if anything has changed.
func (s *Set) recapIfDue(ctx context.Context, now bool) error {
	now = s.cleaner.rotated.Swap(false) || now
	s.lock()
	due := s.mu.changed >= s.journal.from && now || s.mu.written >= s.mu.due.written
	s.mu.Unlock()
	if !due {
		return nil
	}
	return s.recap(ctx, s.cleaner.root.Start, false)
}
