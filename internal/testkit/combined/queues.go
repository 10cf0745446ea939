package combined

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// The shapes of package queue.
var (
	OneQueue       = &Shape{Name: "a queue", Logs: 1, Kinds: queueKinds, Open: openQueue, isQueue: true}
	JournaledQueue = &Shape{Name: "a queue with a journal", Logs: 1, Kinds: queueKinds, Open: openJournaledQueue, isQueue: true,
		Copy: OneQueue}
)

// queued is a Program. Its calls depend on the model, so history.callQueue makes them, and not Do.
type queued struct {
	logs
	queue   *queue.Queue
	skips   queuefmt.Skips // the model names an item by its LSN
	damaged []wal.LSN      // passed in the running call of next
	victim  wal.LSN        // the only item that may be damaged
}

func openQueue(at Place) (Program, error) { return new(queued).open(at) }

func openJournaledQueue(at Place) (Program, error) {
	j, err := openJournal(at)
	if err != nil {
		return nil, err
	}
	at.Options.FS = j.FS()
	return (&queued{logs: logs{journal: j}}).open(at)
}

func (p *queued) open(at Place) (_ Program, err error) {
	o := at.limits
	o.Log = at.Options
	o.Log.Logger = quiet
	o.Damaged = func(d queue.Damage) {
		for id := d.First; id <= d.Last; id++ {
			p.damaged = append(p.damaged, p.lsnOf(id))
		}
	}
	p.queue, err = queue.Open(at.Dir, &o)
	if err != nil {
		return nil, errors.Join(err, p.logs.Close())
	}
	p.all = []*wal.Log{p.queue.Log()}
	ledger, _ := queuefmt.ParseLedger(p.queue.Log().Meta()) // Open has parsed it too
	p.skips = ledger.Skips
	return p, nil
}

func (p *queued) lsnOf(id queue.ID) wal.LSN {
	lsn, _ := p.skips.LSN(id)
	return lsn
}

func (p *queued) Checkpoint(dir string) error {
	_, err := p.queue.Checkpoint(dir)
	return err
}

func (p *queued) Close() error {
	p.all = nil // the queue closes its log
	return errors.Join(p.queue.Close(), p.logs.Close())
}

func (p *queued) Read(int) (oracle.View, error) {
	s, err := p.readAll()
	return s.View(), err
}

func (p *queued) stats() oracle.QueueState {
	stats, _ := p.queue.Stats() // these fields need no disk
	s := oracle.QueueState{First: p.lsnOf(stats.First), Dropped: stats.Dropped}
	s.Last = s.First + wal.LSN(stats.Items) - 1
	s.Consumers = map[string]oracle.ConsumerState{}
	for _, c := range stats.Consumers {
		s.Consumers[c.Name] = oracle.ConsumerState{First: p.lsnOf(c.First), Lag: c.Lag, Dropped: c.Dropped, Damaged: c.Damaged}
	}
	return s
}

// readAll takes all items from each consumer, and from a new one. So it is only for copies.
func (p *queued) readAll() (oracle.QueueState, error) {
	s := p.stats()
	s.Items = map[wal.LSN]string{}
	all, err := p.readAs("new", s)
	if err != nil || len(all) != int(s.Last+1-s.First) {
		return s, errors.Join(err, fmt.Errorf("a new consumer gets %v, want %d to %d", all, s.First, s.Last))
	}
	for name, c := range s.Consumers {
		c.Gets, err = p.readAs(name, s)
		if err != nil || len(c.Gets) != int(c.Lag) {
			return s, errors.Join(err, fmt.Errorf("%s gets %v, but its lag is %d", name, c.Gets, c.Lag))
		}
		s.Consumers[name] = c
	}
	return s, nil
}

// readAs adds the items of a consumer to s.Items, and returns their IDs.
func (p *queued) readAs(name string, s oracle.QueueState) (ids []wal.LSN, _ error) {
	c, err := p.queue.Consumer(name)
	if err != nil {
		return nil, err
	}
	for id := s.First; err == nil; id++ {
		err = c.Nack(p.skips.ID(id), 0) // ends the delays, up to the first new item
	}
	for {
		item, damaged, err := p.next(c)
		ids = append(ids, damaged...)
		if item.ID == 0 || err != nil {
			slices.Sort(ids)
			return ids, err
		}
		if other, ok := s.Items[item.ID]; ok && other != string(item.Data) {
			return nil, fmt.Errorf("item %d differs between the consumers", item.ID)
		}
		s.Items[item.ID] = string(item.Data)
		ids = append(ids, item.ID)
	}
}

// next is TryNext, and also returns the items that it has passed.
func (p *queued) next(c *queue.Consumer) (item queue.Item, damaged []wal.LSN, err error) {
	p.damaged = nil
	item, _, err = c.TryNext()
	item.ID = p.lsnOf(item.ID)
	if len(p.damaged) > 0 && !slices.Equal(p.damaged, []wal.LSN{p.victim}) {
		err = fmt.Errorf("%s has passed the items %v, but the damaged one is %d", c.Name(), p.damaged, p.victim)
	}
	return item, p.damaged, err
}
