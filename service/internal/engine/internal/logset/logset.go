// Package logset has the open logs of a server. A [Set] finds them by name, and runs their retention
// and compaction. A [Reconciler] opens, publishes and removes them as the catalog changes, for a
// single server and for a member alike. [Log] checks records against the settings of their log.
package logset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Log is a named log as it was at one moment. UpdateLog makes a new Log with the same partitions.
type Log struct {
	Name   string
	ID     string        // tells it from earlier logs of that name, also on other servers
	Config *pb.LogConfig // do not change it
	UUID   [16]byte      // is like ID, but a restore keeps it. It is Kafka's topic id

	set         *Set
	command     *pb.LogCommand
	compression entry.Compression
	partitions  []partition.Managed
}

// Partition returns partition n, counted from 0. If there is none, the reason is NoSuchLog.
func (l *Log) Partition(n uint32) (partition.Partition, error) {
	if uint64(n) >= uint64(len(l.partitions)) {
		return nil, logs.NoSuchPartition(l.Name, l.Config, n)
	}
	return l.partitions[n], nil
}

// Stats returns the Stats of each partition.
func (l *Log) Stats() []partition.Stats {
	stats := make([]partition.Stats, len(l.partitions))
	for i, p := range l.partitions {
		stats[i] = p.Stats()
	}
	return stats
}

// Replicas says for each partition which members have it.
func (l *Log) Replicas() []logs.Replicas {
	all := make([]logs.Replicas, len(l.partitions))
	for n := range all {
		all[n] = l.ReplicasOf(uint32(n))
	}
	return all
}

// ReplicasOf is Replicas for one partition, which must exist.
func (l *Log) ReplicasOf(n uint32) logs.Replicas {
	_, roster := l.set.Catalog.Current()
	if roster == nil {
		roster = &pb.Roster{Members: []*pb.Peer{{Id: rosters.FounderID}}}
	}
	return SlotOf(l, int(n)).Replicas(roster)
}

// LeaderEpoch returns the epoch of Kafka's protocol for the Epoch of a leader, or the Term of an entry.
func (l *Log) LeaderEpoch(term uint64) int32 {
	return logs.LeaderEpoch(l.command, term)
}

// EndOfEpoch returns the offset up to which partition n still has the records that it had in a
// leader epoch. A consumer that has read further in that epoch must go back.
func (l *Log) EndOfEpoch(n uint32, epoch int32) (uint64, error) {
	if _, err := l.Partition(n); err != nil {
		return 0, err
	}
	p, err := l.partitions[n].Opened()
	if err != nil {
		return 0, err
	}
	if end, restored := logs.RestoredEnd(l.command, n, epoch); restored {
		return max(end, p.Committed().Start), nil
	}
	return p.FirstOfTerm(func(term uint64) bool { return logs.LeaderEpoch(l.command, term) > epoch })
}

// Set is the logs that callers can find. A [Reconciler] fills it. Its methods are safe for concurrent use.
type Set struct {
	Dir             *storage.Dir
	Catalog         *catalog.State
	Cleaner         *partition.Cleaner
	CheckpointEvery int64 // bytes

	// Elsewhere is NoteAppends for the partitions of the other members. It is nil on a single server.
	Elsewhere func(last map[uint64]int64)

	logs     atomic.Pointer[index] // replaced, never changed
	outlined outlined
}

// index finds the logs of one moment.
type index struct {
	byName map[string]*Log
	byUUID func() map[[16]byte]*Log // builds the map at its first call
	open   int                      // partitions
}

func newIndex(logs map[string]*Log, open int) *index {
	return &index{logs, sync.OnceValue(func() map[[16]byte]*Log {
		all := make(map[[16]byte]*Log, len(logs))
		for _, log := range logs {
			all[log.UUID] = log
		}
		return all
	}), open}
}

func (s *Set) byName() map[string]*Log {
	if logs := s.logs.Load(); logs != nil {
		return logs.byName
	}
	return nil
}

// ByUUID returns the log with that UUID, or nil.
func (s *Set) ByUUID(id [16]byte) *Log {
	if logs := s.logs.Load(); logs != nil {
		return logs.byUUID()[id]
	}
	return nil
}

// Env returns what the partitions share. admit is Env.Admit.
func (s *Set) Env(admit func(string, int64, *pb.LogConfig) error) partition.Env {
	return partition.Env{
		Dir:             s.Dir,
		CheckpointEvery: s.CheckpointEvery,
		CheckEpoch:      s.Catalog.Epochs().Check,
		Admit:           admit,
	}
}

func (s *Set) Get(name string) (*Log, error) {
	if log := s.byName()[name]; log != nil {
		return log, nil
	}
	return nil, logs.NoSuchLog(name)
}

// IDOf returns the Log.ID of a log in the catalog.
func (s *Set) IDOf(c *pb.LogCommand) string {
	return fmt.Sprintf("%.8s-%d", s.cluster(), c.LogId)
}

func (s *Set) cluster() string { return cmp.Or(s.Dir.Identity().ClusterID, s.Dir.Identity().ServerID) }

// All returns the logs, sorted by name.
func (s *Set) All() []*Log {
	return slices.SortedFunc(maps.Values(s.byName()), func(a, b *Log) int { return cmp.Compare(a.Name, b.Name) })
}

// PartitionsOf is a function, because the methods of Log are public.
func PartitionsOf(l *Log) []partition.Managed { return l.partitions }

// SlotOf is a function for the same reason.
func SlotOf(l *Log, n int) logs.Slot { return logs.Slot{Log: l.command, N: n} }

// Opened yields the partitions that could be opened.
func (s *Set) Opened(yield func(*partition.Log) bool) {
	for _, log := range s.All() {
		for _, p := range log.partitions {
			if p, err := p.Opened(); err == nil && !yield(p) {
				return
			}
		}
	}
}

// NoteAppends sets the time of the last append for each producer in last.
func (s *Set) NoteAppends(last map[uint64]int64) {
	if s.NoteOwnAppends(last); s.Elsewhere != nil {
		s.Elsewhere(last)
	}
}

// NoteOwnAppends is NoteAppends for the partitions of this server.
func (s *Set) NoteOwnAppends(last map[uint64]int64) {
	for p := range s.Opened {
		p.NoteAppends(last)
	}
}

// Partitions implements storage.Load.
func (s *Set) Partitions() (n int) {
	if logs := s.logs.Load(); logs != nil {
		n = logs.open
	}
	return n
}

// Bytes implements storage.Load.
func (s *Set) Bytes() (size int64) {
	for p := range s.Opened {
		size += p.Stats().Bytes
	}
	return size
}

// Maintain applies retention, and writes the checkpoints that are due.
func (s *Set) Maintain(ctx context.Context) (err error) {
	for _, log := range s.All() {
		for _, p := range log.partitions {
			if failed := p.Maintain(ctx); reason.Of(failed) != reason.NoSuchLog && reason.Of(failed) != reason.Stopping {
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// Clean compacts the partitions that are due.
func (s *Set) Clean(ctx context.Context) {
	var compacted []*partition.Log
	for p := range s.Opened {
		if p.Config().Compact && p.HasWAL() {
			compacted = append(compacted, p)
		}
	}
	s.Cleaner.CompactDue(ctx, s.Dir.Space, compacted)
}

// CommitOffsets is [consumers.CommitOffsets]. On a single server, it also notes which of the partitions have had records.
// A client may make an offset up, but not that note. So it proves a loss: see [catalog.State.Proofs].
func (s *Set) CommitOffsets(group string, offsets []*pb.GroupOffset) (*consumers.Change, error) {
	change, err := consumers.CommitOffsets(s.Catalog.Find, group, offsets)
	if err != nil || s.Dir.Identity().MemberID != 0 {
		return change, err
	}
	for _, o := range change.Command.GetCommitOffsets().Offsets {
		log := s.byName()[o.Log]
		if log == nil || log.command.LogId != change.LogID(o.Log) || int(o.Partition) >= len(log.partitions) {
			continue
		}
		bounds, err := log.partitions[o.Partition].Bounds()
		hadRecords := bounds.HighWatermark > 0
		if err != nil { // a partition that does not open proves nothing, and must not erase an earlier proof
			hadRecords = s.Catalog.Groups().Committed(group, o).GetHadRecords()
		}
		if hadRecords {
			o.HadRecords = new(true)
		}
	}
	return change, nil
}

// Doubts names the partitions of a single server that end before a group's offset, or the first few of them. A member
// has none: it may be behind, and the other members show what it has lost.
func (s *Set) Doubts() (doubts []string) {
	const most = 5
	if s.Dir.Identity().MemberID != 0 {
		return nil
	}
	for c := range s.Catalog.Claims() {
		log := s.byName()[c.Log]
		if log == nil || int(c.Partition) >= len(log.partitions) {
			continue
		}
		bounds, err := log.partitions[c.Partition].Bounds()
		if err != nil || c.Offset <= bounds.Next {
			continue
		}
		if len(doubts) == most {
			return append(doubts, "more partitions end before the offset of a group: tidemark verify lists them")
		}
		doubts = append(doubts, c.Doubt(storage.PartitionName(log.command, int(c.Partition)), bounds.Next))
	}
	return doubts
}
