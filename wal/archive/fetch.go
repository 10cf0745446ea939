package archive

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file gets the objects of a restore, and verifies them.

// A restore fetches so many segments at once, and so many pieces of each. One segment is synced while
// the other is fetched.
const segmentsAtOnce, piecesAtOnce = 2, 4

// fetch writes the segments in list, and returns the FRONT of p.
func (r *restore) fetch(ctx context.Context, p piece, list []stretch) (front frontfile.Front, err error) {
	front = frontfile.Front{First: p.First, Oldest: 1, Ended: true, Codecs: p.Codecs, Key: p.Key}
	if id, err := hex.DecodeString(p.Log); err != nil || copy(front.Log[:], id) != len(front.Log) {
		return front, damaged(pieceName(p.N), "has no id of a log")
	}
	if p.End.ID == 0 {
		list = nil
	}
	err = r.fetchSegments(ctx, front.Log, list, p.End.ID)
	if n := len(list); n > 0 {
		end := list[0].end
		front.End = segment.Pin{ID: end.ID, Salt: end.Salt, Length: end.Length, Durable: end.Length, Chain: end.Chain, Last: end.Last}
		front.Oldest, front.Newest = list[n-1].end.ID, end.ID
	}
	return front, err
}

// fetchSegments writes and verifies the segments in list. newest is the id of the log's last one.
func (r *restore) fetchSegments(ctx context.Context, log segment.LogID, list []stretch, newest uint64) error {
	for _, s := range list {
		r.total += s.end.Length
	}
	r.buffers = make(chan []byte, segmentsAtOnce*piecesAtOnce)
	for range cap(r.buffers) {
		r.buffers <- nil
	}
	return each(ctx, uint64(len(list)), segmentsAtOnce, func(ctx context.Context, i uint64) error {
		return r.target.create(list[i].end.ID, func(file vfs.File) (err error) {
			if err = r.fill(ctx, file, list[i]); err == nil {
				list[i].end, err = r.verify(file, log, list[i], list[i].end.ID == newest)
			}
			if err == nil {
				err = file.Truncate(max(list[i].end.Length, list[i].Run.Step))
			}
			return err
		})
	})
}

// pass passes s to the caller, or only verifies it.
func (r *restore) pass(ctx context.Context, s snapshot) (err error) {
	sr := &snapshotReader{ctx: ctx, catalog: r.catalog, snapshot: s, codec: r.Codec, stored: r.Snapshot == nil && r.Codec == nil, got: r.got}
	if r.Snapshot == nil {
		_, err = io.Copy(io.Discard, sr)
	} else if err = r.Snapshot(s.LSN, sr); err == nil && sr.err != io.EOF { // the caller may have ignored it
		err = sr.err
	}
	return err
}

// fill writes the pieces of s to file.
func (r *restore) fill(ctx context.Context, file vfs.File, s stretch) error {
	return each(ctx, s.N-s.Run.Start+1, piecesAtOnce, func(ctx context.Context, i uint64) (err error) {
		n, buf := s.Run.Start+i, <-r.buffers
		defer func() { r.buffers <- buf }()
		buf = slices.Grow(buf[:0], int(min(s.End.Length+lineRoom, pieceSize+pieceSize/16))) // so most pieces fit
		if buf, err = r.get(ctx, pieceName(n), 0, buf); err != nil {
			return err
		}
		p, body, err := decode[piece](pieceName(n), buf)
		if err = cmp.Or(err, r.check(p, n)); err == nil {
			_, err = file.WriteAt(body, p.Off)
			r.got(len(body))
		}
		return err
	})
}

func (r *restore) got(size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done += int64(size); r.Progress != nil {
		r.Progress(r.done, max(r.done, r.total))
	}
}

// verify scans the file of s, and returns its end. In the last segment it also finds the meta. With LSN,
// that segment ends with the batch of record s.end.Last.
func (r *restore) verify(file vfs.File, log segment.LogID, s stretch, isLast bool) (got pin, err error) {
	cut := isLast && r.LSN != 0
	f := segment.File{ReaderAt: file, Path: fmt.Sprintf("%s, from %s to %s", segment.Name(s.end.ID), pieceName(s.Run.Start), pieceName(s.N))}
	if f.Header, err = segment.ReadHeader(file, f.Path, s.end.ID); err == nil {
		err = f.ReadFirst(max(s.end.Length, s.Run.Step))
	}
	if err != nil || f.Header.Log != log || f.Header.Salt != s.end.Salt || pinOf(f.First.Prev) != s.Run.Prev || f.First.Base != s.Run.Base {
		return got, cmp.Or(err, damaged(f.Path, "is another segment than the pieces say"))
	}
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	sc, got, before := &buf.scanner, s.end, s.Run.Base-1
	sc.Start(&f, s.end.Length)
	for step := sc.Next(); step != segment.StepEnd; step = sc.Next() {
		got.Length, got.Chain, got.Last = sc.Off(), sc.Chain(), sc.NextLSN()-1
		if f := sc.Frame(); isLast && step == segment.StepFrame && f.Type == segment.TypeMeta {
			r.meta = append(r.meta[:0], codec.Visible(f.Codec, f.Data)...)
		}
		switch {
		case !cut || step != segment.StepFrame || sc.Frame().More && got.Length < s.end.Length:
		case got.Last < s.end.Last:
			before = got.Last
		case got.Last == s.end.Last:
			return got, nil
		default:
			return got, fmt.Errorf("%w: LSN %d does not end a batch. LSN %d and LSN %d do", ErrNoPoint, s.end.Last, before, got.Last)
		}
	}
	return got, checkEnd(sc, f.Path, got, s.end)
}
