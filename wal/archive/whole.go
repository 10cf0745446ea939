package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file makes sure that a restored log is whole for the program that has written it. Sound bytes are
// not enough: the keys must fit, and its owner in package kind needs all its live records.

// complete lets front begin with the oldest record that the log's owner needs, and fetches the segments for that.
// oldest is the oldest segment that was fetched.
func (r *restore) complete(ctx context.Context, front *frontfile.Front, oldest stretch) error {
	k := kind.Of(r.meta)
	if k.HasStreams && r.beginsLate && !r.AcceptLoss {
		return fmt.Errorf("%w: the log is %s, and the archive lacks the beginning that it had at LSN %d. Choose a point by its time or its piece",
			ErrNoPoint, k.Name, front.End.Last)
	}
	lacks := k.Check(r.meta, front.First, front.End.Last)
	isCut := r.LSN != 0 || r.beginsLate // the meta may be older than the front
	first := k.Oldest(r.meta)
	if first == 0 || first >= front.First || lacks == nil && !isCut {
		return nil
	}
	err := r.reachBack(ctx, front, oldest, first)
	switch {
	case !isGone(err):
		return err
	case k.HasStreams:
		return fmt.Errorf("archive: %w: the set has given up damaged records that its streams need, and the archive lacks them too (%v)%s",
			wal.ErrCorrupt, err, orAcceptLoss)
	}
	err = fmt.Errorf("%w; at LSN %d the %s needs the records from LSN %d on. Choose another point, by its time or its piece",
		err, front.End.Last, k.ID, first)
	if lacks == nil { // the owner opens the rest
		return fmt.Errorf("%w%s", err, orAcceptLoss)
	}
	return err
}

// reachBack fetches the segments before oldest, and lets front begin with record first. If they are gone
// and AcceptLoss is set, it leaves front as it is.
func (r *restore) reachBack(ctx context.Context, front *frontfile.Front, oldest stretch, first wal.LSN) error {
	list, err := r.since(ctx, oldest, first)
	if err == nil {
		err = r.fetchSegments(ctx, front.Log, list[1:], front.Newest)
	}
	if isGone(err) && r.AcceptLoss {
		return r.target.removeBelow(front.Oldest)
	}
	if err != nil {
		return err
	}
	front.First = first
	front.Oldest = list[len(list)-1].end.ID
	return nil
}

// isGone reports whether err says that the archive lacks records.
func isGone(err error) bool {
	return errors.Is(err, ErrNoPoint) || errors.Is(err, ErrGap) || errors.Is(err, wal.ErrCorrupt)
}

const orAcceptLoss = "; to restore the rest, set AcceptLoss or pass -accept-loss"

// checkLog reads the restored log as its program would, and then calls Verify.
func (r *restore) checkLog(ctx context.Context, front frontfile.Front) error {
	o := wal.Options{FS: r.FS, ReadOnly: true, Codec: r.Codec}
	decodes := r.Codec != nil && (r.rehearsal || (*codec.Codec)(r.Codec).Encrypts())
	if decodes && !r.rehearsal { // a restore needs neither a compressor nor AcceptPlain
		o.Codec = (*wal.Codec)((*codec.Codec)(r.Codec).ForKeyCheck())
	}
	var err error
	switch {
	case r.AcceptLoss:
	case kind.Of(r.meta).HasStreams && (decodes || front.Codecs == 0):
		err = readSet(ctx, r.target.dir, o)
	case decodes:
		err = readLog(ctx, r.target.dir, o)
	}
	if err != nil {
		return fmt.Errorf("archive: the restored log cannot be read: %w%s", err, orAcceptLoss)
	}
	if r.Verify == nil {
		return nil
	}
	return r.Verify(r.target.dir)
}

func readLog(ctx context.Context, dir string, o wal.Options) error {
	l, err := wal.Open(dir, &o)
	if err != nil {
		return err
	}
	defer l.Close() // it was only read
	for _, err := range l.Records(l.FirstLSN()) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func readSet(ctx context.Context, dir string, o wal.Options) error {
	set, err := streams.Open(dir, &streams.Options{Log: o})
	if err != nil {
		return err
	}
	defer set.Close() // it was only read
	for _, u := range set.Usage() {
		if u.Lost > 0 { // the root of an older release does not say so
			return fmt.Errorf("%w: stream %q lacks %d damaged records that the set has given up", wal.ErrCorrupt, u.Name, u.Lost)
		}
	}
	for _, st := range set.Streams() {
		if root, ok := machinefmt.Needs(st.Meta()); ok {
			err = readMachine(ctx, st, root)
		} else if o.Codec != nil { // the fetch has verified the stored bytes
			err = readStream(ctx, st, dir)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readMachine reads all that the machine on st needs. It cannot pass a record whose loss an operator has accepted.
func readMachine(ctx context.Context, st *streams.Stream, root machinefmt.Root) error {
	if err := machinefmt.Check(st.Meta(), st.FirstLSN(), st.LastLSN()); err != nil {
		return fmt.Errorf("stream %q: %w", st.Name(), err)
	}
	for _, err := range st.Records(root.Covered + 1) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// readStream passes the records whose loss an operator has accepted. Their errors name no file, but dir.
func readStream(ctx context.Context, st *streams.Stream, dir string) (err error) {
	var buf []byte
	for lsn, last := st.Bounds(); lsn <= last && ctx.Err() == nil; lsn++ {
		buf, err = st.Read(lsn, buf[:0])
		var damage *wal.CorruptError
		if err != nil && (!errors.As(err, &damage) || damage.Path != dir) {
			return err
		}
	}
	return ctx.Err()
}
