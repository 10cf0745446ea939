// Package restore makes the directory of a single server from a backup.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// Options are the options of engine.Restore.
type Options struct {
	Dir   string        // must be empty, or missing
	Codec *wal.Codec    // reads an encrypted backup, and encrypts the directory
	Disk  *storage.Disk // nil: the operating system's

	// At, unless it is zero, leaves out the records that were appended later. Settings, groups and
	// start offsets are those of the newest point that is not after At. Later transactions are aborted. If one
	// was committed before At, Result.Short has its partitions.
	//
	// The time that a run of the backup has reported selects that run, with all that it has copied: see Result.Until.
	At time.Time

	// NoRetention sets retention_ms to 0 in all logs. Otherwise the server drops the records that are too old by now.
	NoRetention bool

	// NoSizeLimit sets retention_bytes to 0 in all logs. The restore then compacts none.
	NoSizeLimit bool

	Progress func(size int) // is called for each piece; may be nil
}

// restoring is one restore.
type restoring struct {
	Options
	dir     *storage.Dir
	writes  writes
	point   *pb.BackupCursor
	catalog *pb.MetaState
	decided transactors.Point         // of that catalog
	later   map[uint64]*pb.LogCommand // the logs of a catalog after the point
	commits commits
	targets map[backup.Partition]*target
	asOf    int64
}

// Run is engine.Restore.
func Run(ctx context.Context, from archive.Store, o Options) (_ Result, err error) {
	if o.Dir == "" {
		return Result{}, reason.New(reason.Invalid, "a restore needs a directory")
	}
	point, err := backup.Find(ctx, from, o.At)
	if err != nil {
		return Result{}, err
	}
	r := &restoring{Options: o, point: point.Cursor, asOf: point.Cursor.BeganMs, targets: map[backup.Partition]*target{}}
	piece, err := point.Catalog(ctx)
	if err != nil {
		return Result{}, err
	}
	data, err := r.decode(piece)
	if err != nil {
		return Result{}, err
	} else if r.catalog = data.Catalog; r.catalog == nil {
		return Result{}, backup.Damaged(piece.Name, "it has no catalog")
	}
	r.dir = storage.New(storage.Options{Path: o.Dir, Codec: o.Codec, Reserve: -1, Disk: o.Disk, Logger: slog.New(slog.DiscardHandler)})
	if err = r.dir.BeginRestore(); err == nil {
		err = r.write(ctx, point)
	}
	var ownedByRoot bool
	if err == nil {
		ownedByRoot = r.dir.GiveRestored()
		err = r.dir.EndRestore() // the commit point
	}
	if err != nil {
		return Result{}, errors.Join(err, r.dir.UndoRestore())
	}
	result := r.result()
	result.OwnedByRoot = ownedByRoot
	result.Series, result.Older = point.Series(), point.Older(ctx)
	return result, nil
}

func (r *restoring) decode(piece backup.Piece) (*pb.BackupData, error) {
	plain, err := r.Codec.DecodeFile(piece.Stored.Cursor, piece.Stored.Data)
	data := new(pb.BackupData)
	if err != nil {
		return nil, storage.Translate(piece.Name, err)
	} else if err := proto.Unmarshal(plain, data); err != nil {
		return nil, backup.Damaged(piece.Name, "%w", err)
	}
	return data, logs.View{Logs: data.Catalog.GetLogs()}.Check()
}

// write makes all files, and closes them.
func (r *restoring) write(ctx context.Context, point *backup.Point) (err error) {
	meta, err := r.dir.Claim()
	defer func() {
		closing := r.each((*target).close)
		if meta != nil {
			closing = cmp.Or(closing, meta.Close())
		}
		err = cmp.Or(err, closing, r.dir.Close())
	}()
	if err != nil {
		return err
	}
	r.plan()
	if err := r.each((*target).begin); err != nil {
		return err
	}
	for piece, err := range point.Pieces(ctx) {
		if err == nil {
			err = r.apply(piece)
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
	}
	if err := r.writes.wait(); err != nil {
		return storage.Translate(r.Dir, err)
	} else if err := r.each(func(t *target) error { return t.finish(r.point.TimeMs) }); err != nil {
		return err
	}
	if err := r.listFileless(); err != nil {
		return err
	}
	r.settleCatalog()
	for _, t := range r.targets { // one at a time, since a compaction takes much memory
		if err := t.fit(ctx, time.UnixMilli(r.point.TimeMs)); err != nil {
			return fmt.Errorf("%w; with --no-size-limit, the restore needs no compaction", err)
		}
	}
	payload, err := catalog.Encode(&pb.Command{Command: &pb.Command_Snapshot{Snapshot: r.catalog}})
	if err == nil {
		header := entry.Header{Kind: entry.KindCommand, Term: partition.LocalTerm, Time: time.Now().UnixMilli()}
		_, err = meta.Append(entry.Entry{Header: header, Payload: payload}.Append(nil))
	}
	return storage.Translate(storage.MetaName, err)
}

// each calls do for all targets, some at a time, so that their syncs overlap.
func (r *restoring) each(do func(*target) error) error {
	var workers errgroup.Group
	workers.SetLimit(r.dir.Workers(len(r.targets)))
	for _, t := range r.targets {
		workers.Go(func() error { return do(t) })
	}
	return workers.Wait()
}

// plan makes a target for each partition of the point.
func (r *restoring) plan() {
	r.decided = transactors.PointOf(r.catalog)
	r.commits = newCommits(r.catalog, r.point.BeganMs, r.At)
	gone := map[uint64]bool{}
	for _, at := range r.point.Positions {
		gone[at.LogId] = gone[at.LogId] || at.State == pb.BackupPosition_DELETED
	}
	r.catalog.Logs = slices.DeleteFunc(r.catalog.Logs, func(c *pb.LogCommand) bool { return gone[c.LogId] })
	positions := backup.ByPartition(r.point.Positions)
	for _, c := range r.catalog.Logs {
		r.addTargets(c, positions)
	}
}

func (r *restoring) addTargets(c *pb.LogCommand, positions map[backup.Partition]*pb.BackupPosition) {
	for n := range c.Config.Partitions {
		if key := (backup.Partition{Log: c.LogId, N: n}); r.targets[key] == nil {
			r.targets[key] = newTarget(r.dir, &r.writes, c, n, positions[key], r.decided)
			r.targets[key].mayBeFileless = r.dir.IsWorthFileless(int(c.Config.Partitions))
		}
	}
}

func (r *restoring) apply(piece backup.Piece) error {
	data, err := r.decode(piece)
	if err != nil && piece.Late { // a later series may have another key
		return fmt.Errorf("%w; for an earlier point, use --at %s", err, time.UnixMilli(r.point.TimeMs).UTC().Format(time.RFC3339Nano))
	} else if err != nil {
		return err
	}
	c, late := piece.Cursor, piece.Late
	if late && c.Number == 1 {
		for _, t := range r.targets {
			t.expectsCopy = c.Incarnation == r.point.Incarnation && c.TakenBy == r.point.TakenBy
		}
	}
	if late && data.Catalog != nil {
		r.noteLater(data.Catalog)
	}
	for _, part := range data.Parts {
		if late {
			r.commits.notePart(part)
			err = r.applyLate(part)
		} else if t := r.targets[backup.Partition{Log: part.LogId, N: part.Partition}]; t != nil && t.needs(c.Number) {
			r.commits.notePart(part)
			err = t.apply(part)
		}
		if errors.Is(err, entry.ErrMalformed) {
			return backup.Damaged(piece.Name, "%w", err)
		} else if err != nil {
			return err
		}
	}
	if (late || c.Number == r.point.Number) && backup.IsPoint(c) {
		if err := r.reach(piece); err != nil {
			return err
		}
	}
	if r.Progress != nil {
		r.Progress(len(piece.Stored.Data))
	}
	return nil
}

// reach checks the targets at the end of a run, from the point on.
func (r *restoring) reach(piece backup.Piece) error {
	c := piece.Cursor
	if piece.Late {
		r.asOf = min(c.BeganMs, r.At.UnixMilli())
	}
	for _, at := range c.Positions {
		key := backup.Partition{Log: at.LogId, N: at.Partition}
		isUnread := at.State == pb.BackupPosition_INCOMPLETE && at.Next == 0
		if log := r.later[key.Log]; isUnread && log != nil && r.targets[key] == nil {
			r.addLater(log) // it is newer than the point, and may have had records before At
		}
		switch t := r.targets[key]; {
		case t == nil:
		case !piece.Late && t.next != at.Next:
			return backup.Damaged(piece.Name, "%s ends at offset %d, want %d", t.Name, t.next, at.Next)
		case t.stopped:
		case at.State == pb.BackupPosition_INCOMPLETE:
			t.short = unreadable // unless a later run has the rest
		case at.State == pb.BackupPosition_DELETED:
			t.stop(deleted)
		case at.Next < t.next:
			t.stop(overtaken)
		default:
			t.short = ""
		}
	}
	return nil
}
