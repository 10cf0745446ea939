// Package load runs the same work on several write-ahead logs and measures them. A log is a
// [Target], and its work is a [Workload]. [Run] measures every target with every workload, in
// rounds. A [Report] has the medians over the rounds.
//
// "The disk" is a loop without a log that writes and syncs the same bytes. It shows the most
// that the machine can do.
package load

import (
	"context"
	"time"
)

// Target is a log to measure.
type Target struct {
	Name string

	// Gaps says what this log promises less than a durable log with checksums. The report
	// prints it.
	Gaps []string

	NotDurable  bool // it does not sync appends, and does only work that need not be durable
	AlwaysSyncs bool // it syncs every append, and does no work with appends that are not synced
	OnlyAppends bool // it is measured in durable appends only

	// Open opens a new log in dir, which is empty.
	Open func(dir string, o Options) (Log, error)

	// Reopen opens the log in dir again after a Close. nil: Open does that.
	Reopen func(dir string, o Options) (Log, error)

	// Durable replaces Open for a log that runs as a program of its own. It appends records of
	// size bytes from n threads for about d. Each record is durable before its thread appends
	// the next.
	Durable func(dir string, n, size int, d time.Duration) (Result, error)
}

type Options struct {
	SegmentSize int64 // bytes; 0: 64 MiB
	Relaxed     bool  // an append need not be durable when it returns
	Whole       bool  // opening the log verifies all of it, if it is a [Verifier]
}

// Log is an open log. Many goroutines call Append at once. A log may also have the interfaces
// below. A workload leaves out the targets that lack an interface it needs.
type Log interface {
	// Append appends a record. It returns when the record is durable, or earlier with
	// Options.Relaxed.
	Append(data []byte) error

	Close() error
}

// ContextAppender appends with a context. A log that lacks it is not left out, but does its usual Append.
type ContextAppender interface {
	// AppendContext returns when the record is durable, or when ctx ends.
	AppendContext(ctx context.Context, data []byte) error
}

// Batcher appends several records at once.
type Batcher interface {
	AppendBatch(data [][]byte) error
}

// Async appends without waiting. Each record under way has a slot, a number from 0 up. So the
// log needs no memory for each record.
type Async interface {
	// Slots says how many slots there are. It is called once, before the other methods.
	Slots(n int)

	// AppendAsync starts to append a record, and keeps it in the slot.
	AppendAsync(slot int, data []byte) error

	// Wait returns when the record in the slot is durable.
	Wait(slot int) error
}

// Forgetter appends records that nobody ever waits for.
type Forgetter interface {
	AppendAndForget(data []byte) error
}

// Chooser lets each append of a log with Options.Relaxed choose its durability.
type Chooser interface {
	Forgetter

	// AppendDurable returns when the record is durable.
	AppendDurable(data []byte) error
}

// Scanner reads all records in order.
type Scanner interface {
	// Scan returns the number of records, and how many bytes of data they have.
	Scan() (records, bytes int64, err error)
}

// Reader reads record n. The first one is number 0.
type Reader interface {
	Read(n uint64, dst []byte) ([]byte, error)
}

// Verifier marks a log that heeds [Options.Whole].
type Verifier interface{ VerifiesWhole() }

// Truncater drops the records before number n.
type Truncater interface {
	TruncateFront(n uint64) error
}

// Follower reads new records until the log is closed.
type Follower interface {
	// Follow calls seen for each record from the first one on. It returns when the log is
	// closed.
	Follow(seen func(data []byte)) error
}
