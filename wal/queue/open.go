package queue

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/reserve"
)

// Open opens the queue in dir, or creates it. It reads only the end of the log, however large the backlog is. An existing
// queue opens on a full disk too, and with damaged items.
//
// The errors are those of [wal.Open]. If dir has a log that is no queue, the error is [wal.ErrOwned], and nothing has changed.
func Open(dir string, opts *Options) (*Queue, error) {
	q, err := open(dir, *cmp.Or(opts, &Options{}))
	if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w. Run walctl verify, which names the repair, or restore a copy", err)
	}
	if err != nil {
		return nil, fmt.Errorf("queue: open %s: %w", dir, err)
	}
	return q, nil
}

func open(dir string, o Options) (*Queue, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	if err := vfs.CheckKeepFree(o.Log.FS, dir, o.Log.KeepFree); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	log, err := wal.Open(dir, &o.Log)
	if err != nil {
		return nil, err
	}
	q := &Queue{items: itemsOf(log), opts: o, stop: make(chan struct{}), wake: make(chan struct{}, 1), limiting: chansync.NewMutex()}
	q.logger = warnings.OrDefault(o.Log.Logger).With("queue", cmp.Or(o.Log.Name, dir))
	q.close = sync.OnceValue(q.shutDown)
	q.saving.Mutex = chansync.NewMutex()
	q.saving.reserve = reserve.New(q.inner)
	if err := q.load(); err != nil {
		_ = log.Close() // err is the one to report
		return nil, err
	}
	q.reportLostSaves()
	q.fillReserve()
	q.wakeBackground() // a crash may have come between a save and its truncation
	warnings := &warner{logger: q.logger, dropped: q.mu.dropped}
	q.background.Go(func() { q.saveInBackground(warnings) })
	if q.expires() {
		q.background.Go(q.expireInBackground)
	}
	return q, nil
}

func (q *Queue) load() error {
	q.mu.consumers = map[string]*Consumer{}
	q.usage.stored = min(q.opts.MaxBytes, math.MaxInt64/2) // so the first Put measures
	s := &q.saving
	s.file = ledgerFile{log: q.inner, inForce: queuefmt.NoSlot}
	if len(q.log.Meta()) == 0 { // wal.Open has refused such a log unless it is empty
		empty := queuefmt.Ledger{Time: time.Now(), Front: q.log.FirstLSN()}
		if err := q.appendLedger(empty.Encode(), onlyInLog); err != nil {
			return err
		}
	}
	f, err := q.findLedger(&s.file)
	hasLostEnd := f.proved > f.last || q.log.Recovery().EndUnknown
	if err == nil && hasLostEnd {
		f, err = q.passLostEnd(f)
	}
	if err != nil {
		return err
	}
	q.mu.ledger = f.ledger
	for _, c := range f.cursors {
		q.mu.consumers[c.name] = newConsumer(q, c)
	}
	s.front = f.front
	s.serial = f.serial
	if len(s.file.holes) > 0 { // a hidden slot may come back, and must not beat a later save
		s.serial += 1 << 32
	}
	s.logged = f.slot == queuefmt.NoSlot
	s.file.inForce = f.slot
	if !s.logged { // a restart gives no new budget
		q.usage.owed = q.opts.Log.SegmentSize
	}
	err = s.file.prepare()
	if err != nil && !isFull(err) { // a cleared slot could come back
		return err
	}
	if err != nil && !s.logged { // the slot may not be durable, so Sync must not rely on it
		q.mu.changes++
	}
	if hasLostEnd || q.log.Recovery().Copy {
		return q.skipAhead()
	}
	return nil
}

// reportLostSaves logs the trouble that no consumer will come to.
func (q *Queue) reportLostSaves() {
	if file := &q.saving.file; len(file.holes) > 0 {
		q.logger.Error("queue: a bad sector may hide the last save, so items may come again. Close the queue, and remove the file",
			"path", file.path(), "offset", file.holes[0].Off, "err", file.holes[0].Err)
	}
	if r := q.log.Recovery(); r.MetaUnknown {
		q.logger.Warn("queue: damage may have cost the last save: items may come again, and a new consumer may be missing",
			"damage", r.Passed)
	}
}
