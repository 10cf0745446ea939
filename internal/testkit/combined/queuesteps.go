package combined

import (
	"context"
	"errors"
	"runtime"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file has the races and the troubles of a queue.

// work makes calls until one fails.
func (h *history) work() (err error) {
	for n := 2 + h.random.IntN(14); n > 0 && err == nil; n-- {
		err = h.tryKind(h.anyKind())
	}
	return err
}

func (h *history) workWell() { h.must(h.work()) }

// idle requires that the background saves.
func (h *history) idle() {
	h.workWell()
	before := h.queue.Now()
	time.Sleep(time.Second)
	h.queue.Saved(before)
	h.judge()
	h.checks["save in the background"]++
}

// raceQueue lets producers, consumers and syncs race, and runs beside meanwhile. It cancels some calls. It returns the errors
// that only a trouble can explain.
func (h *history) raceQueue(beside func()) (failures []error) {
	h.observe()
	h.disk.OnChange(func(waltest.Call) { runtime.Gosched() })
	all := starter{random: h.random}
	calls := h.drawRacers()
	errs := make([]error, len(calls))
	for i, call := range calls {
		ctx, cancel := context.WithTimeout(h.t.Context(), patience)
		defer cancel()
		all.soon(func() { errs[i] = call(ctx) })
		if h.oneIn(3) {
			all.soon(cancel)
		}
	}
	all.soon(beside)
	all.Wait()
	time.Sleep(patience) // cancelled puts go on
	h.disk.OnChange(nil)
	h.say("race: %v", errs)
	for _, err := range errs {
		cancelled := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
		h.countIf(cancelled && errors.Is(err, wal.ErrUnknownOutcome), "cancelled call")
		if err != nil && !cancelled && !errors.Is(err, queue.ErrFull) {
			failures = append(failures, err)
		}
	}
	h.observe()
	return failures
}

func (h *history) drawRacers() (calls []func(context.Context) error) {
	for range 2 + h.random.IntN(6) {
		batch := oracle.Draw(h.random, oracle.AppendBatch, emptyView).Data
		calls = append(calls, func(ctx context.Context) error { return h.put(ctx, batch) })
	}
	for range h.random.IntN(4) {
		calls = append(calls, func(context.Context) error { return h.saveBy(h.queued().queue.Sync) })
	}
	for _, name := range h.queue.Names() {
		for range h.random.IntN(8) {
			c, handsBack := h.consumer(name), h.oneIn(4)
			calls = append(calls, func(ctx context.Context) error {
				item, err := c.Next(ctx)
				if err != nil {
					return err
				}
				item.ID = h.queued().lsnOf(item.ID)
				h.queue.Lock()
				defer h.queue.Unlock()
				h.queue.Got(name, item.ID, string(item.Data))
				switch {
				case handsBack:
					return h.nack(c, item.ID, 0)
				case h.queue.MayDrop:
					return h.ack(c, oracle.MaybeDropped, item.ID)
				}
				return h.ack(c, oracle.Acked, item.ID)
			})
		}
	}
	return calls
}

func (h *history) raceQueueCalls() {
	for _, err := range h.raceQueue(func() {}) {
		h.require(h.isOfDisk(err), "a call: %v", err)
	}
	h.judge()
}

// raceQueueCopy makes a backup or an upload during a race. The copy must have all earlier items. An upload may lack the
// changes to the consumers since the last checkpoint.
func (h *history) raceQueueCopy() {
	what, disk, dir := pick(h, "backup in a race", "point in a race"), h.disk, scratchDir
	take := func() error { return h.program.Checkpoint(dir) }
	if what == "point in a race" {
		a := h.synced()
		take = func() error { return a.archiver.Sync(h.t.Context()) }
	}
	saved := h.queue.Now()
	h.workWell()
	last := h.logs[0].Now().Last()
	var err error
	h.must(errors.Join(h.raceQueue(func() { err = take() })...))
	h.must(err)
	if what == "point in a race" {
		dir = logDir
		disk, _, err = h.restore(archive.RestoreOptions{})
		h.must(err)
	}
	h.checkQueueCopy(what, disk, dir, last, saved)
	h.must(disk.RemoveAll(dir))
	h.judge()
}

func (h *history) checkQueueCopy(what string, disk *waltest.Disk, dir string, last wal.LSN, saved oracle.Moment) {
	s := h.readQueue(OneQueue, disk, dir)
	h.require(s.Last >= last, "%s ends at item %d, want %d", what, s.Last, last)
	h.queue.CheckCopy(s, saved)
	h.must(h.queue.Err)
	h.checks[what]++
}

// provoke gives a trouble of the disk its chance: in calls or a race, and then in the background or in Close.
func (h *history) provoke() (err error) {
	if h.oneIn(2) {
		err = h.work()
	} else {
		err = errors.Join(h.raceQueue(func() {})...)
	}
	time.Sleep(pick(h, 0, time.Second))
	h.observe()
	if h.oneIn(3) {
		err = errors.Join(err, h.saveBy(h.queued().queue.Close))
	}
	return err
}

func (h *history) crashQueue() {
	h.disk.KillAt(h.random.IntN(1 << h.random.IntN(7)))
	err := h.provoke()
	h.require(err == nil || h.disk.Killed(), "%v", err)
	h.countIf(err != nil, "crash in a call")
	h.killAndStart()
}

// failCalls lets one call of the file system fail, or all from there on.
func (h *history) failCalls() {
	f := waltest.Fault{At: h.random.IntN(40), Sticky: h.oneIn(3), After: h.oneIn(3), Err: syscall.EIO}
	h.say("%+v", f)
	h.disk.Fail(f)
	err := h.provoke()
	h.require(err == nil || h.disk.Failed() > 0, "%v", err)
	h.countIf(err != nil, "failed call")
	h.killAndStart()
}

// fillQueue is fillDisk for a queue. While that drains, another program may take the rest of the disk, and the process may end.
func (h *history) fillQueue() {
	h.must(h.tryKind(consume)) // so there is a consumer
	limit := h.disk.Used() + keepFree + pick[int64](h, 2, 8)*segmentSize
	h.disk.SetLimit(limit)
	h.isFull = true
	var err error
	for n := 0; n < 100 && err == nil; n++ { // the limits of the queue may keep it small
		err = h.put(h.t.Context(), oracle.Draw(h.random, oracle.AppendBatch, emptyView).Data)
	}
	h.require(err == nil || h.isOfDisk(err) || errors.Is(err, queue.ErrFull), "a full disk: %v", err)
	h.countIf(h.isOfDisk(err), "full disk")
	tight := pick(h, limit, h.disk.Used(), 1)
	h.say("filled: %v; the disk had %d bytes, and has %d", err, limit, tight)
	h.disk.SetLimit(tight)
	h.raceQueueCalls()
	for _, kind := range []oracle.Kind{consume, createConsumer, dropBefore, oracle.TruncateFront} {
		h.must(h.tryKind(kind))
	}
	if h.oneIn(2) {
		h.kill()
		h.disk.SetLimit(tight)
		h.start()
	}
	h.dropAll()

	h.disk.SetLimit(limit)
	if h.archive != nil {
		h.synced()
	}
	h.must(h.tryKind(oracle.AppendBatch))
	h.disk.SetLimit(0)
	h.isFull = false
}

// passDamage damages an item in any segment. The consumers must get all others, also after a restart.
func (h *history) passDamage() {
	h.abortArchiver() // an archive would end at the damage
	h.must(archive.End(h.program.Logs()[0]))
	h.archive = nil
	h.workWell()
	h.appendToAll()
	h.appendToAll()
	if h.shape == JournaledQueue {
		h.restart() // so that the segments have all items
	}
	records := h.recordsIn(logDir, h.program.Logs()[0].Segments())
	const largestBatch = 3 // damage to the last write looks like a crash
	if len(records) <= largestBatch {
		return
	}
	victim := pick(h, records[:len(records)-largestBatch]...)
	h.say("damage %+v", victim)
	h.invert(victim)
	h.queue.victim = victim.lsn
	for _, step := range []func(){h.workWell, h.restart, h.killAndStart} {
		if h.oneIn(2) {
			step()
		}
	}
	h.appendToAll()
	h.rotate()
	h.dropAll()
	time.Sleep(time.Minute + 5*time.Second) // a new archive must not get the segments that the queue has kept for the old one
	h.judge()
}
