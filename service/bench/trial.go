package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// result is the outcome of one measurement.
type result struct {
	value float64 // in the unit of the row
	cpu   float64 // µs of the servers for each record; 0: not measured
}

// work is a workload and its measurement.
type work func(ctx context.Context, t *trial) (result, error)

// trial is one measurement on one server.
type trial struct {
	server
	bin, dir       string // with the programs, and for the data
	conns          []conn
	records, bytes atomic.Int64 // that the server has acknowledged
	onDisk         int64        // of the largest member; set by finish
}

// measure starts a server in dir, does the work, and checks the server.
func (l line) measure(ctx context.Context, bin, dir string) (result, error) {
	t := &trial{bin: bin, dir: dir}
	if l.start == nil {
		return l.work(ctx, t)
	}
	var err error
	if t.server, err = l.start(ctx, bin, dir); err != nil {
		return result{}, err
	}
	defer t.Kill()
	defer t.disconnect()
	r, err := l.work(ctx, t)
	if err != nil {
		return result{}, err
	}
	return r, t.finish(ctx)
}

// connect adds n clients. Each has had an answer, so its connection is open.
func (t *trial) connect(ctx context.Context, n int) error {
	for range n {
		c, err := t.dial()
		if err != nil {
			return err
		}
		t.conns = append(t.conns, c)
		if _, err := c.stored(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) disconnect() {
	for _, c := range t.conns {
		c.close()
	}
	t.conns = nil
}

func (t *trial) acknowledged(records, size int) {
	t.records.Add(int64(records))
	t.bytes.Add(int64(records * size))
}

func (t *trial) append(ctx context.Context, c conn, value []byte) error {
	err := c.append(ctx, value)
	if err == nil {
		t.acknowledged(1, len(value))
	}
	return err
}

// loop is the work of one client. It starts appends while more returns true, and waits for them.
type loop func(ctx context.Context, c conn, more func() bool) error

// span is what all clients did in one run of a loop.
type span struct {
	records   int64
	took, cpu time.Duration
}

func (s span) rate() float64 { return float64(s.records) / s.took.Seconds() }

func (s span) result(value float64) result {
	return result{value, microseconds(s.cpu) / float64(s.records)}
}

func microseconds(d time.Duration) float64 { return d.Seconds() * 1e6 }

// run runs l on all clients at once.
func (t *trial) run(ctx context.Context, l loop, more func() bool) (span, error) {
	cpuBefore, err := t.CPU()
	if err != nil {
		return span{}, err
	}
	before, began := t.records.Load(), time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range t.conns {
		group.Go(func() error { return l(ctx, c, more) })
	}
	if err := group.Wait(); err != nil {
		return span{}, err
	}
	took := time.Since(began)
	cpu, err := t.CPU()
	return span{t.records.Load() - before, took, cpu - cpuBefore}, err
}

// runFor runs l for d, and for at least one append.
func (t *trial) runFor(ctx context.Context, l loop, d time.Duration) (span, error) {
	before, end := t.records.Load(), time.Now().Add(d)
	return t.run(ctx, l, func() bool { return time.Now().Before(end) || t.records.Load() == before })
}

// warmUp connects n clients, and prepares them and the server for a measurement of d.
func (t *trial) warmUp(ctx context.Context, n int, l loop, d time.Duration) error {
	if err := t.connect(ctx, n); err != nil {
		return err
	}
	_, err := t.runFor(ctx, l, d/5)
	return err
}

// finish checks that the server has what it has acknowledged, and stops it. A second call does
// nothing.
func (t *trial) finish(ctx context.Context) error {
	if t.onDisk > 0 {
		return nil
	}
	stored, err := t.conns[0].stored(ctx)
	if err != nil {
		return err
	} else if acknowledged := uint64(t.records.Load()); stored != acknowledged {
		return fmt.Errorf("the server has %d records, and has acknowledged %d", stored, acknowledged)
	}
	t.disconnect()
	if err := t.Stop(); err != nil {
		return err
	}
	var least int64
	if least, t.onDisk, err = t.DiskBytes(); err == nil && least < t.bytes.Load() {
		return fmt.Errorf("the files have %d bytes, and the records %d", least, t.bytes.Load())
	}
	return err
}
