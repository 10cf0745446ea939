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

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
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
		return nil, catalog.NoSuchPartition(l.Name, l.Config, n)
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

// LeaderEpoch returns the epoch of Kafka's protocol for the Epoch of a leader, or the Term of an entry.
// It is -1 while a member may have a version without epochs.
func (l *Log) LeaderEpoch(term uint64) int32 {
	if l.set.older() != "" {
		return -1
	}
	return catalog.LeaderEpoch(l.command, term)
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
	if end, restored := catalog.RestoredEnd(l.command, n, epoch); restored {
		return max(end, p.Committed().Start), nil
	}
	return partition.FirstOfTerm(p, func(term uint64) bool { return catalog.LeaderEpoch(l.command, term) > epoch })
}

// Set is the logs that callers can find. A [Reconciler] fills it. Its methods are safe for concurrent use.
type Set struct {
	Dir             *storage.Dir
	Catalog         *catalog.State
	Cleaner         *partition.Cleaner
	CheckpointEvery int64 // bytes

	// Older returns the name of a member that may lack Hello.kafka4, or "". It is nil on a single server.
	Older func() string

	logs atomic.Pointer[index] // replaced, never changed
}

// index finds the logs of one moment.
type index struct {
	byName map[string]*Log
	byUUID func() map[[16]byte]*Log // builds the map at its first call
}

func newIndex(logs map[string]*Log) *index {
	return &index{logs, sync.OnceValue(func() map[[16]byte]*Log {
		all := make(map[[16]byte]*Log, len(logs))
		for _, log := range logs {
			all[log.UUID] = log
		}
		return all
	})}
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
	return partition.Env{Dir: s.Dir, CheckpointEvery: s.CheckpointEvery, CheckEpoch: s.Catalog.CheckEpoch, Admit: admit}
}

func (s *Set) Get(name string) (*Log, error) {
	if log := s.byName()[name]; log != nil {
		return log, nil
	}
	return nil, catalog.NoSuchLog(name)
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
	for p := range s.Opened {
		p.NoteAppends(last)
	}
}

// Partitions implements storage.Load.
func (s *Set) Partitions() (n int) {
	for _, log := range s.byName() {
		n += len(log.partitions)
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
	for p := range s.Opened {
		if p.Config().Compact && ctx.Err() == nil {
			s.Cleaner.CompactIfDue(ctx, p)
		}
	}
}

// A Reconciler has the open partitions of a server, and makes a [Set] follow the catalog. P is the
// partition of one way to commit. Only Published is safe beside other calls.
//
// The caller orders the steps, since a crash must leave different things. A single server opens
// new partitions before it commits their command, and a member after that.
type Reconciler[P partition.Managed] struct {
	set       *Set
	open      map[uint64]*openLog[P] // by id
	published atomic.Pointer[[]P]
	complete  []*pb.LogCommand // the logs of the last Reconcile, unless a partition was missing
}

type openLog[P partition.Managed] struct {
	name       string
	partitions []P  // the first ones
	shown      int  // how many of them log has
	log        *Log // nil until it is published
}

func NewReconciler[P partition.Managed](set *Set) *Reconciler[P] {
	r := &Reconciler[P]{set: set, open: map[uint64]*openLog[P]{}}
	r.Withdraw()
	return r
}

// Of returns the open partitions of a log.
func (r *Reconciler[P]) Of(id uint64) []P {
	if l := r.open[id]; l != nil {
		return l.partitions
	}
	return nil
}

// All returns the open partitions, by the id of their log.
func (r *Reconciler[P]) All() (all []P) {
	for _, id := range slices.Sorted(maps.Keys(r.open)) {
		all = append(all, r.Of(id)...)
	}
	return all
}

// Published returns All as it was at the last Reconcile.
func (r *Reconciler[P]) Published() []P { return *r.published.Load() }

func (r *Reconciler[P]) entry(c *pb.LogCommand) *openLog[P] {
	if r.open[c.LogId] == nil {
		r.open[c.LogId] = &openLog[P]{name: c.Log}
	}
	return r.open[c.LogId]
}

// Open opens the partitions of the logs that are not open yet, up to the first error. If wanted is
// not nil, it ends each log at the first partition that is not wanted. It calls open concurrently.
// undo closes the partitions that Open has opened, and leaves their files.
func (r *Reconciler[P]) Open(logs []*pb.LogCommand, wanted func(*pb.LogCommand, int) bool,
	open func(c *pb.LogCommand, n int) (P, error)) (opened []P, undo func(cause error), err error) {
	type job struct {
		log       *pb.LogCommand
		n         int
		partition P
		ok        bool
	}
	var jobs []job
	for _, c := range logs {
		for n := len(r.Of(c.LogId)); n < int(c.Config.Partitions) && (wanted == nil || wanted(c, n)); n++ {
			jobs = append(jobs, job{log: c, n: n})
		}
	}
	workers, failed := errgroup.WithContext(context.Background())
	workers.SetLimit(r.set.Dir.Workers(len(jobs)))
	for i := range jobs {
		workers.Go(func() (err error) {
			if j := &jobs[i]; failed.Err() == nil {
				j.partition, err = open(j.log, j.n)
				j.ok = err == nil
			}
			return err
		})
	}
	err = workers.Wait()
	for i, j := range jobs {
		if j.ok && i > len(opened) { // it follows one that has failed
			j.partition.Close(storage.ErrStopping)
		} else if j.ok {
			l := r.entry(j.log)
			l.partitions, opened = append(l.partitions, j.partition), append(opened, j.partition)
		}
	}
	return opened, func(cause error) {
		r.closeAll(opened, cause) // the next attempt finds what is wrong with the files
		for _, j := range slices.Backward(jobs[:len(opened)]) {
			l := r.open[j.log.LogId]
			if l.partitions = l.partitions[:j.n]; j.n == 0 && l.log == nil {
				delete(r.open, j.log.LogId)
			}
		}
	}, err
}

// Stale returns the ids of the deleted logs that are open or have files. It leaves out ids that the
// catalog has not reached: a member that rejoins keeps the files of newer logs.
func (r *Reconciler[P]) Stale(view catalog.View) ([]uint64, error) {
	ids, _, err := r.set.Dir.LogIDs()
	ids = slices.DeleteFunc(ids, func(id uint64) bool { return id >= view.NextLogID || r.open[id] != nil })
	ids = slices.DeleteFunc(slices.AppendSeq(ids, maps.Keys(r.open)), func(id uint64) bool { return view.ByID(id) != nil })
	slices.Sort(ids)
	return ids, err
}

// Reconcile publishes the logs of view in one step, and then removes the stale ones. A partition
// that is not open sends its callers to other members, with the text of unopened.
func (r *Reconciler[P]) Reconcile(view catalog.View, stale []uint64, unopened error) {
	logs, published, rest := map[string]*Log{}, []P(nil), view.Logs
	if n := len(r.complete); n > 0 && n <= len(rest) && slices.Equal(r.complete, rest[:n]) { // logs were only added
		logs, published, rest = maps.Clone(r.set.byName()), r.Published(), rest[n:]
	}
	r.complete = view.Logs
	for _, c := range rest {
		l := r.entry(c)
		if len(l.partitions) != int(c.Config.Partitions) {
			r.complete = nil
		}
		if l.log == nil || l.log.Config != c.Config || l.shown != len(l.partitions) {
			l.log, l.shown = r.newLog(c, unopened), len(l.partitions)
		}
		logs[c.Log], published = l.log, append(published, l.partitions...)
	}
	r.set.logs.Store(newIndex(logs))
	r.published.Store(&published)
	for _, id := range stale {
		r.Remove(id)
		delete(r.open, id)
	}
}

func (r *Reconciler[P]) newLog(c *pb.LogCommand, unopened error) *Log {
	dir := r.set.Dir
	log := &Log{Name: c.Log, ID: r.set.IDOf(c), Config: c.Config, UUID: catalog.UUID(r.set.cluster(), c), set: r.set, command: c}
	log.compression, _ = entry.ParseCompression(c.Config.Compression) // CheckConfig has accepted it
	for _, p := range r.Of(c.LogId) {
		if p, err := p.Opened(); err == nil {
			p.Configure(c.Config)
		}
		log.partitions = append(log.partitions, p)
	}
	for n := len(log.partitions); n < int(c.Config.Partitions); n++ {
		cause := reason.New(reason.NotLeader, "%s: on %s, %w", dir.Locate(c, n).Name, dir.Name, unopened)
		log.partitions = append(log.partitions, partition.Broken{Cause: cause})
	}
	return log
}

// Remove closes the partitions of a log, and removes its files. Callers still find the log.
func (r *Reconciler[P]) Remove(id uint64) {
	if l := r.open[id]; l != nil {
		r.CloseLog(id, catalog.WasDeleted(l.name))
	}
	r.set.Dir.RemoveLog(id)
}

// Close closes and forgets all partitions. They stay published, and their calls return cause.
func (r *Reconciler[P]) Close(cause error) error {
	r.complete = nil
	defer clear(r.open)
	return r.closeAll(r.All(), cause)
}

// Withdraw empties the set, after Close.
func (r *Reconciler[P]) Withdraw() {
	r.set.logs.Store(nil)
	r.published.Store(new([]P))
}

// CloseLog closes the partitions of a log. Their later calls return cause.
func (r *Reconciler[P]) CloseLog(id uint64, cause error) { r.closeAll(r.Of(id), cause) }

func (r *Reconciler[P]) closeAll(partitions []P, cause error) error {
	var workers errgroup.Group
	workers.SetLimit(r.set.Dir.Workers(len(partitions)))
	for _, p := range partitions {
		workers.Go(func() error { return p.Close(cause) })
	}
	return workers.Wait()
}
