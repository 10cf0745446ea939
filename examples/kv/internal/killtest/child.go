package killtest

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// ChildCommand is the command of kv with which a [Test] starts its child.
const ChildCommand = "crash-child"

// writers is the number of goroutines that put. Each waits for its put, so no more are in flight.
const writers = 64

// put is put number n of a writer. Parent and child both compute its key and value.
type put struct{ round, writer, n int }

// key is the same for four writers, which put it at about the same time. So the order of the log decides its value.
func (p put) key() string { return fmt.Sprintf("%d/%d", p.n, p.writer/4) }

func (p put) value() string {
	return fmt.Sprintf("put %d of writer %d in round %d", p.n, p.writer, p.round)
}

// Child puts until it is killed, or until an error occurs. It reports each put that has returned,
// as the line "WRITER LSN". reports must not be buffered.
func Child(args []string, reports io.Writer) error {
	if len(args) != 2 {
		return fmt.Errorf("%s has %d arguments, want a log and a round", ChildCommand, len(args))
	}
	round, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	s, err := open(args[0], wal.Options{})
	if err != nil {
		return err
	}
	failed := make(chan error, writers)
	for writer := range writers {
		go func() { failed <- write(s, put{round: round, writer: writer}, reports) }()
	}
	return <-failed
}

// write makes the puts of one writer, from p on.
func write(s engine.Store, p put, reports io.Writer) error {
	for ; ; p.n++ {
		lsn, err := s.Put(context.Background(), p.key(), p.value())
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(reports, "%d %d\n", p.writer, lsn); err != nil {
			return err
		}
	}
}
