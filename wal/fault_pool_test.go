package wal_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// TestFailedSyncOfThePoolEndsTheLogAtItsNextSync: a Pool syncs a file before it takes its descriptor.
// If that fails, the log learns of it when it syncs the file itself. The workloads of the matrix get
// there only by a race.
func TestFailedSyncOfThePoolEndsTheLogAtItsNextSync(t *testing.T) {
	for _, c := range []struct {
		name string
		sync wal.SyncPolicy
		idle time.Duration // between the appends and the syncs of the Pool
		file string
	}{
		{"FRONT announces a segment", wal.SyncAlways, 0, "log/FRONT"},
		{"the second slot of FRONT", wal.SyncAlways, time.Second, "log/FRONT"},
		{"a mark", wal.SyncAlways, time.Second, "log/0000000000000002.seg"},
		{"a record", wal.SyncNone, 0, "log/0000000000000002.seg"},
	} {
		t.Run(c.name, func(t *testing.T) {
			wl := workload{c.name, logOf(2), wal.Options{Sync: c.sync}, func(r *run) {
				r.pause() // with enough descriptors, the Pool syncs nothing too early
				r.append(100)
				r.rest()
				r.append(100)
				r.idle(c.idle)
				r.resume()
				r.takeDescriptors()
				if err := r.log.Err(); !r.hit.ok || err != nil {
					r.problem("a sync has failed: %v, Err: %v, want one that only the Pool knows of", r.hit.ok, err)
				}
			}}
			base, start := wl.begin(t)
			try := func(d disk, f injected, judge func(*run)) {
				r := wl.run(t, base, start, d, f, judge)
				require.Empty(t, r.problems, "%s, %v:\n%v\n%s", d.name, r.fault, r.history, r.trace())
				require.True(t, r.ended || r.pages == late, "%s, %v: the log has not ended:\n%s", d.name, r.fault, r.trace())
			}
			f := injected{err: syscall.EIO, part: before, lasts: once, syncs: true, file: filepath.FromSlash(c.file)}
			try(fewDescriptors, f, (*run).judge)
			f.closes = true
			try(fewDescriptors, f, (*run).judge)
			for _, v := range lostSyncs {
				f.lasts = v.lasts
				d := disk{v.name, func(r *run) {
					fewDescriptors.use(r)
					r.pages = v.pages
				}}
				try(d, f, func(r *run) { r.judgeLost(v, 0) })
			}
		})
	}
}

// takeDescriptors has the Pool close all files of the log, as other users of the Pool may.
func (r *run) takeDescriptors() {
	for range wal.LeastOpen - 1 { // the lock keeps its descriptor
		f, err := r.opts.FS.Open(filepath.Join("log", "0000000000000001.seg"), vfs.ReadOnly)
		if err == nil {
			defer f.Close()
			err = f.Acquire()
		}
		if err != nil {
			if !r.asTheDisk(err) {
				r.problem("taking a descriptor: %v", err)
			}
			return
		}
		defer f.Release()
	}
}
