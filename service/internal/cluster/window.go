package cluster

import (
	"sync"
	"time"
)

const (
	firstWindow = 64 << 10 // bytes
	minWindow   = 16 << 10
	maxUnmarked = 256 << 10

	queueTime = 80 * time.Millisecond // that bytes should spend in the buffers of kernels and routers

	// While all receipts are late, the connection empties now and then, to measure its round trip again.
	// That costs a fast link some of its rate. A window that has shrunk to firstWindow has little to lose.
	measureEvery, measureSmallEvery = time.Minute, 5 * time.Second
)

// window bounds the bytes in flight on a connection. Nothing can overtake those, and the kernel alone
// would take megabytes. It is safe for concurrent use.
//
// The dialer puts marks between its frames, and the acceptor answers each with a receipt. The window
// follows the bytes that the link carries in one round trip plus queueTime. So it also fills a fast or long link.
type window struct {
	mu       sync.Mutex
	heard    bool // the acceptor has answered the first hello
	size     int
	flying   int    // bytes without a receipt
	unmarked int    // those after the last mark
	marks    []mark // oldest first

	roundTrip time.Duration // the shortest one
	timely    time.Time     // of the last receipt that was not late, or the last measurement
	measuring bool          // nothing is sent until a lone mark has its receipt
}

type mark struct {
	at     time.Time
	bytes  int // since the previous mark
	flying int // with those
}

// room returns the bytes that may be sent now, and the largest part that the backlog should make.
// The latter is 0 until the acceptor is heard.
func (w *window) room() (bytes, largest int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.heard:
		return firstWindow - w.flying, 0
	case w.measuring:
		return 0, 0
	}
	return w.size - w.flying, w.step()
}

// step returns the bytes that the link carries in about a quarter of queueTime.
func (w *window) step() int {
	return max(int(float64(w.size/4)*float64(queueTime)/float64(w.roundTrip+queueTime)), minWindow/4)
}

// send books bytes, which may be none. It reports whether a mark must follow them.
func (w *window) send(bytes int, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flying += bytes
	w.unmarked += bytes
	due := w.unmarked >= min(w.step(), maxUnmarked) || len(w.marks) == 0 && (w.measuring || w.timely.IsZero())
	if !w.heard || !due {
		return false
	}
	w.marks = append(w.marks, mark{now, w.unmarked, w.flying})
	w.unmarked = 0
	return true
}

// hear takes a byte of the acceptor.
func (w *window) hear(b byte, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.heard && b == receiptByte:
		w.heard = true
		w.size = firstWindow
		w.roundTrip = time.Hour
	case b == receiptByte && len(w.marks) > 0:
		w.adjust(w.marks[0], now)
		w.flying -= w.marks[0].bytes
		w.marks = w.marks[1:]
	}
}

// adjust learns from the receipt for m.
func (w *window) adjust(m mark, now time.Time) {
	took := now.Sub(m.at)
	w.roundTrip = min(w.roundTrip, took)
	goal := w.roundTrip + queueTime
	if w.measuring && m.flying == 0 {
		if took > goal { // the route has changed, or other traffic fills its buffers
			w.roundTrip = took
		}
		w.measuring, w.timely = false, now
		return
	}

	gain := 2.0
	if took > goal-queueTime/2 {
		gain = float64(goal) / float64(took)
	}
	fits := minWindow + int(min(gain*float64(m.flying), maxQueuedBytes)) // the sum evens out senders that share a link
	if took <= goal {
		w.size, w.timely = max(w.size, fits), now
		return
	}
	w.size = max(min(w.size, w.flying)-m.bytes, fits)
	if late := now.Sub(w.timely); late >= measureEvery || late >= measureSmallEvery && w.size <= firstWindow {
		w.measuring = true
	}
}
