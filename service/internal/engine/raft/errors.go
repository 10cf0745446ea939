package raft

import (
	"errors"
	"fmt"
)

// The errors of this package.
var (
	// ErrStopped: the group is closed, or the loop has failed.
	ErrStopped = errors.New("the raft group has stopped")

	// ErrNoMajority: a barrier got no answer in time, or this member is far behind.
	ErrNoMajority = errors.New("no majority has answered in time")

	// ErrForgotten: the member lacks entries that it has acknowledged.
	ErrForgotten = errors.New("entries that were durable are gone")
)

// An Isolator decides whether an error concerns only its group. The loop calls it as it calls a [Machine].
type Isolator interface {
	// Isolate reports whether only this group stops.
	Isolate(error) bool
}

// fatal is the panic value of a group that cannot continue. A panic is the only way to get an error
// of the storage out of etcd's raft. The other errors of a step use it too.
type fatal struct{ err error }

// abortOn ends the present step of a group if there is an error. Group.try decides what stops.
func abortOn(err error, groupName string) {
	if err != nil {
		panic(fatal{fmt.Errorf("%s: %w", groupName, err)})
	}
}

// catch returns the error with which work has aborted. It lets other panics pass.
func catch(work func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case fatal:
			err = cause.err
		default:
			panic(cause)
		}
	}()
	work()
	return nil
}

// try runs a part of a step. After an error, the state of the group is undefined. So the group
// leaves the loop if its Isolator agrees. Otherwise the error reaches Loop.run, which stops all groups.
func (g *Group) try(work func()) {
	err := catch(work)
	if err == nil {
		return
	}
	if g.Isolator == nil || !g.Isolator.Isolate(err) {
		panic(fatal{err})
	}
	g.leave()
}
