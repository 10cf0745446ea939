package load

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Workload is work that every target does.
type Workload struct {
	Name    string
	Options Options

	// Targets replaces the targets of the plan, if it is not nil.
	Targets []Target

	// Rounds and For hold if the plan sets none. 0: 7 rounds, and 5 s.
	Rounds int
	For    time.Duration

	// StaysOpen is set if each target goes on with the same log in the next round.
	StaysOpen bool

	// Goroutines and Size are set if the work is only this: so many goroutines append records
	// of Size bytes, each durable before the next.
	Goroutines, Size int

	// Buffered is set if the workload measures appends that are not synced.
	Buffered bool

	// Lacks returns why l cannot do the work, or "". nil: every log can.
	Lacks func(l Log) string

	// Limit measures the disk, in records a second: one loop without a log does the same writes
	// and syncs. nil: there is no such loop.
	Limit func(dir string, d time.Duration) (float64, error)

	// Run does the work on an open log, for about r.For after a warm-up.
	Run func(r *Running) (Result, error)
}

// Running is a workload that runs on one target.
type Running struct {
	Target  Target
	Log     Log
	Dir     string
	Options Options
	For     time.Duration
	Seed    uint64

	least int64  // bytes. closedLoop goes on after For until it has appended as many
	warm  func() // called after the warm-up; nil: nothing

	// What a client of closedLoop does before each append. That time is not latency. nil: nothing.
	before func(client int, rng *rand.Rand)
}

// reopen closes the log and opens it again. It returns how long the opening took.
func (r *Running) reopen() (took time.Duration, err error) {
	if err := r.Log.Close(); err != nil {
		return 0, err
	}
	open := r.Target.Reopen
	if open == nil {
		open = r.Target.Open
	}
	start := time.Now()
	l, err := open(r.Dir, r.Options)
	if err == nil {
		r.Log = l
	}
	return time.Since(start), err
}

// payload provides random records, which cannot be compressed. All clients read the same
// memory, so that it is in the cache of the processor, as new data is in a real program.
type payload struct {
	rng  *rand.Rand
	pool []byte
}

func newPayload(seed uint64, client, largest int) *payload {
	return &payload{rng: rand.New(rand.NewPCG(seed, uint64(client)+1)), pool: poolOf(largest + 64<<10)}
}

// pool has random bytes.
var pool struct {
	sync.Mutex
	bytes []byte
}

// poolOf returns n bytes of pool, which grows if it has fewer.
func poolOf(n int) []byte {
	pool.Lock()
	defer pool.Unlock()
	if len(pool.bytes) < n {
		rng := rand.NewChaCha8([32]byte{1})
		pool.bytes = make([]byte, n)
		_, _ = rng.Read(pool.bytes) // it never fails
	}
	return pool.bytes[:n]
}

// next returns a record of size bytes. It is valid until the next call.
func (p *payload) next(size int) []byte { return p.pool[p.rng.IntN(len(p.pool)-size+1):][:size] }

// The warm-up takes 1/warmUp of the time that is measured.
const warmUp = 5

// measured calls run for the warm-up, and then again for the measurement.
func (r *Running) measured(run func(time.Duration) (records, bytes int64, all []*samples, err error)) (Result, error) {
	_, warm, _, err := run(r.For / warmUp)
	if err != nil {
		return Result{}, err
	}
	if r.warm != nil {
		r.warm()
	}
	res, err := measured(r.Dir, func() (int64, int64, []*samples, error) { return run(r.For) })
	res.Before = warm
	return res, err
}

// closedLoop has n clients. Each appends its next record as soon as the last one is
// acknowledged. size returns the size of a record.
func closedLoop(r *Running, n, largest int, size func(*rand.Rand) int) (Result, error) {
	pools := make([]*payload, n)
	for c := range pools {
		pools[c] = newPayload(r.Seed, c, largest)
	}
	run := func(d time.Duration) (records, bytes int64, all []*samples, err error) {
		var count, total atomic.Int64
		all, err = clients(n, func(c int, s *samples) error {
			p := pools[c]
			var mine, sum int64
			defer func() { count.Add(mine); total.Add(sum) }()
			start := time.Now()
			end, least := start.Add(d), float64(r.least)/float64(n)*d.Seconds()/r.For.Seconds()
			for at := start; at.Before(end) || float64(sum) < least; {
				if r.before != nil {
					r.before(c, p.rng)
					at = time.Now()
				}
				data := p.next(size(p.rng))
				if err := r.Log.Append(data); err != nil {
					return err
				}
				now := time.Now()
				s.add(now.Sub(at))
				at = now
				mine++
				sum += int64(len(data))
			}
			return nil
		})
		return count.Load(), total.Load(), all, err
	}
	return r.measured(run)
}

func fixed(size int) func(*rand.Rand) int { return func(*rand.Rand) int { return size } }

// In Durable, n goroutines append records of size bytes, each durable before the next.
func Durable(n, size int) Workload {
	return Workload{
		Name:       fmt.Sprintf("durable, %s, %s", goroutines(n), bytesOf(size)),
		Goroutines: n, Size: size,
		Limit: func(dir string, d time.Duration) (float64, error) { return RawSync(dir, n, size, d) },
		Run:   func(r *Running) (Result, error) { return closedLoop(r, n, size, fixed(size)) },
	}
}

// Zipf is Durable with many small records and few large ones, of 16 bytes to 64 KiB. A size s
// is as frequent as 1/s.
func Zipf(n int) Workload {
	const least, most = 16, 64 << 10
	draw := func(rng *rand.Rand) int { return int(least * math.Pow(most/least, rng.Float64())) }
	return Workload{Name: fmt.Sprintf("durable, %s, sizes by Zipf", goroutines(n)),
		Run: func(r *Running) (Result, error) { return closedLoop(r, n, most, draw) }}
}

// Bulk appends records of 1 MiB, each durable before the next.
func Bulk() Workload {
	w := Durable(1, 1<<20)
	w.Name = "bulk, records of 1 MiB"
	w.Limit = func(dir string, d time.Duration) (float64, error) { return RawDirect(dir, 1<<20, d) }
	return w
}

// Rotation is Durable with segments of the given size in bytes.
func Rotation(n, size int, segment int64) Workload {
	w := Durable(n, size)
	w.Name = fmt.Sprintf("%s, segments of %s", w.Name, bytesOf(int(segment)))
	w.Options.SegmentSize, w.Goroutines = segment, 0
	return w
}

// Neighbour is Durable while another goroutine writes and syncs a file on the same file system,
// 1 MiB at a time and without a pause.
func Neighbour(n, size int) Workload {
	w := Durable(n, size)
	w.Name += ", beside another writer"
	w.Limit, w.Goroutines = nil, 0 // the disk is shared
	w.Run = func(r *Running) (Result, error) {
		file, err := os.Create(r.Dir + ".neighbour")
		if err != nil {
			return Result{}, err
		}
		defer remove(file)
		stop, ended := make(chan struct{}), make(chan error, 1)
		go func() { ended <- writeAndSync(file, stop) }()
		res, err := closedLoop(r, n, size, fixed(size))
		close(stop)
		return res, errors.Join(err, <-ended)
	}
	return w
}

// Computing is Durable while other goroutines compute without a pause, like the compactions and
// queries of an engine.
func Computing(n, size, computing int) Workload {
	w := Durable(n, size)
	w.Name += fmt.Sprintf(", beside %d that compute", computing)
	w.Limit, w.Goroutines = nil, 0 // the processors are shared
	w.Run = func(r *Running) (Result, error) {
		var stop atomic.Bool
		var wg sync.WaitGroup
		for range computing {
			wg.Go(func() {
				for n := uint64(1); !stop.Load(); {
					for range 1000 {
						n = n*6364136223846793005 + 1
					}
				}
			})
		}
		res, err := closedLoop(r, n, size, fixed(size))
		stop.Store(true)
		wg.Wait()
		return res, err
	}
	return w
}

func writeAndSync(file *os.File, stop <-chan struct{}) error {
	b := poolOf(1 << 20)[:1<<20]
	for off := int64(0); ; off = (off + int64(len(b))) % rawSize {
		select {
		case <-stop:
			return nil
		default:
		}
		_, err := file.WriteAt(b, off)
		if err == nil {
			err = file.Sync()
		}
		if err != nil {
			return err
		}
	}
}

// In Relaxed, one goroutine appends records that need not be durable.
func Relaxed(size int) Workload {
	return Workload{Name: fmt.Sprintf("buffered, 1 goroutine, %s", bytesOf(size)), Options: Options{Relaxed: true}, Buffered: true,
		Run: func(r *Running) (Result, error) { return closedLoop(r, 1, size, fixed(size)) }}
}

// In Batches, n goroutines append batches of records, each batch durable before the next.
func Batches(n, records, size int) Workload {
	return Workload{
		Name:  fmt.Sprintf("batches of %d, %s, %s", records, goroutines(n), bytesOf(size)),
		Lacks: func(l Log) string { return lacks[Batcher](l, "has no batches") },
		Limit: func(dir string, d time.Duration) (float64, error) { return RawSync(dir, n*records, size, d) },
		Run: func(r *Running) (Result, error) {
			log := r.Log.(Batcher)
			pools := make([]*payload, n)
			for c := range pools {
				pools[c] = newPayload(r.Seed, c, size)
			}
			run := func(d time.Duration) (int64, int64, []*samples, error) {
				var count atomic.Int64
				all, err := clients(n, func(c int, s *samples) error {
					batch := make([][]byte, records)
					start := time.Now()
					end := start.Add(d)
					for at := start; at.Before(end); {
						for i := range batch {
							batch[i] = pools[c].next(size)
						}
						if err := log.AppendBatch(batch); err != nil {
							return err
						}
						now := time.Now()
						s.add(now.Sub(at))
						at = now
						count.Add(int64(records))
					}
					return nil
				})
				return count.Load(), count.Load() * int64(size), all, err
			}
			return r.measured(run)
		},
	}
}

// In Window, one goroutine appends without waiting, while at most window records are not known
// to be durable. The latency is that of the call that starts an append.
func Window(window, size int) Workload {
	return Workload{
		Name:  fmt.Sprintf("async, window of %d, %s", window, bytesOf(size)),
		Lacks: func(l Log) string { return lacks[Async](l, "waits for each append") },
		Run: func(r *Running) (Result, error) {
			log := r.Log.(Async)
			p := newPayload(r.Seed, 0, size)
			log.Slots(window)
			run := func(d time.Duration) (int64, int64, []*samples, error) {
				var n int64
				s := newSamples(1 << 20)
				start := time.Now()
				end := start.Add(d)
				for at := start; at.Before(end); n++ {
					slot := int(n % int64(window))
					if n >= int64(window) {
						if err := log.Wait(slot); err != nil {
							return n, 0, nil, err
						}
					}
					data := p.next(size)
					at = time.Now()
					if err := log.AppendAsync(slot, data); err != nil {
						return n, 0, nil, err
					}
					s.add(time.Since(at))
				}
				for slot := range min(n, int64(window)) {
					if err := log.Wait(int(slot)); err != nil {
						return n, 0, nil, err
					}
				}
				return n, n * int64(size), []*samples{s}, nil
			}
			return r.measured(run)
		},
	}
}

// In FireAndForget, one goroutine appends records that nobody waits for and that need not be
// durable. That is the cost of an append without the disk.
func FireAndForget(size int) Workload {
	return Workload{
		Name:     fmt.Sprintf("async, never waited for, %s", bytesOf(size)),
		Options:  Options{Relaxed: true},
		Buffered: true,
		Lacks:    func(l Log) string { return lacks[Forgetter](l, "waits for each append") },
		Run: func(r *Running) (Result, error) {
			log := r.Log.(Forgetter)
			p := newPayload(r.Seed, 0, size)
			run := func(d time.Duration) (int64, int64, []*samples, error) {
				var n int64
				end := time.Now().Add(d)
				for n == 0 || n%64 != 0 || time.Now().Before(end) {
					if err := log.AppendAndForget(p.next(size)); err != nil {
						return n, 0, nil, err
					}
					n++
				}
				return n, n * int64(size), nil, nil
			}
			return r.measured(run)
		},
	}
}

// In OpenLoop, rate records arrive each second at random moments, even if the log is still
// busy. Each is appended by a goroutine of a large pool. The latency counts from the moment at
// which the record arrived, so a log that stalls pays for all records that wait.
func OpenLoop(rate, size int) Workload {
	return Workload{
		Name: fmt.Sprintf("open loop, %d a second, %s", rate, bytesOf(size)),
		Run: func(r *Running) (Result, error) {
			return measured(r.Dir, func() (int64, int64, []*samples, error) { return openLoop(r, rate, size) })
		},
	}
}

// openLoopClients is the size of that pool.
const openLoopClients = 512

func openLoop(r *Running, rate, size int) (int64, int64, []*samples, error) {
	// The goroutine that makes the arrivals sleeps in the kernel, and can keep its processor for
	// up to 10 ms. So it gets one more processor, which the log would not have.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1))
	rng := rand.New(rand.NewPCG(r.Seed, 7))
	arrivals := make(chan time.Time, rate) // a second of arrivals, so it is never full
	arrive := func() {
		defer close(arrivals)
		start := time.Now()
		at := time.Duration(0)
		for {
			at += time.Duration(rng.ExpFloat64() / float64(rate) * float64(time.Second))
			if at >= r.For {
				return
			}
			if ahead := at - time.Since(start); ahead > 100*time.Microsecond {
				sleep(ahead)
			}
			arrivals <- start.Add(at)
		}
	}
	var ready, count atomic.Int64
	all, err := clients(openLoopClients, func(c int, s *samples) error {
		p := newPayload(r.Seed, c, size)
		if ready.Add(1) == openLoopClients { // all goroutines run and have their memory
			go arrive()
		}
		for due := range arrivals {
			if err := r.Log.Append(p.next(size)); err != nil {
				return err
			}
			s.add(max(0, time.Since(due)))
			count.Add(1)
		}
		return nil
	})
	return count.Load(), count.Load() * int64(size), all, err
}

// lacks returns why unless l has the methods of T.
func lacks[T any](l Log, why string) string {
	if _, ok := l.(T); ok {
		return ""
	}
	return why
}

func goroutines(n int) string {
	if n == 1 {
		return "1 goroutine"
	}
	return fmt.Sprintf("%d goroutines", n)
}

// bytesOf returns a size with its unit.
func bytesOf(size int) string {
	switch {
	case size >= 1<<20 && size%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", size>>20)
	case size >= 1<<10 && size%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", size>>10)
	}
	return fmt.Sprintf("%d B", size)
}
