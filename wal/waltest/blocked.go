package waltest

import (
	"runtime"
	"strings"
	"time"
)

// This file tells a slow function from one that waits, by the text of stack traces. A timer cannot do that. It would
// also never fire in a bubble of testing/synctest while a goroutine waits for a mutex.

// family is a goroutine and its descendants. The value is the number of that goroutine in a stack trace.
type family string

func thisFamily() family {
	buf := make([]byte, 64)
	return family(strings.Fields(string(buf[:runtime.Stack(buf, false)]))[1])
}

// progress is the outcome of a wait for an event.
type progress int

const (
	happened progress = iota
	blocked           // each goroutine waits
	spinning          // the wait has reached its bound; a goroutine may poll until the caller goes on
)

const (
	firstLook  = 1 << 12 // yields before await looks at the stacks; that stops the world, so the number doubles
	sureLooks  = 3       // in a row, since a goroutine may wait briefly for one of another family
	mostSpin   = 2 * time.Second
	mostYields = 1 << 21 // the bound in a bubble, where the clock stands still
)

// await returns once event is closed, or the family cannot go on.
func (f family) await(event <-chan struct{}) progress {
	start, nextLook, looks := time.Now(), firstLook, 0
	for yields := 0; !isClosed(event); yields++ {
		elapsed := time.Since(start)
		switch {
		case looks == sureLooks:
			return blocked
		case elapsed > mostSpin, elapsed == 0 && yields == mostYields:
			return spinning
		case yields == nextLook && f.isBlocked():
			nextLook += firstLook
			looks++
		case yields == nextLook:
			nextLook *= 2
			looks = 0
		}
		runtime.Gosched()
	}
	return happened
}

func isClosed(event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	default:
		return false
	}
}

// isBlocked reports whether each goroutine of f, and of the caller's family, waits. The caller need not be found in f,
// since a stack names only the parent, and that may have ended.
func (f family) isBlocked() bool {
	own := thisFamily()
	parents, busy := map[family]family{}, []family(nil)
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		id, _, _ := strings.Cut(strings.TrimPrefix(stack, "goroutine "), " ")
		_, creator, _ := strings.Cut(stack, " in goroutine ")
		parent, _, _ := strings.Cut(creator, "\n")
		parents[family(id)] = family(parent)
		if !waits(stack) {
			busy = append(busy, family(id))
		}
	}
	for _, id := range busy {
		for ; id != ""; id = parents[id] {
			if id == f || id == own {
				return false
			}
		}
	}
	return true
}

// waits reports whether the stack is that of a goroutine that waits for a channel, a lock or a timer, or in await.
func waits(stack string) bool {
	_, status, _ := strings.Cut(stack, "[")
	for _, reason := range []string{"chan ", "select", "sync.", "sleep"} {
		if strings.HasPrefix(status, reason) {
			return true
		}
	}
	return strings.Contains(stack, "waltest.family.await(")
}

func allStacks() string {
	for size := 64 << 10; ; size *= 4 {
		buf := make([]byte, size)
		if n := runtime.Stack(buf, true); n < size {
			return string(buf[:n])
		}
	}
}
