package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

const (
	segmentSize = 2 << 20 // bytes: small, so that the log often makes and drops segments

	// About how many records truncations at the front keep.
	retainedLasting = 20_000
	retainedKilled  = 2_000
)

// user is a child process, which uses a log.
type user struct {
	settings
	dir    string
	disk   *scarce
	report *judge.Report
	ctx    context.Context
	fail   context.CancelCauseFunc // ends the process; the error says which promise was broken

	gate    sync.RWMutex   // TruncateBack and reopen hold it for writing, and all other changes for reading
	pending sync.WaitGroup // writers that have left the gate, and have outcomes to report
	log     atomic.Pointer[wal.Log]

	// descriptors were open when the log was last closed. An open log has one for each segment that was read.
	// Their number says nothing of a leak: the slower the appends, the more segments hold the retained records.
	descriptors atomic.Int64
}

// child uses a log until stdin ends, and writes its report to stdout.
func child(s settings, stdin io.Reader, stdout io.Writer) error {
	ctx, fail := context.WithCancelCause(context.Background())
	u := &user{settings: s, dir: s.logDir(s.child), disk: &scarce{}, ctx: ctx, fail: fail}
	u.report = judge.NewReport(stdout, wal.SyncPolicy(s.policy), judge.ID(s.round)<<32)
	if err := u.open(); err != nil {
		return fmt.Errorf("violation: open: %w", err)
	}
	go func() {
		_, _ = io.Copy(io.Discard, stdin) // also ends if the parent dies
		fail(nil)
	}()
	var all sync.WaitGroup
	for w := range s.writers {
		all.Go(func() { u.write(w) })
	}
	all.Go(u.truncate)
	all.Go(u.fill)
	all.Go(u.follow)
	all.Go(u.readPoints)
	if s.child == "lasting" {
		all.Go(u.reopen)
		all.Go(u.sample)
	}
	<-ctx.Done()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("violation: %w", err) // at once, before a kill can hide it
	}
	all.Wait()
	u.disk.full.Store(false)
	if err := u.log.Load().Close(); err != nil {
		return fmt.Errorf("violation: close: %w", err)
	}
	return u.report.Printf(closedLine)
}

func (u *user) open() error {
	u.descriptors.Store(countDescriptors())
	u.disk.opening.Store(true) // recovery writes only to space that its files already have
	defer u.disk.opening.Store(false)
	disk := vfs.Wrap(vfs.OS(), u.disk.handle)
	l, err := wal.Open(u.dir, &wal.Options{FS: disk, SegmentSize: segmentSize, Sync: wal.SyncPolicy(u.policy),
		Logger: slog.New(slog.DiscardHandler)}) // the disk is meant to fill, and the parent takes any output for a failure
	if err == nil {
		u.log.Store(l)
	}
	return err
}

// must ends the process if err is not nil.
func (u *user) must(err error) {
	if err != nil {
		u.fail(err)
	}
}

// wait waits for d. It returns false if the process must end.
func (u *user) wait(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-u.ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// sample reports the resources that this process uses.
func (u *user) sample() {
	for u.wait(sampleEvery) {
		s := takeSample(u.dir, u.descriptors.Load())
		u.must(u.report.Printf("%s %v %v %v %v %v", sampleLine, s[0], s[1], s[2], s[3], s[4]))
	}
}

// fill makes the disk full for up to 300 ms, again and again.
func (u *user) fill() {
	for u.wait(rand.N(3 * time.Second)) {
		u.disk.full.Store(true)
		u.wait(rand.N(300 * time.Millisecond))
		u.disk.full.Store(false)
		u.must(u.report.Printf(fullLine))
	}
}
