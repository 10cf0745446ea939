package load

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Half is one half of the callers of [Mixed].
type Half string

// The halves.
const (
	Waiting    Half = "that waits"
	NotWaiting Half = "that does not wait"
)

// In Mixed, n goroutines append records of size bytes. Half of them wait until each record is durable, and the others
// never wait. The result counts only the records of one half.
func Mixed(n, size int, counted Half) Workload {
	return Workload{
		Name:     fmt.Sprintf("mixed, %s, %s, the half %s", goroutines(n), bytesOf(size), counted),
		Options:  Options{Relaxed: true},
		Buffered: true,
		Lacks:    func(l Log) string { return lacks[Chooser](l, "has one durability for all appends") },
		Run: func(r *Running) (Result, error) {
			return r.measured(func(d time.Duration) (int64, int64, []*samples, error) {
				records, all, err := mix(r, n, size, counted, d)
				return records, records * int64(size), all, err
			})
		},
	}
}

// mix does the work of Mixed for the time d.
func mix(r *Running, n, size int, counted Half, d time.Duration) (records int64, all []*samples, err error) {
	log := r.Log.(Chooser)
	var count atomic.Int64
	end := time.Now().Add(d) // the same for all, so that no half runs alone
	all, err = clients(n, func(c int, s *samples) error {
		half, appendOne := Waiting, log.AppendDurable
		if c%2 == 1 {
			half, appendOne = NotWaiting, log.AppendAndForget
		}
		p := newPayload(r.Seed, c, size)
		var mine int64
		for at := time.Now(); mine == 0 || at.Before(end); mine++ {
			if err := appendOne(p.next(size)); err != nil {
				return err
			}
			now := time.Now()
			if half == counted {
				s.add(now.Sub(at))
			}
			at = now
		}
		if half == counted {
			count.Add(mine)
		}
		return nil
	})
	return count.Load(), all, err
}
