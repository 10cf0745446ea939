package combined

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file makes each call on both the queue and its model, and compares the two.

// The operations of a queue. Append puts a batch. In a TruncateFront all consumers acknowledge the older items, durably.
const (
	consume        oracle.Kind = "consume"
	syncAcks       oracle.Kind = "sync"
	dropBefore     oracle.Kind = "drop before"
	createConsumer oracle.Kind = "create a consumer"
	deleteConsumer oracle.Kind = "delete a consumer"
)

var queueKinds = []oracle.Kind{consume, consume, consume, consume, syncAcks, syncAcks, dropBefore, createConsumer, createConsumer,
	deleteConsumer, oracle.TruncateFront}

// patience is the longest delay of a Nack, and the longest wait for room or for an item.
const patience = 30 * time.Millisecond

// queueModel is the part of a history that only a queue has.
type queueModel struct {
	sync.Mutex // for the model, in a race
	*oracle.Queue
	limits queue.Options // of the running program
	victim wal.LSN       // the item that was damaged last
}

func (h *history) queued() *queued { return h.program.(*queued) }

func (h *history) drawLimits() queue.Options {
	o := queue.Options{WhenFull: pick(h, queue.Block, queue.Refuse, queue.DropOldest), MaxBytes: pick[int64](h, 0, 6<<10, 32<<10),
		MaxAge: pick(h, 0, 0, 90*time.Second), MaxPending: pick(h, 0, 0, 1, 5)}
	h.say("WhenFull %d, MaxBytes %d, MaxAge %v, MaxPending %d", o.WhenFull, o.MaxBytes, o.MaxAge, o.MaxPending)
	h.queue.limits = o
	h.queue.MayDrop = o.WhenFull == queue.DropOldest && (o.MaxBytes > 0 || o.MaxAge > 0)
	return o
}

// readQueue reads the queue in dir, as a power loss would leave it.
func (h *history) readQueue(shape *Shape, disk *waltest.Disk, dir string) oracle.QueueState {
	at := h.place(disk.State().Oldest().Disk(), dir, h.codecFrom(0))
	at.Options.MustExist = true
	program, err := shape.Open(at)
	h.must(err)
	p := program.(*queued)
	p.victim = h.queue.victim
	s, err := p.readAll()
	h.must(errors.Join(err, p.Close()))
	h.say("%s has %d to %d, %+v", dir, s.First, s.Last, s.Consumers)
	return s
}

// observe compares the running queue with the model. The steps that know no queue get its view.
func (h *history) observe() {
	synctest.Wait()
	s := h.queued().stats()
	h.queue.Observe(s)
	h.must(h.queue.Err)
	h.countIf(s.Dropped > 0, "dropped item")
	h.logs[0].Found(h.queue.View())
}

func (h *history) judgeQueue() {
	h.observe()
	h.queue.Settle(h.readQueue(h.shape, h.disk, logDir))
	h.observe()
}

// tryQueue is try for a queue. If a limit refuses a batch, the drained queue must take it.
func (h *history) tryQueue(o oracle.Op) error {
	h.observe()
	err := h.callQueue(o)
	if errors.Is(err, queue.ErrFull) {
		h.checks["full queue"]++
		err = h.tryDropAll()
		if err == nil {
			err = h.callQueue(o)
		}
	}
	h.say("%v: %v", o, err)
	h.observe()
	return err
}

func (h *history) callQueue(o oracle.Op) error {
	names := h.queue.Names()
	switch {
	case o.Kind == oracle.AppendBatch:
		return h.put(h.t.Context(), o.Data)
	case o.Kind == syncAcks:
		return h.saveBy(h.queued().queue.Sync)
	case o.Kind == oracle.TruncateFront:
		return h.drain(o.LSN)
	case len(names) == 0, o.Kind == createConsumer && len(names) < 3:
		return h.createConsumer()
	}
	name := pick(h, names...)
	h.say("as %s", name)
	switch o.Kind {
	case deleteConsumer:
		h.queue.Delete(name)
		return h.saveBy(func() error { return h.queued().queue.DeleteConsumer(name) })
	case dropBefore:
		end := oracle.Draw(h.random, oracle.TruncateFront, h.logs[0].Now()).LSN
		for id := range end {
			h.queue.End(name, id, oracle.Dropped)
		}
		return h.consumer(name).DropBefore(h.queued().skips.ID(end))
	}
	return h.consume(h.consumer(name))
}

// put may run in a race.
func (h *history) put(ctx context.Context, batch []string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	h.queue.Lock()
	h.queue.Begin(batch)
	h.queue.Unlock()
	items := recordsOf(oracle.Op{Data: batch})
	first, err := h.queued().queue.PutBatch(ctx, items...)
	clear(items[0]) // the queue must not keep it

	h.queue.Lock()
	defer h.queue.Unlock()
	switch {
	case err == nil:
		h.queue.Put(h.queued().lsnOf(first), batch)
	case !errors.Is(err, wal.ErrUnknownOutcome):
		h.queue.Refused(batch)
	}
	return err
}

// saveBy makes a call that promises to make all earlier changes durable. It may run in a race.
func (h *history) saveBy(call func() error) error {
	h.queue.Lock()
	before := h.queue.Now()
	h.queue.Unlock()
	if err := call(); err != nil {
		return err
	}
	h.queue.Lock()
	defer h.queue.Unlock()
	h.queue.Saved(before)
	return nil
}

// syncQueue comes before a copy that must equal the model. Unlike Sync, a checkpoint puts the acknowledgements into the log.
func (h *history) syncQueue() {
	if !h.shape.isQueue || h.isFull {
		return
	}
	h.observe()
	err := h.saveBy(func() error { return h.program.Checkpoint(scratchDir) })
	h.require(err == nil || errors.Is(err, wal.ErrCorrupt), "%v", err) // the copy that follows judges the damage
	h.must(h.disk.RemoveAll(scratchDir))
	h.observe()
}

func (h *history) createConsumer() error {
	name := fmt.Sprint("c", h.queue.Now())
	h.queue.Create(name)
	err := h.saveBy(func() error {
		_, err := h.queued().queue.Consumer(name)
		return err
	})
	if err != nil {
		h.queue.Withdraw(name)
	}
	return err
}

func (h *history) consumer(name string) *queue.Consumer {
	c, err := h.queued().queue.Consumer(name)
	h.must(err)
	return c
}

// take gets up to n items that are ready.
func (h *history) take(c *queue.Consumer, n int) error {
	h.queued().victim = h.queue.victim
	for range n {
		item, damaged, err := h.queued().next(c)
		for _, id := range damaged {
			h.queue.End(c.Name(), id, oracle.Damaged)
			h.checks["damaged item"]++
		}
		if item.ID == 0 || err != nil {
			return err
		}
		h.queue.Got(c.Name(), item.ID, string(item.Data))
		h.countIf(item.Attempts > 1, "repeated item")
	}
	return nil
}

func (h *history) ack(c *queue.Consumer, fate oracle.Fate, lsns ...wal.LSN) error {
	var ids []queue.ID
	for _, lsn := range lsns {
		h.queue.Answered(c.Name(), lsn)
		h.queue.End(c.Name(), lsn, fate)
		ids = append(ids, h.queued().skips.ID(lsn))
	}
	return c.Ack(ids...)
}

func (h *history) nack(c *queue.Consumer, id wal.LSN, delay time.Duration) error {
	h.queue.Answered(c.Name(), id)
	return c.Nack(h.queued().skips.ID(id), delay)
}

// consume takes some items. Then it answers most of those that the program has, in any order.
func (h *history) consume(c *queue.Consumer) error {
	err := h.take(c, 1<<h.random.IntN(6))
	h.observe() // items may have expired
	held := h.queue.Held(c.Name())
	for _, i := range h.random.Perm(len(held)) {
		switch {
		case h.oneIn(6):
			h.must(h.nack(c, held[i], pick(h, 0, patience)))
		case !h.oneIn(6):
			h.must(h.ack(c, oracle.Acked, held[i]))
		}
	}
	return err
}

// drain requires that each consumer gets all its items before end. It acknowledges them, and syncs.
func (h *history) drain(end wal.LSN) error {
	if len(h.queue.Names()) == 0 {
		if err := h.createConsumer(); err != nil {
			return err
		}
	}
	time.Sleep(patience)
	h.observe()
	for _, name := range h.queue.Names() {
		c := h.consumer(name)
		for needs := h.queue.Needs(name); len(needs) > 0 && needs[0] < end; {
			if err := h.take(c, int(end-needs[0])); err != nil {
				return err
			}
			if h.queue.limits.MaxAge > 0 && h.queue.MayDrop {
				h.observe()
			}
			h.must(h.ack(c, oracle.Acked, h.queue.Held(name)...))
			left := h.queue.Needs(name)
			h.require(len(left) < len(needs), "%s does not get the items %v", name, left)
			needs = left
		}
	}
	return h.saveBy(h.queued().queue.Sync)
}
