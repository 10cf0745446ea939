package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/compact"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

const (
	maxRunCopies     = 4       // to the voters on one member at a time, and as many to its learners
	defaultChunkSize = 1 << 20 // bytes
	chunkTimeout     = 30 * time.Second

	// pausedCheckEvery is the time between two calls of a paused copy to its source. Each call extends
	// truncationDelay there. That must run out in between, or the source could never drop its entries.
	pausedCheckEvery = 2 * truncationDelay
)

// runCopier copies the runs of another member for one replica, a chunk at a time.
//
// A copy first waits for its turn on this member. A voter then copies at full speed, since its group may
// need it for a majority. A joining replica keeps to the rate of moves. Any replica without a vote also pauses
// while the next chunk would take the room for appends. It keeps its turn and its chunks meanwhile.
type runCopier struct {
	host  *Host
	log   *partition.Log
	group *raft.Group

	// Only the goroutine that catches up writes these.
	stagedBytes atomic.Int64
	paused      atomic.Bool
}

// runCopy describes one call of stage.
type runCopy struct {
	source   uint64 // the id of a member
	snapshot committed.State
	forVoter bool // as it was when the copy began
}

// stage returns once the runs that belong to a snapshot are durable here, and not yet in use.
func (c *runCopier) stage(runs *compact.Log, source uint64, snapshot committed.State) error {
	job := runCopy{source: source, snapshot: snapshot, forVoter: slices.Contains(c.group.Voters(), c.group.Self)}
	turns := c.host.copyingLearners
	if job.forVoter {
		turns = c.host.copyingVoters
	}
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-c.host.Life.Done():
		return storage.ErrStopping
	}
	pass := compact.Pass{
		Before:  snapshot.LSN + 1,
		Start:   snapshot.Start,
		RunSize: int64(c.log.Config().SegmentBytes),
		Room:    func(size int64) error { return c.host.Dir.Space.RoomToCopyRuns(c.log.Name, size) },
	}
	return runs.Stage(c.host.Life, pass, snapshot.Next, func(ctx context.Context, offset uint64) (compact.Chunk, error) {
		return c.fetch(ctx, job, offset)
	})
}

// reset forgets the progress of a copy that has ended.
func (c *runCopier) reset() {
	c.paused.Store(false)
	c.stagedBytes.Store(0)
}

// fetch returns the chunk at offset, once the rate and the disk allow it to be written.
func (c *runCopier) fetch(ctx context.Context, job runCopy, offset uint64) (compact.Chunk, error) {
	got, err := c.request(ctx, job, offset)
	if seen := got.GetSeen(); seen > max(uint64(job.snapshot.LSN), c.group.State().Seen) {
		// A takeover must know that the runs depend on entries which this member may lack.
		err = c.group.Save(nil, func(s *pb.ReplicaState) { s.Seen = seen })
	}
	if err != nil {
		return compact.Chunk{}, err
	}

	size := proto.Size(got)
	if c.group.Joining() {
		err := c.host.Await(ctx, func() bool { return c.host.Loop.MayCopy(size) })
		if err != nil {
			return compact.Chunk{}, err
		}
	}
	if err := c.awaitRoom(ctx, job, offset, int64(size)); err != nil {
		return compact.Chunk{}, err
	}
	c.stagedBytes.Add(int64(size))

	chunk := compact.Chunk{Next: got.GetNext(), Start: got.GetStart()}
	for _, r := range got.GetRecords() {
		chunk.Records = append(chunk.Records, compact.Record{First: r.First, End: r.End, Data: r.Data})
	}
	return chunk, nil
}

// request calls ReadChunk on the source.
func (c *runCopier) request(ctx context.Context, job runCopy, offset uint64) (*peerpb.RunRecords, error) {
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	want := &peerpb.CopyRuns{Group: c.group.ID, From: offset, End: job.snapshot.Next}
	response, err := c.host.Peers.Call(ctx, job.source, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_CopyRuns{CopyRuns: want}})
	return response.GetRunRecords(), err
}

// awaitRoom pauses until size more bytes fit. It gives up if the source has trimmed its runs beyond offset,
// since the staged chunks then only take space.
func (c *runCopier) awaitRoom(ctx context.Context, job runCopy, offset uint64, size int64) error {
	for {
		pause, cancel := context.WithTimeout(ctx, pausedCheckEvery)
		err := c.host.Await(pause, func() bool {
			gauge, known := c.host.Dir.Space.Gauge()
			fits := job.forVoter || !known || size <= gauge.SpareToFinish()
			c.paused.Store(!fits)
			return fits
		})
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		empty, _ := c.request(ctx, job, job.snapshot.Next) // without an answer, the pause goes on
		if empty.GetStart() > offset {
			return errors.New("a trim has overtaken the paused copy")
		}
	}
}
