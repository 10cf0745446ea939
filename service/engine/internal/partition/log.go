package partition

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// LocalTerm is the term of all entries that a single server writes.
const LocalTerm = 1

// Env is what all partitions of a server share.
type Env struct {
	Dir             *storage.Dir
	CheckpointEvery int64 // bytes

	AllowsOwners func() bool                                           // all members can read an entry with an owner
	CheckEpoch   func(entry.Producer) error                            // refuses a producer that is fenced
	Admit        func(where string, size int64, c *pb.LogConfig) error // books the bytes of an append
	Annex        func(wal.LSN) []byte                                  // more fields for a checkpoint; may be nil
}

// Leadership says who leads a partition, as raft.Leadership does.
type Leadership struct {
	Term, Leader uint64
	Here         bool
}

// Log is an open partition without its way to commit: see [Committer].
//
// The locks are taken in the order Maintenance, that of the committer, mu.
type Log struct {
	Files
	env       Env
	committer Committer
	config    atomic.Pointer[pb.LogConfig]
	hints     hints

	// mu is never held during I/O.
	mu struct {
		sync.Mutex
		committed State
		proposals proposals // the entries after committed
		lead      Leadership
		epoch     uint64
		handover  time.Time     // when it last lost a leader
		unsaved   int64         // work for a replay, in bytes, since the last checkpoint
		changed   chan struct{} // nil if no reader waits
		watchers  watchers
		closed    error

		share        float64   // for the next compaction, if that is above the share of the cleaner
		cleanerErr   error     // of the last compaction
		cleanerRetry time.Time // after an error, no pass is due before it
	}
}

// New returns an empty partition that has no leader. The caller opens its write-ahead log, and sets WAL.
func New(env Env, at storage.Location, config *pb.LogConfig, c Committer) *Log {
	p := &Log{env: env, committer: c}
	p.init(env.Dir, at, c)
	p.config.Store(config)
	p.mu.committed, p.mu.proposals.ahead, p.mu.epoch = EmptyState(), dedup.Table{}, LocalTerm
	return p
}

// Opened implements [Managed].
func (p *Log) Opened() (*Log, error) { return p, nil }

func (p *Log) Config() *pb.LogConfig { return p.config.Load() }

func (p *Log) Configure(c *pb.LogConfig) { p.config.Store(c) }

// Committed returns the committed state, without the producers.
func (p *Log) Committed() State {
	p.mu.Lock()
	defer p.mu.Unlock()
	return State{Position: p.mu.committed.Position, Start: p.mu.committed.Start}
}

// CommittedState returns the committed state, with the producers.
func (p *Log) CommittedState() *pb.Checkpoint {
	p.mu.Lock()
	s := p.mu.committed
	s.producers = maps.Clone(s.producers)
	p.mu.Unlock()
	return s.message()
}

// Reset replaces the committed state. The start offset never falls.
func (p *Log) Reset(s State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Start = max(s.Start, p.mu.committed.Start, p.Manifest().Start)
	p.mu.committed = s
	p.wake()
}

// Recover opens the runs of a single server's partition, and applies the entries after saved.
func (p *Log) Recover(saved State) (err error) {
	p.mu.committed, p.mu.unsaved, err = p.replay(saved)
	return err
}

// LoadRuns opens the runs of a replica, once raft has applied its entries.
func (p *Log) LoadRuns(owner string) error {
	err := p.openRuns(owner)
	p.mu.committed.Start = max(p.mu.committed.Start, p.Manifest().Start)
	return err
}

// Snapshot returns the snapshot for a write-ahead log that starts after entry lsn.
func (p *Log) Snapshot(lsn wal.LSN) ([]byte, error) {
	h, err := p.Header(lsn, new([]byte))
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.committed.snapshotAt(After(lsn, h)), nil
}

// SetLeader announces a change of the leadership. The partition takes appends while l.Here is true.
func (p *Log) SetLeader(l Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := p.mu.lead.Leader; old != 0 && old != l.Leader {
		p.mu.handover = time.Now()
	}
	p.mu.lead, p.mu.epoch = l, l.Term
	p.wake()
}

func (p *Log) Leader() Leader {
	p.mu.Lock()
	l := p.mu.lead
	p.mu.Unlock()
	return p.committer.Describe(l)
}

// Refuse makes all later calls return cause. nil ends that.
func (p *Log) Refuse(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.closed = cause
	p.wake()
}

func (p *Log) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.changed == nil {
		p.mu.changed = make(chan struct{})
	}
	return p.mu.changed
}

// wake wakes the callers of Changed and Watch. The caller holds mu.
func (p *Log) wake() {
	p.mu.watchers.wake()
	if p.mu.changed != nil {
		close(p.mu.changed)
		p.mu.changed = nil
	}
}

func (p *Log) Bounds() (Bounds, error) {
	b, _, err := p.view()
	return b, err
}

// view returns the bounds, and the LSN of the last entry that readers may see.
func (p *Log) view() (Bounds, wal.LSN, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.mu.committed
	return Bounds{Start: s.Start, HighWatermark: s.Next, Next: p.mu.proposals.head(s).Next, Epoch: p.mu.epoch}, s.LSN, p.mu.closed
}

func (p *Log) Stats() Stats {
	bounds, _, closed := p.view()
	s := Stats{Bounds: bounds, Reads: p.reads.Load(), Err: cmp.Or(closed, p.committer.Err()), WAL: p.WAL, Journal: p.dir.Journal(), Leader: p.Leader()}
	for _, segment := range p.WAL.Segments() {
		s.Bytes += segment.Size
		s.Segments++
	}
	s.Compaction = p.compaction(bounds, s.Bytes)
	s.Bytes += p.Manifest().Bytes()
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Producers, s.Lost = len(p.mu.committed.producers), p.mu.proposals.lost
	return s
}

// NoteAppends raises the time of each producer in last to that of its last batch here.
func (p *Log) NoteAppends(last map[uint64]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, producer := range p.mu.committed.producers {
		if at, wanted := last[key.ID]; wanted {
			last[key.ID] = max(at, producer.Last().Time)
		}
	}
}

// replayCost estimates the work to replay an entry of size bytes. Small entries cost more than their bytes.
func replayCost(size int) int64 { return int64(size) + 256 }

func (p *Log) checkpointIfDue() error {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	p.mu.Lock()
	due := p.mu.unsaved >= p.env.CheckpointEvery && p.mu.closed == nil
	p.mu.Unlock()
	if !due {
		return nil
	}
	return p.checkpoint()
}

// checkpoint saves the committed state, unless the file has it already. The caller holds Maintenance.
func (p *Log) checkpoint() error {
	p.mu.Lock()
	s, unsaved := p.mu.committed, p.mu.unsaved
	if unsaved > 0 {
		s.producers = maps.Clone(s.producers)
	}
	p.mu.Unlock()
	if unsaved == 0 {
		return nil
	}
	if err := p.committer.Sync(); err != nil {
		return err
	}
	if s.producers.HasOwners() {
		if err := p.dir.NoteOwners(); err != nil {
			return err
		}
	}
	if s.Annex = nil; p.env.Annex != nil {
		s.Annex = p.env.Annex(s.LSN)
	}
	if err := p.dir.Replace(p.CheckpointFile(), encodeCheckpoint(s, p.Owner)); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.unsaved -= unsaved
	return nil
}

// Shut makes all later calls return cause, writes the last checkpoint, and calls closeWAL. The
// caller holds Maintenance.
func (p *Log) Shut(cause error, closeWAL func() error) error {
	p.Refuse(cause)
	p.CloseRuns()
	if r := reason.Of(cause); r != reason.NoSuchLog && r != reason.NotLeader { // the files are not needed again
		if err := p.checkpoint(); err != nil {
			p.Logger.Warn("no checkpoint written; the next start reads more entries", "error", err)
		}
	}
	defer p.dir.Readers.Forget(p.WAL)
	return storage.Translate(p.Name, closeWAL())
}
