package waltest

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"time"
)

// task is a function of the user on a goroutine of its own.
type task struct {
	done    chan struct{}
	aborted *abort // set before done is closed
}

// mostSpin bounds the wait for a function that neither returns nor blocks. It may spin until its caller goes on.
const mostSpin = 2 * time.Second

// runAlone starts fn, and returns once fn has ended or waits for another goroutine. So the caller does not run beside fn,
// and yet cannot deadlock with it. A timer could not tell a slow fn from one that waits, and would never fire in a
// bubble of testing/synctest while fn waits for a mutex.
func runAlone(fn func()) *task {
	t, started := &task{done: make(chan struct{})}, make(chan string, 1)
	go func() {
		defer close(t.done)
		defer func() {
			if p := recover(); p != nil {
				t.aborted.what = fmt.Sprint("panic: ", p)
			}
			if t.aborted != nil {
				t.aborted.stack = string(debug.Stack())
			}
		}()
		t.aborted = &abort{what: "ended its goroutine"}
		started <- goroutineID()
		fn()
		t.aborted = nil
	}()
	id, start := <-started, time.Now()
	for yields := 1; !t.hasEnded(); yields++ {
		runtime.Gosched()
		if yields%4096 == 0 && (isBlocked(id) || time.Since(start) > mostSpin) { // isBlocked stops the world
			break
		}
	}
	return t
}

func (t *task) hasEnded() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// wait returns after the function, and repeats its panic.
func (t *task) wait() {
	<-t.done
	if t.aborted != nil {
		panic(*t.aborted)
	}
}

// goroutineID returns the number that this goroutine has in a stack trace.
func goroutineID() string {
	buf := make([]byte, 64)
	return strings.Fields(string(buf[:runtime.Stack(buf, false)]))[1]
}

// isBlocked reports whether the goroutine waits, and so do those that it has started, such as the workers of a compressor.
func isBlocked(id string) bool {
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		related := strings.HasPrefix(stack, "goroutine "+id+" ") || strings.Contains(stack, " in goroutine "+id+"\n")
		if related && !waits(stack) {
			return false
		}
	}
	return true
}

// waits reports whether the stack is that of a goroutine that waits for a channel, a lock or a timer.
func waits(stack string) bool {
	_, status, _ := strings.Cut(stack, "[")
	if strings.HasPrefix(status, "sync.") {
		return !strings.Contains(stack, "waltest.(*Disk).handle") // the disk's locks are free again soon
	}
	return strings.HasPrefix(status, "chan ") || strings.HasPrefix(status, "select") || strings.HasPrefix(status, "sleep")
}

func allStacks() string {
	for size := 64 << 10; ; size *= 4 {
		buf := make([]byte, size)
		if n := runtime.Stack(buf, true); n < size {
			return string(buf[:n])
		}
	}
}
