package partition

import (
	"cmp"
	"sync/atomic"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Env is what all partitions of a server share.
type Env struct {
	Dir             *storage.Dir
	CheckpointEvery int64 // bytes

	CheckEpoch func(entry.Producer) error                            // refuses a producer that is fenced
	Admit      func(where string, size int64, c *pb.LogConfig) error // books the bytes of an append
	Annex      func(wal.LSN) []byte                                  // more fields for a checkpoint; may be nil
}

// Log is an open partition without its way to commit: see [Committer].
//
// The locks are taken in this order: Maintenance, that of the committer, that of the tracker.
type Log struct {
	*ondisk.Files
	*tracker
	*reader

	env       Env
	committer Committer
	recovered committed.Position // set by Recover

	config atomic.Pointer[pb.LogConfig]
	passes passHistory // the Cleaner writes it
}

// New returns an empty partition that has no leader. The caller opens its write-ahead log, and calls SetWAL.
func New(env Env, at storage.Location, config *pb.LogConfig, c Committer) *Log {
	p := &Log{Files: ondisk.New(env.Dir, at, c), tracker: newTracker(), env: env, committer: c}
	p.reader = &reader{files: p.Files, tracker: p.tracker, dir: env.Dir, noteDamage: c.NoteDamage}
	p.config.Store(config)
	return p
}

// Recover opens the runs of a single server's partition, and applies the entries after saved.
func (p *Log) Recover(saved committed.State) error {
	s, cost, err := p.Replay(saved)
	p.tracker.load(s, cost)
	p.recovered = s.Position
	return err
}

// Recovered returns the end that the start of a single server has found. It is zero for a replica.
func (p *Log) Recovered() committed.Position { return p.recovered }

// LoadRuns opens the runs of a replica, once raft has applied its entries.
func (p *Log) LoadRuns(owner string) error {
	err := p.OpenRuns(owner)
	p.tracker.raiseStart(p.Manifest().Start)
	return err
}

// Reset replaces the committed state. The start offset never falls.
func (p *Log) Reset(s committed.State) {
	s.Start = max(s.Start, p.Manifest().Start)
	p.tracker.replace(s)
}

// Opened implements [Managed].
func (p *Log) Opened() (*Log, error) { return p, nil }

// Config returns the settings of the log. The caller must not change them.
func (p *Log) Config() *pb.LogConfig { return p.config.Load() }

// Configure replaces the settings.
func (p *Log) Configure(c *pb.LogConfig) { p.config.Store(c) }

// Leader implements [Partition].
func (p *Log) Leader() Leader { return p.committer.Describe(p.tracker.leadership()) }

// Stats implements [Partition].
func (p *Log) Stats() Stats {
	bounds, _, closed := p.view()
	s := Stats{
		Bounds:  bounds,
		Reads:   p.Reads(),
		Err:     cmp.Or(closed, p.committer.Err()),
		WAL:     p.WAL(),
		Journal: p.env.Dir.Journal(),
		Leader:  p.Leader(),
	}
	for _, segment := range p.WAL().Segments() {
		s.Bytes += segment.Size
		s.Segments++
	}
	s.Compaction = p.describeCompaction(bounds, s.Bytes)
	s.Bytes += p.Manifest().Bytes()
	s.Producers, s.Lost = p.tracker.counts()
	return s
}

// describeCompaction returns nil if the partition has no runs, and is not set to compact.
func (p *Log) describeCompaction(b Bounds, tailBytes int64) *Compaction {
	c := &Compaction{Clean: max(p.Manifest().End, b.Start), Err: p.CompactionErr()}
	if runs := p.Runs(); runs != nil {
		c.Stats = runs.Stats()
	} else if !p.Config().Compact {
		return nil
	}
	if c.Clean < b.HighWatermark {
		c.Dirty = tailBytes
	}
	return c
}

// CompactionErr returns the error of the last compaction.
func (p *Log) CompactionErr() error {
	if !p.Config().Compact {
		return nil
	}
	return p.passes.lastErr()
}

// Shut makes all later calls return cause, writes the last checkpoint, and calls closeWAL. The
// caller holds Maintenance.
func (p *Log) Shut(cause error, closeWAL func() error) error {
	p.Refuse(cause)
	p.CloseRuns()
	if r := reason.Of(cause); r != reason.NoSuchLog && r != reason.NotLeader { // with these, the files are not needed again
		if err := p.checkpoint(); err != nil {
			p.Logger.Warn("no checkpoint written; the next start reads more entries", "error", err)
		}
	}
	defer p.env.Dir.Readers.Forget(p.WAL())
	return storage.Translate(p.Name, closeWAL())
}

// century stands for "never". The sum of two still fits into a time.Duration.
const century = 100 * 365 * 24 * time.Hour

// millis converts a setting of a log.
func millis(ms uint64) time.Duration {
	return time.Duration(min(ms, uint64(century.Milliseconds()))) * time.Millisecond
}
