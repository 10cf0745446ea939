package logset

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// Kind is the partition of one way to commit. Its zero value stands for one that is not open.
type Kind interface {
	comparable
	partition.Managed
}

// A Reconciler has the open partitions of a server, and makes a [Set] follow the catalog. Only
// Published is safe beside other calls.
//
// The caller orders the steps, since a crash must leave different things. A single server opens
// new partitions before it commits their command, and a member after that.
type Reconciler[P Kind] struct {
	// Aside runs the work on the files, for Open, its undo, and Remove. It may let calls for other logs in meanwhile.
	Aside func(work func())

	set       *Set
	open      map[uint64]*openLog[P] // by id
	published atomic.Pointer[[]P]
	current   []*pb.LogCommand // the logs of the last Reconcile, unless a partition of theirs has changed since
}

type openLog[P Kind] struct {
	name       string
	partitions []P  // by number
	changed    bool // since log was made
	log        *Log // nil until it is published
}

func NewReconciler[P Kind](set *Set) *Reconciler[P] {
	r := &Reconciler[P]{Aside: func(work func()) { work() }, set: set, open: map[uint64]*openLog[P]{}}
	r.Withdraw()
	return r
}

// At returns a partition, if it is open.
func (r *Reconciler[P]) At(s logs.Slot) P { return r.open[s.Log.LogId].at(s.N) }

func (l *openLog[P]) at(n int) (p P) {
	if l != nil && n < len(l.partitions) {
		p = l.partitions[n]
	}
	return p
}

// opened returns the partitions that are open.
func (l *openLog[P]) opened() []P {
	var none P
	return slices.DeleteFunc(slices.Clone(l.partitions), func(p P) bool { return p == none })
}

// All returns the open partitions, by the id of their log.
func (r *Reconciler[P]) All() (all []P) {
	for _, id := range slices.Sorted(maps.Keys(r.open)) {
		all = append(all, r.open[id].opened()...)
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

// Put replaces a partition, which the caller closes. Callers find the new one after the next Reconcile.
func (r *Reconciler[P]) Put(s logs.Slot, p P) {
	l := r.entry(s.Log)
	l.partitions = append(l.partitions, make([]P, max(0, s.N+1-len(l.partitions)))...)
	if l.partitions[s.N], l.changed = p, true; l.log != nil {
		r.current = nil
	}
}

// Closed returns the partitions of the logs that are not open.
func (r *Reconciler[P]) Closed(commands ...*pb.LogCommand) (slots []logs.Slot) {
	var none P
	for _, c := range commands {
		for l, n := r.open[c.LogId], 0; n < int(c.Config.Partitions); n++ {
			if l.at(n) == none {
				slots = append(slots, logs.Slot{Log: c, N: n})
			}
		}
	}
	return slots
}

// Open opens partitions, up to the first error. It calls open concurrently, which may return the zero
// value to skip one. undo closes the partitions that Open has opened, and leaves their files.
func (r *Reconciler[P]) Open(slots []logs.Slot, open func(logs.Slot) (P, error)) (opened []P, undo func(cause error), err error) {
	var none P
	results := make([]P, len(slots))
	workers, failed := errgroup.WithContext(context.Background())
	workers.SetLimit(r.set.Dir.Workers(len(slots)))
	r.Aside(func() {
		for i, s := range slots {
			workers.Go(func() error {
				if failed.Err() != nil {
					return nil
				}
				p, err := open(s)
				if err == nil {
					results[i] = p
				}
				return err
			})
		}
		err = workers.Wait()
	})
	for i, p := range results {
		if r.Put(slots[i], p); p != none {
			opened = append(opened, p)
		}
	}
	return opened, func(cause error) {
		for _, s := range slots {
			r.Put(s, none)
		}
		maps.DeleteFunc(r.open, func(_ uint64, l *openLog[P]) bool { return l.log == nil && len(l.opened()) == 0 })
		r.Aside(func() { r.closeAll(opened, cause) }) // the next attempt finds what is wrong with the files
	}, err
}

// Stale returns the ids of the deleted logs that are open or have files. It leaves out ids that the
// catalog has not reached: a member that rejoins keeps the files of newer logs.
func (r *Reconciler[P]) Stale(view logs.View) ([]uint64, error) {
	ids, _, err := r.set.Dir.LogIDs()
	ids = slices.DeleteFunc(ids, func(id uint64) bool { return id >= view.NextLogID || r.open[id] != nil })
	ids = slices.DeleteFunc(slices.AppendSeq(ids, maps.Keys(r.open)), func(id uint64) bool { return view.ByID(id) != nil })
	slices.Sort(ids)
	return ids, err
}

// Reconcile publishes the logs of view in one step, and then removes the stale ones. Callers find the
// result of absent in place of a partition that is not open.
func (r *Reconciler[P]) Reconcile(view logs.View, stale []uint64, absent func(logs.Slot) partition.Managed) {
	logs, published, rest := map[string]*Log{}, []P(nil), view.Logs
	if n := len(r.current); n > 0 && n <= len(rest) && slices.Equal(r.current, rest[:n]) { // logs were only added
		logs, published, rest = maps.Clone(r.set.byName()), r.Published(), rest[n:]
	}
	r.current = view.Logs
	for _, c := range rest {
		l := r.entry(c)
		if l.log == nil || l.log.command != c || l.changed {
			l.log, l.changed = r.newLog(c, absent), false
		}
		logs[c.Log], published = l.log, append(published, l.opened()...)
	}
	r.set.logs.Store(newIndex(logs, len(published)))
	r.published.Store(&published)
	for _, id := range stale {
		r.Remove(id)
		delete(r.open, id)
	}
}

func (r *Reconciler[P]) newLog(c *pb.LogCommand, absent func(logs.Slot) partition.Managed) *Log {
	var none P
	log := &Log{Name: c.Log, ID: r.set.IDOf(c), Config: c.Config, UUID: logs.UUID(r.set.cluster(), c), set: r.set, command: c}
	log.compression, _ = entry.ParseCompression(c.Config.Compression) // CheckConfig has accepted it
	for l, n := r.open[c.LogId], 0; n < int(c.Config.Partitions); n++ {
		p := l.at(n)
		if p == none {
			log.partitions = append(log.partitions, absent(logs.Slot{Log: c, N: n}))
			continue
		}
		p.Configure(c.Config)
		log.partitions = append(log.partitions, p)
	}
	return log
}

// Remove closes the partitions of a log, and removes its files. Callers still find the log.
func (r *Reconciler[P]) Remove(id uint64) {
	if l := r.open[id]; l != nil {
		opened := l.opened()
		r.Aside(func() { r.closeAll(opened, logs.WasDeleted(l.name)) })
	}
	r.Aside(func() { r.set.Dir.RemoveLog(id) })
}

// Close closes and forgets all partitions. They stay published, and their calls return cause.
func (r *Reconciler[P]) Close(cause error) error {
	r.current = nil
	defer clear(r.open)
	return r.closeAll(r.All(), cause)
}

// Withdraw empties the set, after Close.
func (r *Reconciler[P]) Withdraw() {
	r.set.logs.Store(nil)
	r.published.Store(new([]P))
}

// CloseLog closes the partitions of a log. Their later calls return cause.
func (r *Reconciler[P]) CloseLog(id uint64, cause error) { r.closeAll(r.open[id].opened(), cause) }

func (r *Reconciler[P]) closeAll(partitions []P, cause error) error {
	var workers errgroup.Group
	workers.SetLimit(r.set.Dir.Workers(len(partitions)))
	for _, p := range partitions {
		workers.Go(func() error { return p.Close(cause) })
	}
	return workers.Wait()
}
