package wal

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// moment is a possible power loss. The log must then be as after a step from durable to begun.
type moment struct {
	state          *waltest.State
	durable, begun int64
}

// model is a log after a step.
type model struct {
	last    uint64
	entries content
}

func TestPowerLossAtEveryCallKeepsTheDurableSteps(t *testing.T) {
	images := 0
	for seed := range scale.Pick[uint64](t, 2, 4, 12, 400) {
		options := func(d *waltest.Disk) *Options {
			o := onDisk(d)
			o.NoSync, o.AllowEmpty = seed&1 != 0, seed&2 != 0
			return o
		}
		d := waltest.New(512)
		moments, after := runSteps(t, d, options(d), rand.New(rand.NewPCG(seed, 0)))
		for i, m := range moments {
			if i%scale.Pick(t, 5, 1, 1, 1) != 0 {
				continue
			}
			for img := range m.state.Images(scale.Pick(t, 3, 4, 16, 40), uint64(i)) {
				images++
				l, err := Open("log", options(img.Disk()))
				require.NoError(t, err, "seed %d\n%v", seed, img)
				last, got := must(l.LastIndex()), contentOf(l)
				require.True(t, slices.ContainsFunc(after[m.durable:m.begun+1], func(want model) bool {
					return last == want.last && maps.Equal(got, want.entries)
				}), "seed %d: %d entries up to %d, want steps %d to %d\n%v", seed, len(got), last, m.durable, m.begun, img)
				write(t, l, last+1, last+1)
				require.NoError(t, l.Close())
			}
		}
	}
	require.Greater(t, images, scale.Pick(t, 200, 1000, 25_000, 250_000))
	t.Logf("%d images", images)
}

func runSteps(t *testing.T, d *waltest.Disk, opts *Options, r *rand.Rand) (moments []moment, after []model) {
	var durable, begun atomic.Int64
	note := func(waltest.Call) { moments = append(moments, moment{d.State(), durable.Load(), begun.Load()}) }
	d.OnChange(note)
	l := open(t, "log", opts)
	after = []model{{0, content{}}}
	for range 40 {
		step := begun.Add(1)
		m := model{after[step-1].last, maps.Clone(after[step-1].entries)}
		n, synced := uint64(len(m.entries)), true
		most := max(n, 1) - 1 // entries that a truncation may drop
		if opts.AllowEmpty {
			most = n
		}
		switch kind, drop := r.IntN(9), min(1+r.Uint64N(8), most); {
		case kind == 0 && drop > 0:
			first := m.last - n + 1 + drop
			require.NoError(t, l.TruncateFront(first))
			maps.DeleteFunc(m.entries, func(i uint64, _ string) bool { return i < first })
		case kind == 1 && drop > 0:
			m.last -= drop
			require.NoError(t, l.TruncateBack(m.last))
			maps.DeleteFunc(m.entries, func(i uint64, _ string) bool { return i > m.last })
		case kind == 2:
			require.NoError(t, l.Sync())
		case kind == 3:
			require.NoError(t, l.Close())
			l = open(t, "log", opts)
		default:
			var b Batch
			for range 1 + r.IntN(3) {
				m.last++
				m.entries[m.last] = string(entry(r.Uint64()))
				b.Write(m.last, []byte(m.entries[m.last]))
			}
			require.NoError(t, l.WriteBatch(&b))
			synced = !opts.NoSync
		}
		if after = append(after, m); synced {
			durable.Store(step)
		}
	}
	require.NoError(t, l.Close())
	durable.Store(begun.Load())
	note(waltest.Call{})
	return moments, after
}

func TestNoSyncLosesNothingWithTheProcess(t *testing.T) {
	d := waltest.New(512)
	opts := onDisk(d)
	opts.NoSync = true
	l := open(t, "log", opts)
	write(t, l, 1, 10)
	require.Zero(t, l.Log().DurableLSN())
	require.Equal(t, entries(1, 10), contentOf(open(t, "log", onDisk(d.Kill()))))
}

// diskWith returns a disk that has these files in the directory "old".
func diskWith(t *testing.T, old map[string][]byte) *waltest.Disk {
	d := waltest.New(512)
	require.NoError(t, errors.Join(d.Mkdir("old", 0o700), d.SyncDir(".")))
	for name, data := range old {
		require.NoError(t, files.Replace(d, "old/"+name, 0o600, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		}))
	}
	return d
}

func importOn(t *testing.T, d *waltest.Disk, format LogFormat) (Imported, error) {
	log := onDisk(d).Log
	log.MaxRecordSize = 2000 // for many batches
	return importFrom(t.Context(), d, "old", "log", ImportOptions{Format: format, Log: log})
}

// checkImport says what an import has left, which must never be a part of want that opens. It also
// checks that another import completes the log.
func checkImport(t *testing.T, img waltest.Image, want content) string {
	left := "refused"
	if l, err := Open("log", onDisk(img.Disk())); !errors.Is(err, ErrNotImported) {
		require.NoError(t, err, img)
		if left = "no log"; must(l.LastIndex()) > 0 {
			left = "complete"
			require.Equal(t, want, contentOf(l), img)
		}
		require.NoError(t, l.Close())
	}
	d := img.Disk()
	_, err := importOn(t, d, Binary)
	require.NoError(t, err, img)
	l := must(Open("log", onDisk(d)))
	defer l.Close()
	require.Equal(t, want, contentOf(l), img)
	return left
}

func TestPowerLossAtEveryCallOfAnImportLeavesAllOrNothing(t *testing.T) {
	d, want := diskWith(t, filesIn(oldLog(t, Binary, 5, 90))), entries(5, 90)
	var states []*waltest.State
	d.OnChange(func(waltest.Call) { states = append(states, d.State()) })
	must(importOn(t, d, Binary))
	left := map[string]int{}
	for i, s := range states {
		if (len(states)-1-i)%scale.Pick(t, 5, 1, 1, 1) != 0 {
			continue
		}
		for img := range s.Images(scale.Pick(t, 3, 8, 60, 1000), uint64(i)) {
			left[checkImport(t, img, want)]++
		}
	}
	require.Equal(t, "complete", checkImport(t, d.State().Oldest(), want))
	require.Len(t, left, 3)
	t.Logf("images: %v", left)
}

func TestErrorAtEveryCallOfAnImportLeavesAllOrNothing(t *testing.T) {
	old, want := filesIn(oldLog(t, Binary, 5, 60)), entries(5, 60)
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for at, failed := 0, true; failed; at += scale.Pick(t, 5, 1, 1, 1) {
			d := diskWith(t, old)
			d.Fail(waltest.Fault{At: at, Err: cause})
			if _, err := importOn(t, d, Binary); err == nil {
				require.Equal(t, "complete", checkImport(t, d.State().Oldest(), want))
			} else {
				checkImport(t, d.State().Newest(), want)
			}
			failed = d.Failed() > 0
		}
	}
}
