package export

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// A piece grows in rounds. A round divides the next positions into shares, one for each member that
// serves some of them. These members copy their shares one after the other, while the piece has room.
//
// So a full piece may have parts for positions after the pending one. Those positions match their
// parts, as after a run that was given up, and the run visits them again. Only a position that all
// shares have passed counts as done.
//
// The first round is small, so that few positions are visited twice. The later ones are large, so that
// idle partitions need few calls.
const (
	firstRound   = 16   // positions, and the factor from one round to the next
	largestRound = 2048 // even if all their barriers fail, that takes less time than a call may
)

// Members are the other members of a cluster.
type Members interface {
	// HolderOf returns the id of the member that serves a partition. It is 0 for this member, and for none.
	HolderOf(partition.Managed) uint64

	// AskToCopy makes that member call [Answer].
	AskToCopy(ctx context.Context, holder uint64, share *peerpb.BackupShare) (*peerpb.BackupShare, error)
}

// share names the positions of a round that one member serves, by their indexes.
type share struct {
	holder  uint64
	indexes []uint32
}

// copyShares goes on until the run ends, or the piece is full.
func (p *piece) copyShares(ctx context.Context) error {
	c := p.cursor
	for n := uint32(firstRound); int(c.Pending) < len(c.Positions) && p.room > 0; n = min(n*firstRound, largestRound) {
		pending := min(c.Pending+n, uint32(len(c.Positions)))
		reached := new(pb.BackupCursor) // of the share with the first position that is not done
		for _, s := range p.divide(pending) {
			own, err := p.copyShare(ctx, s)
			if err != nil {
				return err
			} else if int(own.Pending) < len(s.indexes) && s.indexes[own.Pending] < pending {
				pending, reached = s.indexes[own.Pending], own
			}
		}
		c.Pending, c.End, c.Laps = pending, reached.End, reached.Laps
	}
	return nil
}

// divide returns the shares of the positions from the pending one on, and below end. The first share has the pending one.
func (p *piece) divide(end uint32) (shares []share) {
	for i := p.cursor.Pending; i < end; i++ {
		var holder uint64
		if found, err := p.find(p.cursor.Positions[i]); err == nil && p.others != nil {
			holder = p.others.HolderOf(found)
		}
		k := slices.IndexFunc(shares, func(s share) bool { return s.holder == holder })
		if k < 0 {
			k, shares = len(shares), append(shares, share{holder: holder})
		}
		shares[k].indexes = append(shares[k].indexes, i)
	}
	return shares
}

// copyShare adds the parts of a share as far as the piece has room, and returns the cursor of that share.
func (p *piece) copyShare(ctx context.Context, s share) (*pb.BackupCursor, error) {
	c := p.cursor
	own := &pb.BackupCursor{Number: c.Number, Incarnation: c.Incarnation, TakenBy: c.TakenBy}
	if s.indexes[0] == c.Pending {
		own.End, own.Laps = c.End, c.Laps
	}
	for _, i := range s.indexes {
		own.Positions = append(own.Positions, c.Positions[i])
	}
	done, err := p.copyAt(ctx, s.holder, &peerpb.BackupShare{Cursor: own, Room: int64(p.room), Skip: p.skip})
	if err != nil {
		return nil, err
	}
	for k, i := range s.indexes {
		c.Positions[i] = done.Cursor.Positions[k]
	}
	p.data.Parts, p.problems, p.room = append(p.data.Parts, done.Parts...), append(p.problems, done.Problems...), int(done.Room)
	return done.Cursor, nil
}

// copyAt copies a share at its holder. If that member fails, each partition of the share has its error.
func (p *piece) copyAt(ctx context.Context, holder uint64, req *peerpb.BackupShare) (*peerpb.BackupShare, error) {
	if holder == 0 || req.Room <= 0 {
		return copyHere(ctx, p.set, req, p.catchUp)
	}
	done, err := p.others.AskToCopy(ctx, holder, req)
	if err == nil && len(done.GetCursor().GetPositions()) != len(req.Cursor.Positions) {
		err = errors.New("the answer is for other partitions")
	} else if err == nil {
		return done, nil
	}
	return copyHere(ctx, p.set, req, func(_ context.Context, positions []*pb.BackupPosition) []source {
		view, sources := p.set.Catalog.View(), make([]source, len(positions))
		for i, at := range positions {
			name := storage.PartitionName(&pb.LogCommand{Log: view.ByID(at.LogId).GetLog()}, int(at.Partition))
			sources[i].err = reason.New(reason.NotLeader, "%s is on another member, and the copy has failed: %v", name, err)
		}
		return sources
	})
}

// Answer copies a share for another member, after a barrier in the meta log. It passes no partition on.
func Answer(ctx context.Context, set *logset.Set, req *peerpb.BackupShare) (*peerpb.BackupShare, error) {
	if req.Cursor == nil {
		return nil, reason.New(reason.Invalid, "the share of a backup has no cursor")
	}
	done, err := copyHere(ctx, set, proto.CloneOf(req), (&piece{set: set}).catchUp) // the caller may be in this process
	if t := set.Dir.Identity().Takeover; t.GetIncarnation() != req.Cursor.Incarnation || t.GetBy() != req.Cursor.TakenBy {
		return nil, errTakeover
	}
	return done, err
}

// copyHere changes the cursor of req.
func copyHere(ctx context.Context, set *logset.Set, req *peerpb.BackupShare, open opener) (*peerpb.BackupShare, error) {
	p := &piece{set: set, skip: req.Skip, cursor: req.Cursor, room: int(req.Room)}
	err := p.copyPartitions(ctx, open)
	return &peerpb.BackupShare{Cursor: p.cursor, Room: int64(p.room), Parts: p.data.Parts, Problems: p.problems}, err
}
