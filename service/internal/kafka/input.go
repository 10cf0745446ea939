package kafka

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/tidemark/tidemark/service/reason"
)

// input is the bytes from a client. Each read has a deadline.
type input struct {
	socket   net.Conn
	buffered *bufio.Reader
	stall    time.Duration
	deadline deadline
}

// await waits for the first byte of a request.
func (in *input) await(ctx context.Context, patience time.Duration) error {
	if err := in.allow(ctx, patience); err != nil {
		return err
	}
	_, err := in.buffered.Peek(1)
	return err
}

// peek returns the next bytes of a request, and leaves them unread.
func (in *input) peek(ctx context.Context, size int) ([]byte, error) {
	if err := in.expect(ctx, size); err != nil {
		return nil, err
	}
	head, err := in.buffered.Peek(size)
	return head, in.explainTimeout(err)
}

// read fills p with the next bytes of a request.
func (in *input) read(ctx context.Context, p []byte) error {
	if err := in.expect(ctx, len(p)); err != nil {
		return err
	}
	_, err := io.ReadFull(in.buffered, p)
	return in.explainTimeout(err)
}

// lend takes the next size bytes without a copy. They are valid until the next call. It returns nil if they have not all arrived.
func (in *input) lend(size int) []byte {
	if size > in.buffered.Buffered() {
		return nil
	}
	data, _ := in.buffered.Peek(size) // it need not read
	in.buffered.Discard(size)
	return data[:size:size]
}

// expect prepares a read of size bytes of a request. Bytes that have already arrived need no deadline.
func (in *input) expect(ctx context.Context, size int) error {
	if size <= in.buffered.Buffered() {
		return ctx.Err()
	}
	return in.allow(ctx, in.stall)
}

// allow sets the deadline before it looks at ctx. When ctx ends, the connection moves the deadline into the past.
// So a read either sees that ctx has ended, or is interrupted.
func (in *input) allow(ctx context.Context, patience time.Duration) error {
	moved := in.deadline.renew(patience)
	if moved {
		in.socket.SetReadDeadline(in.deadline.at)
	}
	return ctx.Err()
}

func (in *input) explainTimeout(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return reason.New(reason.Stalled, "the rest of the request has not come within %v", in.stall)
	}
	return err
}
