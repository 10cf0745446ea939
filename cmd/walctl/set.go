package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strconv"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file recognizes a set of streams, opens it, and reads one of its streams.

// isSet reports whether the log in dir is a set of streams. The log may be damaged, and plan may be
// nil.
func (t *tool) isSet(dir string, plan *recovery.Plan) bool {
	if plan != nil && plan.Refusal() == nil {
		return streamop.IsRoot(visibleMeta(plan))
	}
	return isRoot(t.oldestMeta(dir))
}

// oldestMeta returns the first meta that can be read. It is zero if a record certainly precedes it.
func (t *tool) oldestMeta(dir string) recovery.Piece {
	damaged := false
	for p, err := range recovery.Rescue(recovery.Config{FS: t.fsys, Dir: dir, Live: true}) {
		switch {
		case err != nil || t.ctx.Err() != nil || p.Kind == recovery.PieceRecord && !damaged:
			return recovery.Piece{}
		case p.Kind == recovery.PieceMeta:
			return recovery.Piece{Kind: p.Kind, Data: append([]byte{}, p.Data...), Codec: p.Codec}
		}
		damaged = true
	}
	return recovery.Piece{}
}

// isRoot reports whether a meta is that of a set of streams.
func isRoot(meta recovery.Piece) bool { return streamop.IsRoot(codec.Visible(meta.Codec, meta.Data)) }

// refuseSet returns an error if dir has a set of streams. harm says what the command would do to it.
func (t *tool) refuseSet(command, dir, harm string) error {
	if !t.isSet(dir, nil) {
		return nil
	}
	return fmt.Errorf("%s: %s is a set of streams: %s", command, dir, harm)
}

// hasGroupSnapshots reports whether dir has a set of etcdraft groups with snapshot files. Only the
// adapter knows which of them belong to one state of the set.
func (t *tool) hasGroupSnapshots(dir string) bool {
	names, _ := t.fsys.List(dir) // the command reports that error when it reads the log
	if slices.ContainsFunc(names, raftfile.IsGroupName) {
		return t.isSet(dir, nil)
	}
	if !t.isSet(dir, nil) {
		return false
	}
	set, err := t.openSet(dir, readOnly) // the files may be missing
	if err != nil {
		return false
	}
	defer set.Close()
	return slices.ContainsFunc(set.Streams(), func(st *streams.Stream) bool {
		_, named := raftfile.NamedByGroup(st.Meta())
		return named
	})
}

// refuseGroups returns an error if a copy of the set in dir would lack snapshot files.
func (t *tool) refuseGroups(command, dir string) error {
	if !t.hasGroupSnapshots(dir) {
		return nil
	}
	return fmt.Errorf("%s: %s is a set of etcdraft groups, and a copy would lack their snapshot files: "+
		"let the program call Groups.Checkpoint, or stop it and copy the directory", command, dir)
}

// refuseIncomplete returns an error if a copy of the set in dir would lack snapshot files or live records.
// The root names lost records too, which needs no key. But that of an older release does not.
func (t *tool) refuseIncomplete(command, dir string) error {
	if err := t.refuseGroups(command, dir); err != nil || !t.isSet(dir, nil) {
		return err
	}
	set, err := t.openSet(dir, readOnly)
	if err != nil { // the copy meets any damage again
		return nil
	}
	defer set.Close()
	if slices.ContainsFunc(set.Usage(), func(u streams.Usage) bool { return u.Lost > 0 }) {
		return fmt.Errorf("%s: %s: %w", command, dir, streamop.ErrLost)
	}
	return nil
}

// openSet opens the set in dir. Its errors are those of [streams.Open].
func (t *tool) openSet(dir string, o streams.Options) (*streams.Set, error) {
	o.Log.FS, o.Log.MustExist, o.Log.Codec = cmp.Or(o.Log.FS, t.fsys), true, (*wal.Codec)(t.codec)
	set, err := streams.Open(dir, &o)
	return set, cmp.Or(errors.Unwrap(err), err) // without the names of the package and the directory
}

var readOnly = streams.Options{Log: wal.Options{ReadOnly: true}}

// streamFlag declares -stream.
func streamFlag(flags *flag.FlagSet, name *string, usage string) {
	flags.Func("stream", "in a set of streams: "+usage, func(text string) error {
		if *name = text; text == "" {
			return errors.New("want the name of a stream")
		}
		return nil
	})
}

// openStream opens the set in dir for reading, and returns one of its streams. The caller closes the set.
func (t *tool) openStream(dir, name string) (*streams.Set, *streams.Stream, error) {
	set, err := t.openSet(dir, readOnly)
	if errors.Is(err, streams.ErrForeign) {
		return nil, nil, fmt.Errorf("-stream is for a set of streams, and %s has a plain log", dir)
	} else if err != nil {
		return nil, nil, t.notOpen(dir, err)
	}
	st, err := streamNamed(set, dir, name)
	if err != nil {
		_ = set.Close() // it was only read
		return nil, nil, err
	}
	return set, st, nil
}

// streamNamed returns a stream of the set in dir. name may be in quotes, as walctl prints it.
func streamNamed(set *streams.Set, dir, name string) (*streams.Stream, error) {
	if unquoted, err := strconv.Unquote(name); err == nil && name[0] == '"' {
		name = unquoted
	}
	st, err := set.Stream(name)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s has no stream %q: \"walctl ls\" lists the streams", dir, name)
	}
	return st, err
}

// streamReader reads a stream as [reader] reads a log: it goes on after damage and truncations.
type streamReader struct {
	*tool
	stream *streams.Stream
	follow bool

	first segment.LSN // of the stream, at the last look
	next  segment.LSN
	seen  []uint64 // checksums of the last records before next; 0: that one was lost
}

// mostSeen is the number of records among which a streamReader can tell where a truncation has cut.
const mostSeen = 1 << 16

// pieces returns the records from the LSN from on. The why of a lost piece is the error of its first
// record. An error ends the loop.
func (r *streamReader) pieces(from segment.LSN) iter.Seq2[piece, error] {
	return func(yield func(piece, error) bool) {
		var last segment.LSN
		r.first, last = r.stream.Bounds()
		r.next = min(max(from, r.first), last+1)
		for r.follow || r.next <= last {
			records := r.stream.Records(r.next)
			if r.follow {
				records = r.stream.Follow(r.ctx, r.next)
			}
			var record wal.Record
			var err error
			for record, err = range records {
				if err = cmp.Or(r.ctx.Err(), err); err != nil {
					break
				}
				r.pass(segment.Hash(record.Data))
				if !yield(piece{lsn: record.LSN, data: record.Data, more: record.More}, nil) {
					return
				}
			}
			if err == nil {
				return
			}
			if p, err := r.skip(err); (err != nil || p.lsn <= p.last) && !yield(p, err) || err != nil {
				return
			}
		}
	}
}

func (r *streamReader) pass(checksum uint64) {
	if len(r.seen) == 2*mostSeen {
		r.seen = append(r.seen[:0], r.seen[mostSeen:]...)
	}
	r.seen, r.next = append(r.seen, checksum), r.next+1
}

// skip moves r to where it can go on after cause, and returns the range between. That may be empty.
func (r *streamReader) skip(cause error) (piece, error) {
	first, last := r.stream.Bounds()
	p := piece{lsn: r.next}
	switch {
	case errors.Is(cause, segment.ErrCorrupt):
		p.kind, p.why = pieceLost, cause
		for err := cause; errors.Is(err, segment.ErrCorrupt) && r.next <= last && r.ctx.Err() == nil; _, err = r.stream.Read(r.next, nil) {
			r.pass(0)
		}
		if r.next == p.lsn { // the set cannot follow its writer
			return p, cause
		}
	case errors.Is(cause, wal.ErrTruncated):
		p.kind, r.next, r.seen = pieceTruncated, max(first, r.next), nil
	case errors.Is(cause, wal.ErrRewound), errors.Is(cause, wal.ErrNotFound):
		p = piece{kind: pieceRewound, last: r.next - 1}
		r.rewind(first, last)
		p.lsn, r.first = r.next, first
		return p, nil
	default:
		return p, cause
	}
	p.last = r.next - 1
	return p, nil
}

// rewind moves r back to the first record that has changed. The stream may have grown again since
// the truncation, so its bounds do not say where that was.
func (r *streamReader) rewind(first, last segment.LSN) {
	seen := r.seen
	r.next, r.seen = min(r.next-segment.LSN(len(seen)), last+1), nil
	if first < r.first { // only a reset does that
		r.next, seen = first, nil
	}
	for _, checksum := range seen {
		data, err := r.stream.Read(r.next, nil)
		if errors.Is(err, wal.ErrNotFound) || err == nil && segment.Hash(data) != checksum {
			return
		}
		r.pass(checksum)
	}
}
