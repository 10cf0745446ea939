package replica

import (
	"cmp"
	"errors"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal"
)

// A replica that is behind gets the entries that it lacks from raft. If the leader has dropped them, it sends a
// snapshot instead. But a snapshot holds no records: those that compaction has kept are in the leader's runs,
// and each replica compacts by itself. So a replica catches up in four steps:
//
//  1. Offered. Accept holds the snapshot back from raft, and starts a goroutine.
//  2. Staging. The runCopier fetches the leader's runs, and stores them beside the replica's own.
//  3. Installed. Raft gets the snapshot, and resets the write-ahead log. That is the commit point: it also
//     puts the staged runs in use. See compact.Log.Stage.
//  4. Settled. The replica removes its old runs. After a crash, the next Open does that.
//
// So readers never see the new log with the old runs. A failure before step 3 changes no record, and the replica
// starts again with the leader's next snapshot. If neither side has runs, steps 2 and 4 are left out.

// Accept implements raft.Machine. It installs one snapshot at a time, outside the raft loop.
func (p *Replica) Accept(o raft.Offer) bool {
	p.host.GoIfIdle(&p.installing, func() {
		err := p.catchUp(o)
		if err != nil && p.refusal() == nil && p.host.Life.Err() == nil {
			p.Logger.Warn("this member has not caught up with the leader; trying again", "error", err)
		}
	})
	return false
}

func (p *Replica) catchUp(o raft.Offer) error {
	snapshot, err := committed.DecodeSnapshot(o.State)
	if err != nil {
		return err
	}
	if err := p.Group.MakeFiles(p.host.Life); err != nil {
		return err
	}
	defer p.copier.reset()
	runs, err := p.installOrOpenRuns(o, snapshot)
	if runs == nil {
		return err
	}
	if err := p.copier.stage(runs, raft.MemberOf(o.From), snapshot); err != nil {
		return err
	}
	if err := o.Install(); err != nil {
		return err // the group has stopped, and the next Open settles the copy
	}
	return p.settle(runs)
}

// installOrOpenRuns installs a snapshot if neither it nor this member has runs. Otherwise it
// returns the runs of this member. It holds Maintenance, so that no first compaction begins on the old log.
func (p *Replica) installOrOpenRuns(o raft.Offer, snapshot committed.State) (*compact.Log, error) {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	if err := p.refusal(); err != nil {
		return nil, err
	}
	needsRuns := snapshot.Start < snapshot.Next
	if needsRuns {
		if err := p.BeginRuns(); err != nil {
			return nil, err
		}
	} else if p.Runs() == nil {
		return nil, o.Install()
	}
	return p.Runs(), nil
}

// settle tries until it has the space. It comes after the commit point, so a failure stops the replica or the member.
func (p *Replica) settle(runs *compact.Log) error {
	var err error
	p.host.Await(p.host.Life, func() bool {
		err = p.host.Dir.Space.Ballast.Lend(storage.ForMaintenance, runs.Settle)
		return !raft.IsShortage(err)
	})
	if err == nil || errors.Is(err, wal.ErrClosed) {
		return err
	}
	isolated := p.Isolate(err)
	if !isolated {
		p.host.Fail(storage.Translate(p.Name, err))
	}
	return err
}

// Locate implements raft.Machine.
func (p *Replica) Locate(snapshot []byte) (entry.Header, error) {
	s, err := committed.DecodeSnapshot(snapshot)
	return s.Header(), err
}

// Restore implements raft.Machine.
func (p *Replica) Restore(_ uint64, snapshot []byte) error {
	s, err := committed.DecodeSnapshot(snapshot)
	if err != nil {
		return err
	}
	p.Abandon()
	p.Reset(s)
	return nil
}

// StagedBytes returns the size of the runs that are being copied. Stats has them only once all have arrived.
func (p *Replica) StagedBytes() int64 { return p.copier.stagedBytes.Load() }

// CopyIsPaused reports whether this replica has no vote, and lacks the room to catch up.
func (p *Replica) CopyIsPaused() bool { return p.copier.paused.Load() || p.Group.CopyIsPaused() }

// ReadChunk answers the runCopier of another member. The replica must have runs.
func (p *Replica) ReadChunk(req *peerpb.CopyRuns) (*peerpb.RunRecords, error) {
	p.truncation.extend()
	chunk, err := p.Runs().Chunk(req.From, req.End, cmp.Or(p.host.ChunkSize, defaultChunkSize))
	records := &peerpb.RunRecords{Next: chunk.Next, Start: chunk.Start, Seen: p.LastSeenByRuns()}
	for _, r := range chunk.Records {
		records.Records = append(records.Records, &peerpb.RunRecord{First: r.First, End: r.End, Data: r.Data})
	}
	return records, p.Explain(err)
}

// LastSeenByRuns returns the index of the last entry that may have replaced a record in the runs. After a
// copy, this member may not have that entry yet.
func (p *Replica) LastSeenByRuns() uint64 {
	return max(uint64(p.Manifest().Seen), p.Group.State().Seen)
}
