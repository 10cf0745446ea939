// Soak keeps "tidemark serve" under load, and looks for leaks. Run it on Linux, in the directory
// service:
//
//	go run ./bench/soak -for 30m
//
// 64 clients append records of 256 bytes, each client on its own connection. 100 tails follow, half
// by gRPC and half by server-sent events. Half of each kind connect again about every 10 s. Every
// 3 s a trim drops the records that all tails have read. Segments have 1 MiB.
//
// Soak reads /metrics every 10 s and prints a line each minute. In a run of less than 30 minutes
// these times shrink in proportion. The exit code is 1 unless all of this holds:
//
//   - Each tail gets each acknowledged record once, in order and unchanged.
//   - The trims remove segment files.
//   - Resident memory is flat after the first sixth of the run. Each line has the median of its six
//     samples. Each of these medians must be within 10 % of their median. Single samples rise and
//     fall with the garbage collector, so soak prints their range and does not judge it.
//   - When the clients have left, the server has no more goroutines and descriptors than before.
//
// A log that has never had an append lacks the files and goroutines of a log in use. So soak brings
// the log to the same state for both counts: one client fills some segments, trims all records and
// leaves. The comparison then has no tolerance.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

const (
	fullLength     = 30 * time.Minute
	samplesPerLine = 6
	tolerance      = 0.1 // of resident memory

	// patience is how long the end of a run waits for a tail to move, or for the server to come to rest.
	patience = 30 * time.Second
)

// plan says where, how long and how hard to run.
type plan struct {
	dir          string
	length       time.Duration
	rate         float64 // records a second of all clients together; 0: no bound
	segmentBytes uint32
	settle       time.Duration // before the first count; the log closes idle files within 2 s
}

func main() {
	p := plan{segmentBytes: 1 << 20, settle: 3 * time.Second}
	flag.StringVar(&p.dir, "dir", ".", "a `directory` on the disk to use")
	flag.DurationVar(&p.length, "for", fullLength, "how long the clients append")
	flag.Float64Var(&p.rate, "rate", 500, "at most so many `records` a second from all clients together; 0: no bound")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := p.run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "soak: FAIL:", err)
		os.Exit(1)
	}
	fmt.Println("soak: ok")
}

// scaled shrinks a time of the full run to fit this one.
func (p plan) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * min(1, float64(p.length)/float64(fullLength)))
}

func (p plan) run(ctx context.Context, w io.Writer) error {
	if p.length < time.Second || p.rate < 0 {
		return errors.New("-for must be at least 1s, and -rate at least 0")
	}
	root, err := os.MkdirTemp(p.dir, ".soak-")
	if err == nil {
		root, err = filepath.Abs(root)
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	if err := peer.Build(ctx, root, peer.Tidemark); err != nil {
		return err
	}
	server, err := peer.Serve(root, root)
	if err != nil {
		return err
	}
	fmt.Fprintln(w, rounds.Machine(p.dir))
	return errors.Join((&soak{plan: p, server: server, out: w}).run(ctx), server.Stop())
}

func (s *soak) run(ctx context.Context) error {
	if err := s.createLog(ctx); err != nil {
		return err
	}
	if err := s.fillAndTrim(ctx); err != nil {
		return err
	}
	time.Sleep(s.settle)
	before, err := s.count(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "before: %v\n", before)

	var lines [][]float64
	group, live := errgroup.WithContext(ctx)
	group.Go(func() error { return s.load(live) })
	group.Go(func() (err error) {
		lines, err = s.watch(live)
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "%d records acknowledged, and each of %d tails got them all; %d reconnects; trims removed %d segments\n",
		s.acknowledged.Load(), tails, s.reconnects.Load(), s.removed.Load())
	if s.removed.Load() == 0 {
		err = errNoTrim
	}
	return errors.Join(err, judgeMemory(s.out, lines), s.awaitRest(ctx, before))
}

// watch samples the server until the run is over. It returns the resident MiB by line and sample.
func (s *soak) watch(ctx context.Context) (lines [][]float64, err error) {
	period := s.scaled(time.Minute)
	fmt.Fprintln(s.out, "    time  resident MiB (lowest, highest)  heap MiB  goroutines  descriptors  tails  records/s  disk MiB")
	began, last, acknowledged := time.Now(), time.Now(), uint64(0)
	step := period / samplesPerLine
	due := began.Add(-step / 100) // The last sample comes just before the clients leave.
	for range s.length / period {
		var resident []float64
		var m metrics
		for range samplesPerLine {
			due = due.Add(step)
			if err := sleep(ctx, time.Until(due)); err != nil {
				return nil, err
			}
			if m, err = s.scrape(ctx); err != nil {
				return nil, err
			}
			resident = append(resident, m.resident/(1<<20))
		}
		disk, err := s.server.DiskBytes()
		if err != nil {
			return nil, err
		}
		now := s.acknowledged.Load()
		fmt.Fprintf(s.out, "%8v  %12.1f (%6.1f, %7.1f)  %8.1f  %10.0f  %11.0f  %5.0f  %9.0f  %8.1f\n",
			time.Since(began).Round(time.Second), rounds.Median(resident), slices.Min(resident), slices.Max(resident),
			m.heap/(1<<20), m.goroutines, m.descriptors, m.tails,
			float64(now-acknowledged)/time.Since(last).Seconds(), float64(disk)/(1<<20))
		lines, last, acknowledged = append(lines, resident), time.Now(), now
	}
	return lines, nil
}

var (
	errNotFlat = fmt.Errorf("resident memory is not flat within %.0f %%", 100*tolerance)
	errNoTrim  = errors.New("the trims have removed no segment; raise -for or -rate if the run has filled none")
)

// judgeMemory checks that the resident MiB are flat after the first sixth of the lines.
func judgeMemory(w io.Writer, lines [][]float64) error {
	lines = lines[len(lines)/6:]
	var medians []float64
	for _, samples := range lines {
		medians = append(medians, rounds.Median(samples))
	}
	samples, middle := slices.Concat(lines...), rounds.Median(medians)
	below, above := slices.Min(medians)/middle-1, slices.Max(medians)/middle-1
	fmt.Fprintf(w, "resident memory in the last %d lines: median %.1f MiB, lines %+.1f %% to %+.1f %%, samples %.1f to %.1f MiB\n",
		len(lines), middle, 100*below, 100*above, slices.Min(samples), slices.Max(samples))
	if max(-below, above) > tolerance {
		return errNotFlat
	}
	return nil
}
