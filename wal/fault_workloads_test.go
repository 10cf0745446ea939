package wal_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// workload is what is done while a call fails. The log that it opens is the one
// that before made; nil: there is none.
type workload struct {
	name   string
	before func(t *testing.T) *memfs.Mem
	opts   wal.Options
	do     func(r *run)
}

// workloads are what the fault matrix goes through.
var workloads = []workload{
	{"create", nil, wal.Options{}, func(r *run) {
		r.append(100)
		r.append(5000)
		r.append(0)
	}},
	{"rotate", logOf(2), wal.Options{}, func(r *run) {
		for range 7 {
			r.append(2500)
			r.rest()
		}
		r.rotate()
		r.append(9000) // grows its segment
		r.append(10)
	}},
	{"truncate", logOf(12), wal.Options{}, func(r *run) {
		r.truncateFront(5)
		r.batch(2, 600, 0, "one")
		r.truncateBack(1)
		r.append(50)
		r.batch(2, 20, 3, "two")
		r.truncateFront(2)
		r.append(50)
		r.reset(100)
		r.append(50)
		r.truncateFront(1)
	}},
	{"async", logOf(2), wal.Options{}, func(r *run) {
		r.async(1000)
		r.async(1000)
		r.sync()
		r.async(5000)
		r.async(5000)
		r.idle(5 * time.Millisecond)
		r.async(100)
		r.idle(time.Second)
		r.async(100)
		r.wait()
		r.async(100) // Close makes it durable
	}},
	{"interval", logOf(2), wal.Options{Sync: wal.SyncInterval}, func(r *run) {
		together(r)
		r.append(2500)
		r.idle(time.Second)
		r.batch(3, 100, 1, "meta")
		r.append(10)
		r.sync()
		r.append(10)
	}},
	{"unsynced", logOf(2), wal.Options{Sync: wal.SyncNone}, func(r *run) {
		together(r)
		for _, truncate := range []func(){r.truncateSaved, func() { r.truncateFront(100) }} {
			r.append(3000)
			r.rest()
			truncate() // it drops a segment that is not synced
		}
		r.append(10)
		r.truncateBack(1)
		r.async(10)
		r.idle(time.Second)
		r.append(10)
	}},
	{"recover", tornLog, wal.Options{}, func(r *run) {
		r.append(100)
		r.readAll()
		r.append(100)
	}},
	{"read", logOf(20), wal.Options{}, func(r *run) {
		r.readAll()
		r.append(100)
		for lsn := r.log.FirstLSN(); lsn <= r.log.LastLSN(); lsn += 7 {
			if _, err := r.log.Read(lsn, nil); !r.asTheDisk(err) {
				r.problem("Read(%d): %v", lsn, err)
			}
		}
		r.log.Segments()
		r.truncateBack(4)
		r.readAll()
	}},
	{"full", logOf(2), wal.Options{}, func(r *run) {
		r.append(100)
		r.limit(r.crash.Used() + 2000)
		r.append(9000)
		r.async(9000)
		r.sync()
		r.limit(0)
		r.append(100)
		r.limit(1)
		r.append(9000)
		r.truncateFront(2)
		r.limit(0)
		r.batch(1, 50, 1, "again")
	}},
	{"grow", logOf(2), wal.Growing(wal.MinSegmentSize, 64<<10), func(r *run) {
		for range 6 {
			r.append(3000)
			r.rest()
		}
		r.append(30_000) // more than what is ready has room for
		r.rest()
		r.limit(r.crash.Used() + 6000)
		r.append(40_000)
		r.append(500)
		r.limit(0)
		r.append(20_000)
		r.truncateFront(3)
		r.rest()
		r.append(100)
	}},
	{"again", nil, wal.Growing(20<<10, 20<<10), func(r *run) {
		for range 5 {
			r.append(5000) // three of them fill a segment
			r.rest()
		}
		r.truncateFront(4) // sets a file aside
		r.rest()
		r.append(5000)
		r.rest() // a segment is made of it
		r.async(100)
		r.append(100)
		r.append(7000) // over what was there before
		r.idle(time.Second)
		r.truncateBack(2)
		r.rest()
		r.limit(1)
		r.append(4000)
		r.rest()
		r.append(9000)
		r.limit(0)
		r.reset(50)
		r.rest()
		r.append(100)
	}},
	{"given up", damagedLog, wal.Options{Recovery: wal.PointInTime, ReuseLSNs: true}, func(r *run) {
		r.readAll()
		r.append(3000)
		r.append(3000)
	}},
	{"beside", logOf(12), wal.Options{}, func(r *run) {
		o := faultOptions
		o.FS = r.opts.FS
		o.ReadOnly = true
		v, err := wal.Open("log", &o)
		if err != nil {
			if !r.asTheDisk(err) {
				r.problem("Open to read: %v", err)
			}
			return
		}
		for n := range 3 {
			r.append(2000 * n)
			r.idle(2 * viewer.LookEvery)
			if _, err := oracle.Read(v); !r.asTheDisk(err) {
				r.problem("Records, to read: %v", err)
			}
		}
		if err := v.Close(); !r.asTheDisk(err) {
			r.problem("Close, to read: %v", err)
		}
	}},
	{"together", logOf(2), wal.Options{}, together},
	{"each kind", logOf(2), wal.Options{}, eachKind},
}

// eachKind performs an operation of each kind that the oracle knows.
func eachKind(r *run) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, k := range oracle.Kinds() {
		if len(r.history.Now().Records) == 0 {
			r.append(10) // for a truncation to drop
		}
		r.do(oracle.Draw(random, k, r.history.Now()))
		r.wait()
		r.rest()
	}
}

// makes returns what make leaves in an empty file system. It runs in a bubble: it is
// the same every time, since what is due after a time is not done meanwhile.
func makes(fill func(t *testing.T, c *memfs.Crash) *memfs.Mem) func(*testing.T) *memfs.Mem {
	return func(t *testing.T) (m *memfs.Mem) {
		synctest.Test(t, func(t *testing.T) { m = fill(t, memfs.NewCrash(512)) })
		return m
	}
}

// logOf returns a log of n records that was closed, in segments of its own.
func logOf(n int) func(*testing.T) *memfs.Mem {
	return makes(func(t *testing.T, c *memfs.Crash) *memfs.Mem {
		l, err := wal.Open("log", &wal.Options{FS: c, SegmentSize: wal.MinSegmentSize})
		require.NoError(t, err)
		for i := range n {
			_, err := l.Append(fmt.Appendf(nil, "old%05d%s", i, strings.Repeat("-", 800)))
			require.NoError(t, err)
		}
		require.NoError(t, l.Close())
		return c.State().Image(c.State().Newest())
	})
}

// tornLog is what a crash left of a log.
var tornLog = makes(wal.Tear)

// damagedLog is a log with damage in a sealed segment, so that a point-in-time
// recovery gives up all that is after it.
var damagedLog = func(t *testing.T) *memfs.Mem {
	m := logOf(30)(t)
	names, err := m.List("log")
	require.NoError(t, err)
	require.Greater(t, len(names), 4)
	f, err := m.Open("log/0000000000000002.seg", vfs.ReadWrite)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("damage"), segment.HeaderSize+3000)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	return m
}

// together has several goroutines append, with each way to wait, and one follow. After a fault, the log must
// release all that wait.
func together(r *run) {
	const goroutines, each = 4, 3
	results := make(chan oracle.Raced, goroutines*each)
	ctx, cancel := context.WithCancel(context.Background())
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		for _, err := range r.log.Follow(ctx, r.log.LastLSN()+1) {
			if err != nil {
				return
			}
		}
	}()
	var ops []oracle.Op
	for i := range goroutines * each {
		ops = append(ops, oracle.MixedWaits[i%len(oracle.MixedWaits)].Of(r.data(900)))
	}
	for mine := range slices.Chunk(ops, each) {
		go appendAll(r.log, mine, results)
	}
	var all []oracle.Raced
	for range ops {
		all = append(all, <-results)
	}
	cancel()
	<-followed
	r.check("concurrent appends", r.driver.JudgeRace(all))
	r.boundsThen = r.history.Bounds() // atFailure has the writes of all these appends
}

// appendAll performs the appends. Only after the last one does it ask for the outcomes of those that waited for nothing.
func appendAll(l *wal.Log, ops []oracle.Op, results chan<- oracle.Raced) {
	var all []oracle.Raced
	for _, o := range ops {
		placed, err := o.Call(l)
		all = append(all, oracle.Raced{Op: o, Placed: placed, Err: err})
	}
	for _, a := range all {
		if a.Op.Kind == oracle.AppendAsync && a.Err == nil {
			a.Op.Kind = oracle.AppendAndWaitWritten
			a.Err = a.Placed.WaitWritten(context.Background())
		}
		results <- a
	}
}
