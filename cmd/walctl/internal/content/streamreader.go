package content

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// StreamPieces reads a stream as package logdir reads a log: it goes on after damage and truncations. Of o it
// uses From and Follow. The Why of a lost piece is the error of its first record. An error ends the loop.
func StreamPieces(ctx context.Context, st *streams.Stream, o logdir.ReadOptions) iter.Seq2[logdir.Piece, error] {
	return func(yield func(logdir.Piece, error) bool) {
		first, last := st.Bounds()
		r := &streamReader{ctx: ctx, stream: st, follow: o.Follow, first: first, next: min(max(o.From, first), last+1)}
		for r.follow || r.next <= last {
			cause := r.read(yield)
			if cause == nil {
				return
			}
			p, err := r.skip(cause)
			if err == nil && p.Last < p.LSN {
				continue
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// streamReader is the state of [StreamPieces].
type streamReader struct {
	ctx    context.Context
	stream *streams.Stream
	follow bool

	first segment.LSN // of the stream, at the last look
	next  segment.LSN
	seen  []uint64 // checksums of the last records before next; 0: that one was lost
}

// mostSeen is the number of records among which a streamReader can tell where a truncation has cut.
const mostSeen = 1 << 16

// read yields the records from r.next on. It returns nil at the end, or if the caller wants no more.
func (r *streamReader) read(yield func(logdir.Piece, error) bool) error {
	records := r.stream.Records(r.next)
	if r.follow {
		records = r.stream.Follow(r.ctx, r.next)
	}
	for record, err := range records {
		if err := cmp.Or(r.ctx.Err(), err); err != nil {
			return err
		}
		r.pass(segment.Hash(record.Data))
		if !yield(logdir.Piece{LSN: record.LSN, Data: record.Data, More: record.More}, nil) {
			break
		}
	}
	return nil
}

func (r *streamReader) pass(checksum uint64) {
	if len(r.seen) == 2*mostSeen {
		r.seen = append(r.seen[:0], r.seen[mostSeen:]...)
	}
	r.seen = append(r.seen, checksum)
	r.next++
}

// skip moves r to where it can go on after cause, and returns the range between. That may be empty.
func (r *streamReader) skip(cause error) (logdir.Piece, error) {
	first, last := r.stream.Bounds()
	p := logdir.Piece{LSN: r.next}
	switch {
	case errors.Is(cause, segment.ErrCorrupt):
		p.Kind = logdir.Lost
		p.Why = cause
		for err := cause; errors.Is(err, segment.ErrCorrupt) && r.next <= last && r.ctx.Err() == nil; {
			r.pass(0)
			_, err = r.stream.Read(r.next, nil)
		}
		if r.next == p.LSN { // the set cannot follow its writer
			return p, cause
		}
	case errors.Is(cause, wal.ErrTruncated):
		p.Kind = logdir.Truncated
		r.next = max(first, r.next)
		r.seen = nil
	case errors.Is(cause, wal.ErrRewound), errors.Is(cause, wal.ErrNotFound):
		p = logdir.Piece{Kind: logdir.Rewound, Last: r.next - 1}
		r.rewind(first, last)
		p.LSN = r.next
		r.first = first
		return p, nil
	default:
		return p, cause
	}
	p.Last = r.next - 1
	return p, nil
}

// rewind moves r back to the first record that has changed. The stream may have grown again since
// the truncation, so its bounds do not say where that was.
func (r *streamReader) rewind(first, last segment.LSN) {
	seen := r.seen
	r.next = min(r.next-segment.LSN(len(seen)), last+1)
	r.seen = nil
	if first < r.first { // only a reset does that
		r.next = first
		seen = nil
	}
	for _, checksum := range seen {
		data, err := r.stream.Read(r.next, nil)
		if errors.Is(err, wal.ErrNotFound) || err == nil && segment.Hash(data) != checksum {
			return
		}
		r.pass(checksum)
	}
}
