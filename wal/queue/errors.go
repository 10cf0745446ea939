package queue

import (
	"errors"
)

// The errors that a queue returns, in addition to those of package wal. Test them with errors.Is.
var (
	// ErrFull: the queue is at Options.MaxBytes or Options.MaxAge. The items are certainly not in it. The text names the
	// consumer that needs the oldest item.
	ErrFull = errors.New("queue: full")

	// ErrNoConsumer: the consumer was deleted, or never existed.
	ErrNoConsumer = errors.New("queue: no such consumer")

	// ErrNotDelivered: the consumer has not got that item yet. The call has changed nothing.
	ErrNotDelivered = errors.New("queue: the item was not delivered")
)
