//go:build linux

package oldage

import (
	"bytes"
	"math/rand/v2"
	"time"
)

// This file plans the runs of a program.

const (
	window    = 20      // live records, at most
	smallSize = 100     // bytes of a record
	burstSize = 3 << 20 // bytes of the record before the program drops all
)

// An ending says how a run ends.
type ending uint8

const (
	closed       ending = iota
	killed              // after its work
	killedInOpen        // at a time that may fall into Open; it has no work
)

// A span has the records from first to before next.
type span struct{ first, next uint64 }

// A run opens the log, adds records, drops records, and ends.
type run struct {
	before, after span // the live records
	size          int  // of each new record, in bytes
	ending        ending
	killAfter     time.Duration // with killedInOpen

	// Before the run.
	liveBytes int64
	liveRuns  int // that have written a live record
}

func (r run) record() []byte { return bytes.Repeat([]byte{'r'}, r.size) }

// A life is a list of runs.
type life struct {
	runs   []run
	live   span
	sizes  []int // of all records so far
	writer []int // the run of each record
}

// plan returns n runs: a busy time, an idle one, a crash loop, and a busy time again. At the end the program writes much, and
// drops all in the next run.
func plan(seed uint64, n int) []run {
	random := rand.New(rand.NewPCG(seed, 0))
	l := life{live: span{1, 1}}
	l.add(run{size: smallSize}, 1, window)
	for i := 1; i < n-4; i++ {
		r, records := run{size: smallSize}, 0
		switch percent, draw := 100*i/n, random.IntN(40); {
		case percent >= 65 && percent < 80: // idle
		case percent >= 80 && percent < 85, draw < 2:
			r.ending = killed
			if random.IntN(3) == 0 {
				r.ending = killedInOpen
				r.killAfter = time.Duration(random.IntN(2000)) * time.Microsecond
			}
		case draw < 3:
			r.ending = killed
			records = 1
		case draw < 32:
			records = 1 + random.IntN(3)
		}
		l.add(r, records, window)
	}
	l.add(run{size: burstSize}, 1, window)
	l.add(run{}, 0, 0)
	l.add(run{}, 0, 0)
	l.add(run{}, 0, 0)
	return l.runs
}

// add adds a run that writes so many records, and then keeps at most keep.
func (l *life) add(r run, records int, keep uint64) {
	r.before = l.live
	for n := l.live.first; n < l.live.next; n++ {
		r.liveBytes += int64(l.sizes[n-1])
		if n == l.live.first || l.writer[n-1] != l.writer[n-2] {
			r.liveRuns++
		}
	}
	for range records {
		l.sizes = append(l.sizes, r.size)
		l.writer = append(l.writer, len(l.runs))
		l.live.next++
	}
	l.live.first = l.live.next - min(keep, l.live.next-l.live.first)
	r.after = l.live
	l.runs = append(l.runs, r)
}
