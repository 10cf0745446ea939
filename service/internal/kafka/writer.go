package kafka

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// singleWriteTime is how long the writer tries to send a large answer in one piece.
const singleWriteTime = 10 * time.Millisecond

// tinyAnswer is the bytes of a frame that no budget counts. A connection has one at a time, and its buffer is far larger.
const tinyAnswer = 512

// writer answers the requests of one connection.
type writer struct {
	socket net.Conn
	stall  time.Duration
	memory *budget.Booking // of the present answer. Its subject may book some of it
	hangUp context.CancelCauseFunc

	deadline deadline
	served   bool // it has had a request other than ApiVersions
}

// run sends the answers in order. After an error it only releases the remaining turns.
func (w *writer) run(q *queue) {
	var err error
	for t := range q.turns {
		if err == nil {
			err = survive(func() error { return w.send(t) })
			if err != nil {
				w.hangUp(err)
			}
		}
		w.memory.Release()
		q.finish(t)
	}
}

// send waits for the answer of t, and writes it.
func (w *writer) send(t *turn) error {
	answer := t.answer()
	if answer.HangUp != nil {
		w.hangUp(answer.HangUp)
	}
	if answer.Batches != nil {
		defer answer.Batches.Recycle()
	}
	if answer.Response == nil || answer.Response.Key() != kmsg.ApiVersions.Int16() {
		w.served = true
	}
	if answer.Response == nil && !answer.Bare {
		return nil
	}

	frame := encode(t.correlation, answer)
	switch size := int64(cap(frame.Bytes)); {
	case answer.Batches != nil: // a Fetch has already waited for its memory
		w.memory.Add(int64(cap(answer.Batches.Bytes)) + size - w.memory.Size())
	case size <= tinyAnswer:
	case t.answered == nil: // the answer to a Produce must not get lost
		w.memory.Add(size)
	case len(frame.Bytes) <= wire.SmallAnswer:
		w.memory.Add(size)
	default:
		if err := w.memory.Grow(size, budget.NearlyAll); err != nil {
			return err
		}
	}
	defer frame.Recycle() // not before: refused frames would pile up in the pool
	return w.transmit(frame.Bytes)
}

// encode returns the frame of an answer, with its length.
func encode(correlation int32, answer wire.Answer) *wire.Buffer {
	const leastFrame = 128
	size := leastFrame
	if answer.Batches != nil {
		size += len(answer.Batches.Bytes)
	}
	frame := wire.NewBuffer(size)
	frame.Bytes = slices.Grow(frame.Bytes, leastFrame)          // a smaller one would return to another pool
	frame.Bytes = binary.BigEndian.AppendUint32(frame.Bytes, 0) // room for the length
	if answer.Bare {
		frame.Bytes = append(frame.Bytes, answer.Token...)
	} else {
		frame.Bytes = binary.BigEndian.AppendUint32(frame.Bytes, uint32(correlation))
		// A client must be able to read the header of ApiVersions before it knows any versions.
		if answer.Response.IsFlexible() && answer.Response.Key() != kmsg.ApiVersions.Int16() {
			frame.Bytes = append(frame.Bytes, 0) // no tagged fields
		}
		frame.Bytes = answer.Response.AppendTo(frame.Bytes)
	}
	binary.BigEndian.PutUint32(frame.Bytes, uint32(len(frame.Bytes)-lengthSize))
	return frame
}

// transmit writes an answer in pieces, and gives the client Config.Stall for each. A single write
// costs less, so transmit first tries one with a short timeout. It skips that with TLS, where a
// timeout breaks the connection.
func (w *writer) transmit(rest []byte) error {
	if _, secure := w.socket.(*tls.Conn); !secure && len(rest) > progressBytes {
		w.allow(singleWriteTime)
		n, _ := w.socket.Write(rest) // the next write finds any other error again
		rest = rest[n:]
	}
	for len(rest) > 0 {
		w.allow(w.stall)
		n, err := w.socket.Write(rest[:min(len(rest), progressBytes)])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return reason.New(reason.Stalled, "the client has taken nothing of the answer for %v", w.stall)
		} else if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

func (w *writer) allow(patience time.Duration) {
	moved := w.deadline.renew(patience)
	if moved {
		w.socket.SetWriteDeadline(w.deadline.at)
	}
}
