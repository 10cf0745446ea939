package fuzz

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
)

// Draw is the letter for an operation of the next kind in Script.Drawn. The oracle draws its arguments.
const Draw = '?'

// Operations lists the other letters of a [Script]. Each stands for operations of the oracle with chosen
// arguments, or for trouble. The stored inputs of FuzzCrashScript depend on their order and number.
const Operations = "" +
	"a" + // append a small record
	"A" + // append a record of several sectors
	"e" + // append an empty record
	"w" + // append three records asynchronously, and do not wait
	"y" + // append three records asynchronously, then Sync
	"p" + // append three records asynchronously, then wait for the second
	"v" + // append four records of several sizes asynchronously, then Sync
	"m" + // a batch of two records and a meta
	"x" + // a batch with only a meta
	"t" + // a batch that truncates back, with records and a meta
	"T" + // a batch that only truncates back
	"r" + // Rotate
	"f" + // TruncateFront to the middle
	"F" + // TruncateFront of everything
	"h" + // TruncateFront of everything, while a Hold keeps some records
	"B" + // TruncateBack
	"U" + // Reset to a higher LSN
	"D" + // Reset to LSN 1
	"n" + // append when the disk has no room for a segment
	"N" + // append when the disk has room for a segment, but not for the record
	"z" + // append three records asynchronously when the disk has room for one or two, then Sync
	"q" + // append three records asynchronously, the disk is full during the third, then Sync
	"c" + // Close and Open
	"k" + // end the process and Open
	"i" + // wait until the log has written a watermark for its last sync
	"L" + // append a record that is larger than a segment
	"s" + // a batch with a meta that drops all records, and goes on at a higher LSN
	"S" + // a batch with records and a meta that drops all others and begins at LSN 1; do not wait
	"g" + // AppendAt with a wrong LSN, which changes nothing, and then with the right one; do not wait
	"d" + // WaitDurable for the record before the last one
	"o" + // end the process, and Open with a CoveredLSN above the last record
	"O" // Close, and Open with a CoveredLSN above the last record

func (r *Run) runLetter(letter byte) error {
	v := r.History.Now()
	segmentSize := r.Script.Options.SegmentSize
	switch letter {
	case Draw:
		kind := r.Script.Drawn[r.drawn]
		r.drawn++
		return r.do(oracle.Draw(r.payload, kind, v))
	case 'a':
		return r.append(40)
	case 'A':
		return r.append(1500)
	case 'L':
		return r.append(int(segmentSize) + 5000)
	case 'e':
		return r.append(0)
	case 'w':
		return r.do(r.asyncs(90, 90, 90)...)
	case 'y':
		return r.appendAndSync(90, 90, 90)
	case 'p':
		return r.waitForSecond()
	case 'v':
		return r.appendAndSync(20, 700, 0, 300)
	case 'm':
		return r.do(r.batch(600, 30))
	case 'x':
		return r.do(r.batch())
	case 't':
		return r.do(r.batch(600, 30).WithTruncateBack(lastWithout(v, 1)))
	case 'T':
		return r.do(oracle.AppendBatch.Of().WithTruncateBack(lastWithout(v, 1)))
	case 's':
		o := r.batch()
		o.ResetTo = v.Last() + 100
		return r.do(o)
	case 'S':
		o := r.batch(600, 30)
		o.Kind = oracle.AppendBatchAsync
		o.ResetTo = 1
		return r.do(o)
	case 'g':
		return r.appendAt(v.Last() + 1)
	case 'd':
		lsn := max(v.First, v.Last()-1)
		err := r.Log.WaitDurable(context.Background(), lsn)
		return r.settleLoss(r.driver.JudgeWaitDurable(lsn, err))
	case 'r':
		return r.do(oracle.Op{Kind: oracle.Rotate})
	case 'f':
		return r.do(oracle.TruncateFront.To(v.First + wal.LSN(len(v.Records)+1)/2))
	case 'F':
		return r.do(oracle.TruncateFront.To(v.Last() + 1))
	case 'h':
		return r.truncateHeld(v)
	case 'B':
		return r.do(oracle.TruncateBack.To(lastWithout(v, 2)))
	case 'U':
		return r.do(oracle.Reset.To(v.Last() + 100))
	case 'D':
		return r.do(oracle.Reset.To(1))
	case 'n':
		return r.full(100, func() error { return r.append(5000) })
	case 'N':
		return r.full(segmentSize+700, func() error { return r.append(int(segmentSize)) })
	case 'z':
		return r.full(300, func() error { return r.appendAndSync(2000, 2000, 2000) })
	case 'q':
		r.limit(64 + 2*(16+304) + 10)
		defer r.limit(0)
		return r.appendAndSync(300, 300, 300)
	case 'c':
		return r.closeAnd(r.Open)
	case 'O':
		return r.closeAnd(r.openCovered)
	case 'k':
		r.Kill()
		return r.Open()
	case 'o':
		r.Kill()
		return r.openCovered()
	case 'i':
		pass(300 * time.Millisecond)
		return nil
	}
	panic(fmt.Sprintf("fuzz: no operation %c", letter))
}

// lastWithout returns the last LSN of v without its newest n records.
func lastWithout(v oracle.View, n int) wal.LSN { return v.Last() - wal.LSN(min(n, len(v.Records))) }

func (r *Run) do(ops ...oracle.Op) error {
	for _, o := range ops {
		if err := r.settleLoss(r.driver.Do(o)); err != nil {
			return err
		}
	}
	return nil
}

// settleLoss takes the results of a call of the driver. After a loss it waits for all pending appends,
// to learn which of them are lost too.
func (r *Run) settleLoss(result oracle.Result, err error) error {
	if err == nil && result.IsLost() {
		return r.driver.WaitAll()
	}
	return err
}

func (r *Run) append(size int) error { return r.do(oracle.Append.Of(r.record(size))) }

// asyncs returns an asynchronous append for each size.
func (r *Run) asyncs(sizes ...int) (ops []oracle.Op) {
	for _, size := range sizes {
		ops = append(ops, oracle.AppendAsync.Of(r.record(size)))
	}
	return ops
}

// batch returns a batch with a meta, and a record for each size.
func (r *Run) batch(sizes ...int) oracle.Op {
	o := oracle.AppendBatch.Of().WithMeta(r.record(20))
	for _, size := range sizes {
		o.Data = append(o.Data, r.record(size))
	}
	return o
}

func (r *Run) appendAndSync(sizes ...int) error {
	return r.do(append(r.asyncs(sizes...), oracle.Op{Kind: oracle.Sync})...)
}

func (r *Run) waitForSecond() error {
	if err := r.do(r.asyncs(90, 90, 90)...); err != nil {
		return err
	}
	pending := len(r.driver.Pending())
	if pending < 3 { // the disk was full
		return r.do(oracle.Op{Kind: oracle.Sync})
	}
	return r.settleLoss(r.driver.Wait(pending - 2))
}

// appendAt tries a wrong LSN, and then next. Not even a full disk excuses another answer than a conflict.
func (r *Run) appendAt(next wal.LSN) error {
	result, err := r.driver.Do(oracle.AppendAt.Of("wrong").At(next + 1))
	if !result.Refused {
		return cmp.Or(err, result.Err)
	}
	return r.do(oracle.AppendAt.Of(r.record(90)).At(next))
}

// truncateHeld truncates everything while a Hold keeps all records after the first.
func (r *Run) truncateHeld(v oracle.View) error {
	held := min(v.First+1, v.Last()+1)
	if held < r.Log.FirstLSN() { // a pending batch goes back to a lower LSN
		if err := r.do(oracle.Op{Kind: oracle.Sync}); err != nil {
			return err
		}
	}
	if err := r.driver.Hold(held); err != nil {
		return err
	}
	if r.driver.Holds() == 0 {
		return fmt.Errorf("the log refuses a hold on LSN %d of %v", held, v)
	}
	if err := r.do(oracle.TruncateFront.To(v.Last() + 1)); err != nil {
		return err
	}
	return r.driver.ReleaseHold(0)
}

func (r *Run) closeAnd(open func() error) error {
	if _, err := r.driver.Close(); err != nil {
		return err
	}
	return open()
}

// openCovered opens the log with a CoveredLSN above all records. The log must go on after it, without
// records and with the meta that it has.
func (r *Run) openCovered() error {
	views := r.History.Bounds().AfterPowerLoss()
	var next wal.LSN
	for _, v := range views {
		next = max(next, v.Last()+100)
	}
	for _, v := range views {
		r.History.BeginView(v.Reset(next))
	}
	r.Script.Options.CoveredLSN = next - 1
	err := r.Open()
	r.Script.Options.CoveredLSN = 0
	if v := r.History.Now(); err == nil && (v.First != next || len(v.Records) > 0) {
		return fmt.Errorf("the log is %v, and LSN %d is covered", v, next-1)
	}
	return err
}

// limit makes the next large write to a segment fail with ENOSPC after so many bytes. 0 removes the
// limit.
func (r *Run) limit(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.takes = bytes
}

// full runs op while the disk has only room free bytes.
func (r *Run) full(room int64, op func() error) error {
	r.Disk.SetLimit(r.Disk.Used() + room)
	defer r.Disk.SetLimit(0)
	return op()
}

// record returns a new record of size bytes. Large ones have a long run of zeros.
func (r *Run) record(size int) string {
	r.count++
	end := size * 3 / 4 // of the zeros
	if Codec != nil && size >= 600 {
		size += size / 16 // so it fills its segment as without a codec, compressed or not
		end = size * 5 / 16
	}
	b := make([]byte, size)
	copy(b, fmt.Sprintf("r%d.", r.count))
	for i := 6; i < size; i++ {
		if size < 600 || i < size/4 || i > end {
			b[i] = byte(r.payload.IntN(256))
		}
	}
	return string(b)
}
