package load

import (
	"slices"
	"sync"
	"time"
)

// Result is what one target did with one workload in one round.
type Result struct {
	Records int64 // appended or read
	Bytes   int64 // of data in these records
	Before  int64 // bytes of data appended before, in the warm-up
	Took    time.Duration

	Latency Latency // of one operation, such as an append, a batch or a read; zero if not measured

	CPU      time.Duration // user and system time of the process
	Switches uint64        // context switches of the process
	Allocs   uint64        // allocations of the process
	Resident int64         // memory of the process at the end, in bytes
	Disk     Disk          // what the device did meanwhile, for all programs
	OnDisk   int64         // size of the log after Close, in bytes; 0: not measured

	Set     SetResult     `json:",omitzero"`
	Archive ArchiveResult `json:",omitzero"`
}

// Rate returns the number of records a second.
func (r Result) Rate() float64 { return float64(r.Records) / r.Took.Seconds() }

// PerSync returns the number of records for each flush of the device, or 0 if the device does
// not count flushes.
func (r Result) PerSync() float64 {
	if r.Disk.Flushes == 0 {
		return 0
	}
	return float64(r.Records) / float64(r.Disk.Flushes)
}

// onDisk returns the size of the closed log for each byte of data, or 0 if it was not measured.
func (r Result) onDisk() float64 { return quotient(r.OnDisk, r.Before+r.Bytes) }

// toDevice returns how many bytes were written to the device for each byte of data.
func (r Result) toDevice() float64 { return quotient(int64(r.Disk.Sectors)*512, r.Bytes) }

func quotient(n, of int64) float64 {
	if of == 0 {
		return 0
	}
	return float64(n) / float64(of)
}

type Latency struct {
	Mean, P50, P90, P99, P999, Max time.Duration
}

// samples has the latency of every operation of one goroutine. So percentiles are exact.
type samples struct {
	took []uint32 // in units of sampleUnit, up to 68 s
}

const sampleUnit = 16 * time.Nanosecond

func newSamples(n int) *samples { return &samples{took: make([]uint32, 0, n)} }

func (s *samples) add(d time.Duration) {
	s.took = append(s.took, uint32(min(d/sampleUnit, 1<<32-1)))
}

func latencyOf(all []*samples) (l Latency) {
	var merged []uint32
	for _, s := range all {
		merged = append(merged, s.took...)
	}
	if len(merged) == 0 {
		return l
	}
	slices.Sort(merged)
	at := func(q float64) time.Duration {
		return time.Duration(merged[min(len(merged)-1, int(q*float64(len(merged))))]) * sampleUnit
	}
	var sum float64
	for _, t := range merged {
		sum += float64(t)
	}
	return Latency{Mean: time.Duration(sum/float64(len(merged))) * sampleUnit,
		P50: at(0.5), P90: at(0.9), P99: at(0.99), P999: at(0.999), Max: at(1)}
}

// measured runs do, and measures what it uses of the machine.
func measured(dir string, do func() (records, bytes int64, all []*samples, err error)) (r Result, err error) {
	before := usageOf(dir)
	start := time.Now()
	var all []*samples
	r.Records, r.Bytes, all, err = do()
	r.Took = sinceAtLeastAStep(start)
	after := usageOf(dir)
	r.CPU, r.Switches, r.Allocs = after.cpu-before.cpu, after.switches-before.switches, after.allocs-before.allocs
	r.Disk = after.disk.less(before.disk)
	r.Resident = resident()
	r.Latency = latencyOf(all)
	return r, err
}

// sinceAtLeastAStep is time.Since, but waits until the clock has advanced. On Windows its step is up to 15.6 ms,
// and a time of 0 would give an infinite rate.
func sinceAtLeastAStep(start time.Time) time.Duration {
	for {
		if took := time.Since(start); took > 0 {
			return took
		}
	}
}

// clients runs do on n goroutines at once. It returns their samples and the first error.
func clients(n int, do func(client int, s *samples) error) ([]*samples, error) {
	all := make([]*samples, n)
	errs := make([]error, n)
	var wg sync.WaitGroup
	begin := make(chan struct{})
	for c := range n {
		all[c] = newSamples(1 << 18 / n) // the clock runs, so many clients must not take more memory than few
		wg.Go(func() {
			<-begin
			errs[c] = do(c, all[c])
		})
	}
	close(begin)
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return all, err
		}
	}
	return all, nil
}
