package waltest

import (
	"fmt"
	"slices"
	"sync"
)

// Writes numbers the writes of [Test.Work] from 0, and notes which of them the engine has
// acknowledged. If Work runs again on a recovered engine, the numbers go on. All methods may be
// called concurrently.
type Writes struct {
	mu     sync.Mutex
	acked  []int // only grows, so histories share it
	unsure []int // sorted
	ended  bool  // the process was killed, so no client gets an answer
}

// Do calls write with the number of a new write, and returns its error. nil acknowledges the write.
func (w *Writes) Do(write func(n int) error) error {
	n := w.Begin()
	err := write(n)
	if err == nil {
		w.Ack(n)
	}
	return err
}

// Begin returns the number of a new write. Call it before the engine gets the write. Begin and Ack
// are Do in two steps, for engines that acknowledge later, or many writes at once.
func (w *Writes) Begin() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.acked) + len(w.unsure)
	w.unsure = append(w.unsure, n)
	return n
}

// Ack notes that the engine has reported write n as durable. It panics if Begin has not returned n.
func (w *Writes) Ack(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n < 0 || n >= len(w.acked)+len(w.unsure) {
		panic(fmt.Sprintf("waltest: Ack of write %d, which Begin has not returned", n))
	}
	i, unsure := slices.BinarySearch(w.unsure, n)
	if unsure && !w.ended {
		w.unsure = slices.Delete(w.unsure, i, i+1)
		w.acked = append(w.acked, n)
	}
}

func (w *Writes) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
}

func (w *Writes) history() History {
	w.mu.Lock()
	defer w.mu.Unlock()
	return History{slices.Clip(w.acked), slices.Clone(w.unsure)}
}

// History has the numbers of the writes that had begun when the power failed.
type History struct {
	Acked  []int // these must survive; in the order of their acknowledgement
	Unsure []int // these may survive: they were under way, or had failed; in ascending order
}

// CheckCount returns an error unless an engine may have n writes after this history.
func (h History) CheckCount(n int) error {
	if n < len(h.Acked) {
		return fmt.Errorf("the engine has %d writes, but had acknowledged %d", n, len(h.Acked))
	}
	if begun := len(h.Acked) + len(h.Unsure); n > begun {
		return fmt.Errorf("the engine has %d writes, but only %d had begun", n, begun)
	}
	return nil
}

// firstAcks returns a copy of h in which only the first n acknowledgements were given.
func (h History) firstAcks(n int) History {
	unsure := slices.Concat(h.Unsure, h.Acked[n:])
	slices.Sort(unsure)
	return History{slices.Clone(h.Acked[:n]), unsure}
}

// withoutUnsureFrom returns a copy of h in which the unsure writes from number n on have not begun.
func (h History) withoutUnsureFrom(n int) History {
	h = h.clone()
	h.Unsure = slices.DeleteFunc(h.Unsure, func(write int) bool { return write >= n })
	return h
}

func (h History) clone() History { return h.firstAcks(len(h.Acked)) }

// resume returns the writes of a process that starts after h.
func (h History) resume() *Writes {
	h = h.clone()
	return &Writes{acked: h.Acked, unsure: h.Unsure}
}
