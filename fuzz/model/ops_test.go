package model

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
)

// step runs one operation of the script.
func (r *run) step(o op) error {
	r.floor = r.history.NewestHanded()
	r.lostAsync = false
	switch o.kind {
	case opAppend:
		kinds := []oracle.Kind{oracle.Append, oracle.Append, oracle.Append, oracle.AppendAndWaitWritten, oracle.AppendAndWait, oracle.AppendAndSync}
		return r.append(kinds[int(o.a/6)%len(kinds)], 1+o.a%6, o.b)
	case opAsync:
		return r.append(oracle.AppendAsync, 1+o.a%12, o.b)
	case opBatch:
		return r.batch(r.drawBatch(oracle.AppendBatch, o))
	case opBatchAsync:
		return r.batch(r.drawBatch(oracle.AppendBatchAsync, o))
	case opWait:
		return r.wait(int(o.a % 4 * 2))
	case opSync:
		return r.do(oracle.Op{Kind: oracle.Sync})
	case opRotate:
		return r.doAlone(func(View) oracle.Op { return oracle.Op{Kind: oracle.Rotate} })
	case opFront:
		kind := []oracle.Kind{oracle.TruncateFront, oracle.TruncateSaved}[o.b%2]
		return r.doAlone(func(v View) oracle.Op { return kind.To(near(v, o.a)) })
	case opBack:
		return r.doAlone(func(v View) oracle.Op { return oracle.TruncateBack.To(backTo(v, o.a)) })
	case opReset:
		return r.doAlone(func(v View) oracle.Op { return oracle.Reset.To(resetTo(v, o.a)) })
	case opAny:
		all := oracle.Kinds()
		random := rand.New(rand.NewPCG(uint64(o.b), uint64(r.count)))
		r.count++
		return r.doAlone(func(v View) oracle.Op { return oracle.Draw(random, all[int(o.a)%len(all)], v) })
	case opHold, opMove, opRelease:
		return r.hold(o)
	case opRead:
		return r.read(o)
	case opReader:
		return r.reader(o)
	case opFollow:
		return r.startFollowing(o)
	case opLook:
		return r.look()
	case opViewer:
		return r.view()
	case opPass:
		return r.pass([]time.Duration{late + time.Millisecond, late + 10*time.Millisecond, late + syncEvery, time.Second}[o.a%4])
	case opFull:
		r.limited = true
		if o.a%8 > 4 {
			r.process.take(100 + int(o.b))
		}
		r.disk.SetLimit(max(1, r.disk.Used()+[]int64{0, 0, 500, 3000, 9000, 20_000}[o.a%6]))
		return nil
	case opSpace:
		return r.space()
	case opMistake:
		return r.mistake(o)
	case opReopen:
		return r.reopen()
	case opKill:
		return r.kill(o)
	case opPower:
		return r.power(o)
	case opFault:
		r.process.light(1+int(o.a%32), int(o.b))
		return nil
	case opAppendAt:
		return r.appendAt(o)
	case opDurable:
		return r.waitDurable(o)
	}
	panic("no such operation")
}

// near, backTo and resetTo return an LSN of v, or one a little beside it.
func near(v View, a uint16) wal.LSN    { return between(max(v.First, 2)-1, v.Last()+2, a) }
func backTo(v View, a uint16) wal.LSN  { return between(max(v.First, 2)-2, v.Last()+2, a) }
func resetTo(v View, a uint16) wal.LSN { return between(max(v.First, 4)-3, v.Last()+20, a) }

// append appends so many records, and stops at the first that fails.
func (r *run) append(k oracle.Kind, records, size uint16) error {
	for range records {
		result, err := r.try(k.Of(r.record(size)))
		if err != nil || result.Err != nil {
			return err
		}
	}
	return nil
}

// appendAt appends as an engine does that knows the LSN of its next change. If the log would give
// it another one, the engine builds its state anew, and goes on there.
func (r *run) appendAt(o op) error {
	for range 1 + o.a%12 {
		result, err := r.try(oracle.AppendAt.Of(r.record(o.b)).At(r.engine))
		if err != nil || result.Err != nil {
			return err
		}
		if result.Refused {
			r.hits["engines behind or ahead"]++
		}
		r.engine = r.history.Now().Last() + 1
	}
	return nil
}

func (r *run) waitDurable(o op) error {
	now := r.history.Now()
	lsn := near(now, o.a)
	answer := r.log.WaitDurable(ctx, lsn)
	if lsn < now.First && answer == nil { // it was dropped
		return nil
	}
	if answer == nil && (r.process.broken() || r.limited) || errors.Is(answer, wal.ErrNotFound) && lsn <= now.Last() {
		if err := r.driver.WaitAll(); err != nil { // if some were lost, another record has the LSN, or none
			return err
		}
	}
	result, err := r.driver.JudgeWaitDurable(lsn, answer)
	if err == nil && result.IsLost() {
		return r.driver.WaitAll()
	}
	return err
}

// drawBatch returns a batch. The bits of o.a choose its parts.
func (r *run) drawBatch(k oracle.Kind, o op) oracle.Op {
	now := r.history.Now()
	records := o.a >> 2 % 8
	b := oracle.Op{Kind: k, InPlace: records > 2}
	if o.a&1 != 0 {
		b = b.WithTruncateBack(backTo(now, o.b))
	}
	if o.a>>7 == 5 {
		b.ResetTo = resetTo(now, o.b)
	}
	if o.a&2 != 0 {
		b = b.WithMeta(fmt.Sprint("meta ", o.a, strings.Repeat("m", int(o.b%50))))
		if o.b%13 == 0 {
			b.Meta = ""
		}
	}
	for i := range records {
		b.Data = append(b.Data, r.record(o.b+i))
	}
	switch condition := o.a >> 5 % 4; {
	case records > 0 && condition == 1:
		b.First = b.FirstIn(now)
	case records > 0 && condition == 2:
		b.First = b.FirstIn(now) + 1 + wal.LSN(o.b%3)
	}
	return b
}

func (r *run) batch(b oracle.Op) error {
	result, err := r.try(b)
	switch {
	case err != nil || result.Err != nil:
		return err
	case result.Refused:
		r.hits["batches refused"]++
	case b.Kind == oracle.AppendBatch && r.driver.IsRewinding():
		return r.driver.WaitAll() // until then, the followers cannot be judged
	}
	return nil
}

func (r *run) hold(o op) error {
	now := r.history.Now()
	holds := r.driver.Holds()
	switch {
	case o.kind == opHold:
		return r.driver.Hold(near(now, o.a))
	case holds == 0:
		return nil
	case o.kind == opMove:
		return r.driver.MoveHold(int(o.a)%holds, between(now.First, now.Last()+2, o.b))
	}
	return r.driver.ReleaseHold(int(o.a) % holds)
}

// pass lets time pass, after which what was ordered is handed over and synced.
func (r *run) pass(d time.Duration) error {
	time.Sleep(d) // the bubble's clock
	if r.limited || r.process.broken() {
		return nil
	}
	if r.policy != wal.SyncAlways { // else what is handed over is not seen yet
		r.history.Handed(r.history.BegunBy(time.Now().Add(-late - time.Millisecond)))
	}
	if r.policy != wal.SyncNone {
		r.history.Durable(r.history.BegunBy(time.Now().Add(-late - syncEvery)))
	}
	return nil
}

func (r *run) space() error {
	if err := r.driver.WaitAll(); err != nil {
		return err
	}
	r.disk.SetLimit(0)
	r.process.take(0)
	r.limited = false
	return nil
}

// mistake calls what must fail, and change nothing.
func (r *run) mistake(o op) error {
	large := strings.Repeat("x", maxRecord+1)
	switch o.a % 8 {
	case 0:
		return r.do(oracle.Append.Of(large))
	case 1:
		return r.do(oracle.AppendAsync.Of(large))
	case 2:
		return r.do(oracle.AppendBatch.Of(large))
	case 3:
		records := slices.Repeat([]string{large[:maxRecord]}, int(r.segment/maxRecord)+1)
		return r.do(oracle.AppendBatchAsync.Of(records...))
	case 4:
		return r.do(oracle.SetMeta.Of().WithMeta(strings.Repeat("x", wal.MaxMetaSize+1)))
	case 5:
		return errors.Join(r.do(oracle.Reset.To(0)), r.do(oracle.Reset.To(wal.MaxFirstLSN+1)))
	case 6:
		if _, err := wal.Open(dir, &wal.Options{FS: r.disk, SegmentSize: r.segment}); !errors.Is(err, wal.ErrLocked) {
			return fmt.Errorf("a second writer: %v, want %w", err, wal.ErrLocked)
		}
	case 7:
		ended, cancel := context.WithCancel(ctx)
		cancel()
		for _, p := range r.driver.Pending() {
			if err := p.Wait(ended); !errors.Is(err, context.Canceled) {
				return fmt.Errorf("wait with an ended context: %w", err)
			}
		}
		if err := (wal.Pending{}).Wait(ctx); !errors.Is(err, wal.ErrNotFound) {
			return fmt.Errorf("wait for nothing: %v, want %w", err, wal.ErrNotFound)
		}
	}
	return nil
}
