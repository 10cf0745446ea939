package main

import (
	"fmt"
	"io"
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

	soakWriters = 8    // goroutines that append, in each process
	soakRate    = 4000 // most appends a second, in each process

	// About how many records truncations at the front keep.
	retainedLasting = 20_000
	retainedKilled  = 2_000
)

// soakJob is the job of a child that uses a log. Its report is a [judge.Report], with the lines of an [account].
type soakJob struct {
	Log   string
	Lasts bool // it is never killed
	Round int  // from 1
	Sync  wal.SyncPolicy
}

// user does a soakJob.
type user struct {
	*trial
	job    soakJob
	reader reader
	disk   *scarce
	report *judge.Report

	gate    sync.RWMutex   // TruncateBack and reopen hold it for writing, and all other changes for reading
	pending sync.WaitGroup // writers that have left the gate, and have outcomes to report
	log     atomic.Pointer[wal.Log]

	// descriptors were open when the log was last closed. An open log has one for each segment that was read.
	// Their number says nothing of a leak: the slower the appends, the more segments hold the retained records.
	descriptors atomic.Int64
}

func (j soakJob) run(t *trial, report io.Writer) error {
	u := &user{trial: t, job: j, disk: &scarce{}, report: judge.NewReport(report, j.Sync, judge.ID(j.Round)<<32)}
	if err := u.open(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	var all sync.WaitGroup
	for w := range soakWriters {
		all.Go(func() { u.write(w) })
	}
	all.Go(u.truncate)
	all.Go(u.fill)
	all.Go(u.follow)
	all.Go(u.readPoints)
	if j.Lasts {
		all.Go(u.reopen)
		all.Go(u.sample)
	}
	<-t.ctx.Done()
	if err := t.violation(); err != nil {
		return err // at once, before a kill can hide it
	}
	all.Wait()
	u.disk.full.Store(false)
	if err := u.log.Load().Close(); err != nil {
		t.must(fmt.Errorf("close: %w", err))
	}
	t.must(u.report.Printf(closedLine))
	return t.violation()
}

func (u *user) open() error {
	u.descriptors.Store(countDescriptors())
	u.disk.opening.Store(true) // recovery writes only to space that its files already have
	defer u.disk.opening.Store(false)
	disk := vfs.Wrap(vfs.OS(), u.disk.handle)
	l, err := wal.Open(u.job.Log, &wal.Options{FS: disk, SegmentSize: segmentSize, Sync: u.job.Sync})
	if err == nil {
		u.log.Store(l)
	}
	return err
}

// follow follows the log again and again.
func (u *user) follow() {
	for u.wait(10 * time.Millisecond) {
		u.must(u.reader.follow(u.ctx, u.log.Load(), 1000, 5*time.Second))
	}
}

// readPoints reads single records.
func (u *user) readPoints() {
	for u.wait(time.Millisecond) {
		u.must(u.reader.readOne(u.log.Load()))
	}
}

// sample reports the resources that this process uses.
func (u *user) sample() {
	for u.wait(sampleEvery) {
		s := takeSample(u.job.Log, u.descriptors.Load())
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
