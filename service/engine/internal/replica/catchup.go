package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal"
)

// Each replica compacts its committed entries by itself, and a snapshot holds no records. So a
// member that needs a snapshot first copies the leader's runs, and stages them beside its own. Then
// raft gets the snapshot, and resets the write-ahead log. The same step puts the copy in place: see
// compact.Log.Stage. If the copy fails, it starts again with the leader's next snapshot.

const (
	maxCopies   = 4                // of runs to the voters on one member at a time, and as many to its learners
	chunkSize   = 1 << 20          // bytes
	copyTimeout = 30 * time.Second // for one chunk

	// spareFor is how long a leader keeps compacted entries for a live follower that lacks them.
	// For a follower that copies the runs, it counts from the last chunk.
	spareFor = time.Minute

	// pauseFor is the time between two looks of a paused copy at its source. Each renews spareFor, which must run out.
	pauseFor = 2 * spareFor
)

// spared is a truncation that is put off, because a follower still needs the entries.
type spared struct {
	first wal.LSN // 0: there is none
	until time.Time
}

// Accept implements raft.Machine. It installs one snapshot at a time, outside the raft loop.
func (p *Replica) Accept(o raft.Offer) bool {
	p.host.Once(&p.installing, func() {
		if err := p.install(o); err != nil && p.isOpen() && p.host.Life.Err() == nil {
			p.Logger.Warn("this member has not caught up with the leader; trying again", "error", err)
		}
	})
	return false
}

func (p *Replica) install(o raft.Offer) error {
	s, err := committed.DecodeSnapshot(o.State)
	if err != nil {
		return err
	}
	defer p.staged.Store(0)
	defer p.paused.Store(false)
	runs, err := p.installOrOpenRuns(o, s)
	if runs == nil {
		return err
	}
	if err := p.stage(runs, raft.MemberOf(o.From), s); err != nil {
		return err
	}
	if err := o.Install(); err != nil {
		return err // the group has stopped, and the next Open settles the copy
	}
	p.host.Await(p.host.Life, func() bool {
		err = p.host.Dir.Space.Ballast.Lend(storage.ForMaintenance, runs.Settle)
		return !raft.IsShortage(err)
	})
	if err != nil && !errors.Is(err, wal.ErrClosed) && !p.Isolate(err) {
		p.host.Fail(storage.Translate(p.Name, err))
	}
	return err
}

// installOrOpenRuns installs a snapshot if neither it nor this member has runs. Otherwise it
// returns the runs of this member. It holds Maintenance, so that no first compaction begins on the old log.
func (p *Replica) installOrOpenRuns(o raft.Offer, s committed.State) (*compact.Log, error) {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	_, err := p.Log.Bounds()
	switch {
	case err != nil:
	case s.Start < s.Next:
		err = p.BeginRuns()
	case p.Runs() == nil:
		err = o.Install()
	}
	if err != nil {
		return nil, err
	}
	return p.Runs(), nil
}

// stage copies the runs that belong to snapshot s from another member.
func (p *Replica) stage(runs *compact.Log, from uint64, s committed.State) error {
	h := p.host
	votes := slices.Contains(p.Group.Voters(), p.Group.Self)
	turns := h.copyingLearners
	if votes {
		turns = h.copyingVoters
	}
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-h.Life.Done():
		return storage.ErrStopping
	}
	pass := compact.Pass{
		Before: s.LSN + 1, Start: s.Start, RunSize: int64(p.Config().SegmentBytes),
		Room: func(size int64) error { return p.host.Dir.Space.RoomToCompact(p.Name, size) },
	}
	return runs.Stage(h.Life, pass, s.Next, func(ctx context.Context, offset uint64) (compact.Chunk, error) {
		call, cancel := context.WithTimeout(ctx, copyTimeout)
		defer cancel()
		want := &pb.CopyRuns{Group: p.Group.ID, From: offset, End: s.Next}
		response, err := h.Peers.Call(call, from, &pb.PeerRequest{Request: &pb.PeerRequest_CopyRuns{CopyRuns: want}})
		got := response.GetRunRecords()
		if seen := got.GetSeen(); seen > max(uint64(s.LSN), p.Group.State().Seen) {
			err = p.Group.Save(nil, func(state *pb.ReplicaState) { state.Seen = seen }) // for a takeover
		}
		chunk := compact.Chunk{Next: got.GetNext(), Start: got.GetStart()}
		for _, r := range got.GetRecords() {
			chunk.Records = append(chunk.Records, compact.Record{First: r.First, End: r.End, Data: r.Data})
		}
		if err == nil && p.Group.Joining() {
			err = h.Await(ctx, func() bool { return h.Loop.MayCopy(proto.Size(got)) })
		}
		if err != nil {
			return chunk, err
		}
		for {
			err := p.takeChunk(ctx, int64(proto.Size(got)), votes)
			if !errors.Is(err, context.DeadlineExceeded) {
				return chunk, err
			} else if p.startOn(ctx, from, s.Next) > offset {
				return chunk, errors.New("a trim has overtaken the paused copy")
			}
		}
	})
}

// startOn returns the start of the runs on another member, up to end. It is 0 if that does not answer.
func (p *Replica) startOn(ctx context.Context, member, end uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	nothing := &pb.CopyRuns{Group: p.Group.ID, From: end, End: end}
	response, _ := p.host.Peers.Call(ctx, member, &pb.PeerRequest{Request: &pb.PeerRequest_CopyRuns{CopyRuns: nothing}})
	return response.GetRunRecords().GetStart()
}

// takeChunk counts size more bytes of runs. A replica without a vote waits up to pauseFor until they leave room for appends.
func (p *Replica) takeChunk(ctx context.Context, size int64, votes bool) error {
	ctx, cancel := context.WithTimeout(ctx, pauseFor)
	defer cancel()
	err := p.host.Await(ctx, func() bool {
		g, known := p.host.Dir.Space.Gauge()
		fits := votes || !known || size <= g.SpareToFinish()
		p.paused.Store(!fits)
		return fits
	})
	if err == nil {
		p.staged.Add(size)
	}
	return err
}

// Staged returns the bytes of the runs that are being copied. Stats has them only once all have arrived.
func (p *Replica) Staged() int64 { return p.staged.Load() }

// CopyIsPaused reports whether this replica has no vote, and lacks the room to catch up.
func (p *Replica) CopyIsPaused() bool { return p.paused.Load() || p.Group.CopyIsPaused() }

// CopyRuns answers a member that copies the runs of one of the replicas.
func CopyRuns(replicas []*Replica, req *pb.CopyRuns) (*pb.RunRecords, error) {
	i := slices.IndexFunc(replicas, func(p *Replica) bool { return p.Group.ID == req.Group && p.Runs() != nil })
	if i < 0 {
		return nil, fmt.Errorf("this member has no runs of group %d", req.Group)
	}
	p := replicas[i]
	p.own.Lock()
	p.own.spared.until = time.Now().Add(spareFor)
	p.own.Unlock()
	chunk, err := p.Runs().Chunk(req.From, req.End, cmp.Or(p.host.ChunkSize, chunkSize))
	records := &pb.RunRecords{Next: chunk.Next, Start: chunk.Start, Seen: p.seen()}
	for _, r := range chunk.Records {
		records.Records = append(records.Records, &pb.RunRecord{First: r.First, End: r.End, Data: r.Data})
	}
	return records, p.Explain(err)
}

// seen returns the index of the last entry that may have replaced a record in the runs. After a
// copy, this member may not have that entry yet.
func (p *Replica) seen() uint64 { return max(uint64(p.Manifest().Seen), p.Group.State().Seen) }

// spare returns the LSN at which the log may start now. Compaction has covered the entries below
// first, but spare keeps them for a follower that lags a little. That follower then need not copy all runs.
func (p *Replica) spare(first wal.LSN) wal.LSN {
	needed := wal.LSN(p.Group.Needed())
	p.own.Lock()
	defer p.own.Unlock()
	if needed >= p.own.spared.first { // the follower has caught up that far
		p.own.spared.first = 0
	}
	switch {
	case needed >= first:
		return first
	case p.own.spared.first == 0:
		p.own.spared = spared{first, time.Now().Add(spareFor)}
	case !time.Now().Before(p.own.spared.until):
		needed, p.own.spared.first = p.own.spared.first, 0
	}
	return min(needed, first)
}

// Maintain also drops the entries that spare has kept. It skips retention while a write waits for
// space, since the retention of other partitions may free that.
func (p *Replica) Maintain(ctx context.Context) error {
	if !p.isOpen() {
		return nil
	}
	var err error
	if p.Group.Stall() == nil {
		err = p.Log.Maintain(ctx)
	}
	if runs := p.Runs(); runs != nil && p.Err() == nil {
		err = errors.Join(err, p.Explain(p.TruncateFront(runs.Manifest().Tail)))
	}
	return err
}
