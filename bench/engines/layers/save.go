package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal/machine"
)

const (
	saveCallers = 8

	// In units of the flag -for:
	usualTurns = 20 // the callers work undisturbed
	restTurns  = 5  // the log and the file system free space in the background
)

// save measures the calls of a machine at three times: usually, while it saves, and while a plain file of the same size
// is written and synced beside the log. That file stands for a design with snapshots outside the log. Each measured save
// replaces an earlier snapshot.
//
// A stall delays only one call of each caller, and hardly moves the p99. The longest call and the rate show it.
func (p plan) save() (err error) {
	m, err := openHollow(filepath.Join(p.dir, "log"), p.size, &machine.Options{SaveAfter: never, ChunkSize: p.chunk})
	if err != nil {
		return err
	}
	defer closeInto(&err, m)
	plain := filepath.Join(p.dir, "plain")
	write := func() error { return writeFile(plain, p.size) }
	save := func() error { return m.Save(context.Background()) }
	rest := sleeping(restTurns * p.turn)

	var warmUp, usual, saving, writing latencies
	var alone series
	if err := errors.Join(warmUp.measure(m, save), warmUp.measure(m, rest)); err != nil {
		return err
	}
	err = p.interleave(
		func() error { return usual.measure(m, sleeping(usualTurns*p.turn)) },
		func() error { return errors.Join(saving.measure(m, save), rest()) },
		func() error { return errors.Join(writing.measure(m, write), os.Remove(plain), p.settle(), rest()) },
		func() error { return errors.Join(alone.addMillis(write), os.Remove(plain), p.settle(), rest()) },
	)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("ms for %d MiB: save, plain file", p.size>>20)
	p.compare(name+" on an idle disk", saving.work, alone, atMost(4))
	p.compare(name+" beside the callers", saving.work, writing.work, noGoal)
	p.compareLatencies("during a save, usually", saving, usual, atMost(3))
	p.compareLatencies("beside a plain file, usually", writing, usual, noGoal)
	return nil
}

func writeFile(name string, size int64) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(writeNoise(f, size), f.Sync(), f.Close())
}

// latencies describes the calls during some other work.
type latencies struct {
	p50, p99, longest series // µs
	rate              series // calls/s
	work              series // ms
}

func (l *latencies) measure(m *machine.Machine[*hollow, int64], work func() error) error {
	micros := make([][]float64, saveCallers)
	call := func(_ context.Context, caller int) error {
		start := time.Now()
		_, err := m.Do(context.Background(), noise[:recordSize])
		micros[caller] = append(micros[caller], 1e6*time.Since(start).Seconds())
		return err
	}
	rate, err := callDuring(saveCallers, call, func() error { return l.work.addMillis(work) })
	all := slices.Concat(micros...)
	l.p50.add(rounds.Quantile(all, 0.5))
	l.p99.add(rounds.Quantile(all, 0.99))
	l.longest.add(slices.Max(all))
	l.rate.add(rate)
	return err
}

func (p plan) compareLatencies(name string, first, second latencies, ofP99 goal) {
	p.compare("p50 in µs: "+name, first.p50, second.p50, noGoal)
	p.compare("p99 in µs: "+name, first.p99, second.p99, ofP99)
	p.compare("longest call in µs: "+name, first.longest, second.longest, noGoal)
	p.compare("calls/s: "+name, first.rate, second.rate, noGoal)
}
