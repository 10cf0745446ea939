package waltest

import (
	"fmt"
	"runtime/debug"
)

// task is a function of the user on a goroutine of its own.
type task struct {
	done    chan struct{}
	aborted *abort // set before done is closed
}

func startTask(fn func()) *task {
	t := &task{done: make(chan struct{})}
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
		fn()
		t.aborted = nil
	}()
	return t
}

// wait returns after the function, and repeats its panic.
func (t *task) wait() {
	<-t.done
	if t.aborted != nil {
		panic(*t.aborted)
	}
}
