package wal_test

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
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

// TestLastingFaultWithFewDescriptorsIsSurvived: while calls fail, the Pool must still close files
// for those that need a descriptor. The sample of the matrix seldom begins a fault at such a moment.
func TestLastingFaultWithFewDescriptorsIsSurvived(t *testing.T) {
	t.Parallel()
	chosen := slices.DeleteFunc(slices.Clone(workloads), func(wl workload) bool {
		return scale.Of(t) == scale.Quick && !slices.Contains([]string{"async", "interval", "unsynced", "each kind"}, wl.name)
	})
	// The workload recover gets there only if its reader wins a race.
	chosen = append(chosen, workload{"a reader has the descriptor of the next segment", logOf(2), wal.Options{}, func(r *run) {
		r.readAll()
		r.append(100)
		r.rest()
		r.append(100)
	}})
	for _, wl := range chosen {
		t.Run(wl.name, func(t *testing.T) {
			t.Parallel()
			base, start := wl.begin(t)
			try := func(f injected) *run {
				r := wl.run(t, base, start, fewDescriptors, f, (*run).judge)
				require.Empty(t, r.problems, "%v of %s, %v:\n%v\n%s", r.hit.Op, r.hit.Name, f, r.history, r.trace())
				return r
			}
			for at, c := range try(injected{closes: true}).made() {
				switch {
				case errors.Is(c.err, syscall.EMFILE):
					try(injected{at: at, err: syscall.EIO, part: after, lasts: forGood})
				case c.Op == vfs.Stat:
					try(injected{at: at, err: syscall.EIO, part: after, lasts: kind, closes: true})
				}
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
