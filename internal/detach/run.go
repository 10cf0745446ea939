// Package detach lets a call return when its context ends, although its work waits for the disk. No context can end a call of
// the file system. So the work runs on a goroutine of its own, and the caller may abandon it.
//
// Abandoned work goes on, and should stop at its next look at the context. It must not use the caller's memory or call the
// caller's code, except through [Caller.Do]. The caller may read the variables that the work sets only after a success.
//
// Something must keep abandoned work from piling up, and let Close wait for it:
//
//	Run    the work holds a lock of its owner
//	Group  the work belongs to an open object
//	Jobs   the work belongs to no object, such as a restore
package detach

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"
)

// Run calls work, even if ctx has ended, and returns its result. If ctx ends first, Run returns its error. If ctx cannot end,
// work runs on the caller's goroutine. A panic of work reaches the caller, unless that has left.
func Run(ctx context.Context, work func(*Caller) error) error { return run(ctx, 0, work) }

// run is Run, but waits for the time of grace after ctx has ended.
func run(ctx context.Context, grace time.Duration, work func(*Caller) error) error {
	c := &Caller{ctx: ctx}
	if ctx.Done() == nil {
		return work(c)
	}
	c.result = make(chan outcome, 1)
	go c.serve(work)
	select {
	case o := <-c.result:
		return o.deliver()
	case <-ctx.Done():
	}
	if grace > 0 {
		select {
		case o := <-c.result:
			return o.deliver()
		case <-time.After(grace):
		}
	}
	return c.leave()
}

// Caller is the goroutine that waits for some work. Its methods are safe for concurrent use.
type Caller struct {
	ctx    context.Context
	result chan outcome // holds that of the work

	mu    sync.Mutex
	left  bool
	calls sync.WaitGroup // of Do; none is added once left is set
}

// Do calls f, which may use the caller's memory and code. The caller stays until f returns. If it has left, Do returns the
// error of its context instead.
func (c *Caller) Do(f func() error) error {
	c.mu.Lock()
	if c.left {
		c.mu.Unlock()
		return c.ctx.Err()
	}
	c.calls.Add(1)
	c.mu.Unlock()
	defer c.calls.Done()
	return f()
}

// Notify is [Caller.Do] for a callback without a result, such as one for progress.
func (c *Caller) Notify(f func()) {
	_ = c.Do(func() error { // the work notices the end of its context by itself
		f()
		return nil
	})
}

// Get is [Caller.Do] for a function with a result.
func Get[T any](c *Caller, f func() (T, error)) (result T, err error) {
	err = c.Do(func() (err error) {
		result, err = f()
		return err
	})
	return result, err
}

func (c *Caller) serve(work func(*Caller) error) {
	var o outcome
	defer func() {
		if p := recover(); p != nil {
			o.panicked = fmt.Sprintf("%v\n\n%s", p, debug.Stack())
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.left && o.panicked != "" {
			panic(o.panicked)
		}
		c.result <- o
	}()
	o.err = work(c)
	o.returned = true
}

// leave abandons the work, unless that has just ended.
func (c *Caller) leave() error {
	c.mu.Lock()
	c.left = true
	ended := len(c.result) > 0
	c.mu.Unlock()
	if ended {
		return (<-c.result).deliver()
	}
	c.calls.Wait()
	return c.ctx.Err()
}

// outcome says how some work has ended.
type outcome struct {
	returned bool
	err      error
	panicked string // the value and the stack
}

// deliver ends the caller's call in the same way.
func (o outcome) deliver() error {
	if o.panicked != "" {
		panic(o.panicked)
	}
	if !o.returned {
		runtime.Goexit()
	}
	return o.err
}
