// Package export makes the pieces of a backup. Package backup of the service describes series, runs
// and points, and backup.proto the messages.
//
// A run takes the catalog first, and then one partition after another. So no group in a point has
// read a record that the point lacks. Other members copy the partitions that this one lacks: see share.go.
package export

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// barriersAtOnce is the number of partitions that ask their leaders together.
const barriersAtOnce = 128

// piece is a piece that is being made.
type piece struct {
	set    *logset.Set
	others Members // nil on a single server
	skip   bool
	cursor *pb.BackupCursor
	data   pb.BackupData
	room   int // bytes

	problems []string
}

// Read is engine.ReadBackup, after a barrier in the meta log. A piece ends once it has size bytes.
func Read(ctx context.Context, set *logset.Set, others Members, req *pb.ReadBackupRequest, began time.Time, size int) (*pb.BackupPiece, error) {
	old, err := backup.DecodeCursor(req.Cursor)
	if err != nil {
		return nil, reason.New(reason.Invalid, "%w", err)
	}
	id := set.Dir.Identity()
	c := &pb.BackupCursor{ClusterId: cmp.Or(id.ClusterID, id.ServerID), Encrypted: set.Dir.Codec != nil}
	if old.Number > 0 {
		if err := checkSource(old, c); err != nil {
			return nil, err
		} else if !req.Full {
			c = proto.CloneOf(old)
			c.Previous = backup.Link(req.Cursor)
		} else {
			c.EarlierSeries = old.EarlierSeries + 1
		}
	}
	c.Number++
	p := &piece{set: set, others: others, skip: req.Skip, cursor: c, room: size}
	if t := id.Takeover; t.GetIncarnation() != c.Incarnation || t.GetBy() != c.TakenBy { // offsets may have other records now
		c.Incarnation, c.TakenBy, c.Positions, c.Catalog = t.GetIncarnation(), t.GetBy(), nil, 0
	}
	if !req.Begin && c.Catalog != 0 && backup.IsPoint(old) {
		return p.nothing(), nil
	}
	isNew := noteStart(c, set.Dir)
	if isNew { // an unfinished run begins again, and checks the partitions that it has passed
		c.Catalog = 0
	}
	if req.Begin || c.Catalog == 0 {
		p.beginRun(began)
	}
	if err := p.copyShares(ctx); err != nil {
		return nil, err
	} else if set.Dir.Identity().Takeover != id.Takeover {
		return nil, errTakeover
	}
	hasNews := p.data.Catalog != nil || len(p.data.Parts) > 0
	if backup.IsPoint(old) && !hasNews && slices.EqualFunc(old.Positions, c.Positions, samePosition) {
		return p.nothing(), nil
	}
	return p.finish()
}

// samePosition ignores the server that has checked them, since the members may take turns.
func samePosition(a, b *pb.BackupPosition) bool {
	if a.CheckedBy != b.CheckedBy {
		a = proto.CloneOf(a)
		a.CheckedBy = b.CheckedBy
	}
	return proto.Equal(a, b)
}

// checkSource keeps an empty server from replacing a backup, and plain pieces out of an encrypted one.
func checkSource(old, now *pb.BackupCursor) error {
	const advice = "choose another destination, or begin a new series with --full"
	switch {
	case old.ClusterId != now.ClusterId:
		return reason.New(reason.Conflict, "the backup is of cluster %.60q, and this is cluster %s; if this one has lost its data, restore it; "+
			"otherwise "+advice, old.ClusterId, now.ClusterId)
	case old.Encrypted && !now.Encrypted:
		return reason.New(reason.Conflict, "the backup is encrypted, and this server has no --keys; start it with them, or "+advice)
	case !old.Encrypted && now.Encrypted:
		return reason.New(reason.Conflict, "the backup is not encrypted, and this server has --keys; "+advice+", and then delete the plain one")
	}
	return nil
}

// beginRun takes the catalog, and gives each of its partitions a position. It may give up an unfinished run.
func (p *piece) beginRun(began time.Time) {
	c := p.cursor
	state, lsn := p.set.Catalog.Snapshot()
	if size := proto.Size(state); c.Catalog == 0 || c.CatalogLsn != lsn || c.CatalogBytes != uint64(size) {
		c.Catalog, c.CatalogLsn, c.CatalogBytes = c.Number, lsn, uint64(size)
		p.data.Catalog, p.room = state, p.room-size
	}
	p.problems = append(p.problems, p.set.Doubts()...)
	if loss := p.set.Dir.LossNotice(); loss != "" {
		p.problems = append(p.problems, reason.Text(loss))
	}
	known := backup.ByPartition(c.Positions)
	c.BeganMs, c.Positions, c.Pending, c.End, c.Laps = began.UnixMilli(), nil, 0, nil, 0
	for _, log := range state.Logs {
		for n := range log.Config.Partitions {
			at := cmp.Or(known[backup.Partition{Log: log.LogId, N: n}], &pb.BackupPosition{LogId: log.LogId, Partition: n})
			c.Positions = append(c.Positions, at)
		}
	}
}

// copyPartitions goes on until the positions end, or the piece is full. It gets the partitions from open.
func (p *piece) copyPartitions(ctx context.Context, open opener) error {
	c := p.cursor
	var ready []source
	for ; int(c.Pending) < len(c.Positions) && p.room > 0; c.Pending, c.End, c.Laps = c.Pending+1, nil, 0 {
		if len(ready) == 0 {
			ready = open(ctx, c.Positions[c.Pending:min(len(c.Positions), int(c.Pending)+barriersAtOnce)])
		}
		at, from := c.Positions[c.Pending], ready[0]
		ready, at.State = ready[1:], pb.BackupPosition_WHOLE
		err := from.err
		if err == nil {
			err = (&copying{piece: p, source: from, at: at}).run(ctx)
		}
		switch r := reason.Of(err); {
		case err == errFull:
			return nil
		case err == nil:
		case ctx.Err() != nil:
			return ctx.Err()
		case p.isDeleted(at.LogId):
			at.State = pb.BackupPosition_DELETED
		case !p.skip || r == reason.Stopping || r == reason.Overloaded:
			return err
		default:
			at.State, p.problems = pb.BackupPosition_INCOMPLETE, append(p.problems, reason.Text(err.Error()))
		}
	}
	return nil
}

var (
	errFull     = errors.New("the piece is full")
	errTakeover = reason.New(reason.NotLeader, "a member was promoted by force during the call")
)

// source is a partition that has all records that were acknowledged before the call.
type source struct {
	*partition.Log
	barrier func(context.Context) error
	err     error

	replica interface{ LastSeenByRuns() uint64 } // nil on a single server
}

// seen returns the last entry that may have replaced a record in the runs.
func (s source) seen() wal.LSN {
	if s.replica != nil {
		return wal.LSN(s.replica.LastSeenByRuns())
	}
	return s.Manifest().Seen
}

// An opener returns a source for each position.
type opener func(context.Context, []*pb.BackupPosition) []source

func (p *piece) catchUp(ctx context.Context, positions []*pb.BackupPosition) []source {
	var barriers errgroup.Group
	sources := make([]source, len(positions))
	for i, at := range positions {
		s := &sources[i]
		found, err := p.find(at)
		if s.err = err; err == nil {
			s.barrier = found.ReadBarrier
			s.replica, _ = found.(interface{ LastSeenByRuns() uint64 })
			s.Log, s.err = found.Opened()
		}
		if s.err == nil {
			barriers.Go(func() error {
				s.err = s.barrier(ctx)
				return nil
			})
		}
	}
	barriers.Wait()
	return sources
}

func (p *piece) find(at *pb.BackupPosition) (partition.Managed, error) {
	if c := p.set.Catalog.View().ByID(at.LogId); c != nil {
		if log, err := p.set.Get(c.Log); err == nil && log.ID == p.set.IDOf(c) && at.Partition < log.Config.Partitions {
			return logset.PartitionsOf(log)[at.Partition], nil
		}
	}
	return nil, reason.New(reason.Overloaded, "partition %d of log #%d is not open on this server now", at.Partition, at.LogId)
}

func (p *piece) isDeleted(id uint64) bool {
	view := p.set.Catalog.View()
	return id < view.NextLogID && view.ByID(id) == nil
}

// nothing returns the answer if the stored pieces have all.
func (p *piece) nothing() *pb.BackupPiece {
	return &pb.BackupPiece{Problems: p.problems, AsOfMs: p.cursor.BeganMs, Incomplete: backup.IsIncomplete(p.cursor)}
}

func (p *piece) finish() (*pb.BackupPiece, error) {
	c := p.cursor
	c.TimeMs = max(c.TimeMs+1, time.Now().UnixMilli())
	if int(c.Pending) == len(c.Positions) {
		if c.Point = c.Number; !backup.IsIncomplete(p.cursor) {
			c.FirstWholeMs = cmp.Or(c.FirstWholeMs, c.TimeMs)
		}
	}
	cursor, err := proto.Marshal(c)
	data, failed := proto.Marshal(&p.data)
	if err = cmp.Or(err, failed); err == nil {
		data, err = p.set.Dir.Codec.EncodeFile(nil, cursor, data)
	}
	return &pb.BackupPiece{Cursor: cursor, Data: data, Problems: p.problems}, storage.Translate("the backup", err)
}
