package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/tidemark/tidemark/wal/machine"
)

// growth compares the large state with a tenth of it. Open reads a snapshot from the page cache, and has no records to replay.
func (p plan) growth() error {
	large, small := costs{size: p.size}, costs{size: p.size / 10}
	err := p.interleave(
		func() error { return p.inNewDir(large.measure) },
		func() error { return p.inNewDir(small.measure) },
	)
	if err != nil {
		return err
	}
	sizes := fmt.Sprintf(": %d MiB of state, a tenth of it", p.size>>20)
	p.compare("ms to open"+sizes, large.openMillis, small.openMillis, atMost(12))
	p.compare("peak KiB to open"+sizes, large.openKiB, small.openKiB, noGoal)
	p.compare("peak KiB to save"+sizes, large.saveKiB, small.saveKiB, noGoal)
	return nil
}

// costs has the results for a state of size bytes.
type costs struct {
	size                         int64
	openMillis, openKiB, saveKiB series
}

func (c *costs) measure(p plan) error {
	var m *machine.Machine[*hollow, int64]
	open := func() (err error) {
		m, err = openHollow(p.dir, c.size, &machine.Options{ChunkSize: p.chunk})
		return err
	}
	if err := open(); err != nil {
		return err
	}
	save := func() error { return m.Save(context.Background()) }
	if err := errors.Join(c.saveKiB.addPeakKiB(save), m.Close()); err != nil {
		return err
	}
	for _, measure := range []func(func() error) error{c.openKiB.addPeakKiB, c.openMillis.addMillis} {
		m = nil // its buffers must not count as the base of the next peak
		if err := measure(open); err != nil {
			return err
		}
		if err := m.Close(); err != nil {
			return err
		}
	}
	return nil
}

// addPeakKiB adds the most that the heap grows by during work, by a sample each millisecond. The collector runs often
// meanwhile, so that little garbage counts.
func (s *series) addPeakKiB(work func() error) error {
	defer debug.SetGCPercent(debug.SetGCPercent(5))
	runtime.GC()
	runtime.GC() // empties the pools
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	heap := func() uint64 {
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	base := heap()
	peak := base
	ticks := time.Tick(time.Millisecond)
	done := make(chan error)
	go func() { done <- work() }()
	for {
		select {
		case <-ticks:
			peak = max(peak, heap())
		case err := <-done:
			s.add(float64(max(peak, heap())-base) / 1024)
			return err
		}
	}
}
