package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var faults = map[string]waltest.Fault{
	"EIO":                 {},
	"EIO from then on":    {Sticky: true},
	"EIO, and it is done": {After: true},
	"ENOSPC":              {Err: syscall.ENOSPC},
	"ENOSPC from then on": {Err: syscall.ENOSPC, Sticky: true},
	"ENOSPC, and a part":  {Err: syscall.ENOSPC, Short: 5},
}

// own reports whether a call is about the files of the store, not those of the log.
func own(c waltest.Call) bool {
	return c.Name == "store" || strings.HasPrefix(filepath.Base(c.Name), snapshotName)
}

// Every call for the files of the store fails, while it makes a snapshot.
func TestFailedSnapshotHarmsNothing(t *testing.T) {
	failed, hits := 0, 0
	for name, fault := range faults {
		for _, work := range []string{"ppp", "pspad"} { // without and with an older snapshot
			for n := 0; ; n++ {
				what := fmt.Sprintf("%s, work %s, call %d", name, work, n)
				r := newPowerRun(512, engine{})
				require.NoError(t, r.all(work, func() {}))
				first := r.store.log.FirstLSN()
				fault.Match, fault.At = own, n
				r.disk.Fail(fault)
				err := r.do('s')
				if r.disk.Failed() == 0 {
					require.NoError(t, err, what)
					r.end()
					break // there is no call n
				}
				hits++
				if err != nil {
					failed++
					require.Equal(t, first, r.store.log.FirstLSN(), "%s: nothing covers what would be dropped", what)
				}
				require.NoError(t, r.do('p'), "%s: the store goes on", what)
				for img := range r.disk.State().Images(scale.Pick(t, 3, 8, 8, 8), 1) {
					require.NoError(t, r.reopens(img.Disk()), "%s\n%v", what, img)
				}
				r.disk.Heal()
				require.NoError(t, r.do('s'), what)
				require.Equal(t, r.store.log.LastLSN()+1, r.store.log.FirstLSN(), what)
				require.NoError(t, r.do('r'), what)
				r.end()
			}
		}
	}
	t.Logf("%d of %d snapshots with a failing call failed", failed, hits)
	require.GreaterOrEqual(t, failed, 50)
	require.Equal(t, hits, failed, "no call of a snapshot fails without an error")
}

// suffer does the work, and continues after an error if the store allows it.
func (r *powerRun) suffer(work string) (failed int) {
	if err := r.open(); err != nil {
		return 1
	}
	for _, letter := range []byte(work) {
		if err := r.do(letter); err != nil {
			failed++
			if letter == 'r' || letter == 'k' {
				break
			}
		}
	}
	return failed
}

// Every call of the store and of its log fails. The work continues as far as it can. Then the
// power fails, the process ends, or the store is closed.
func TestNoFaultLosesWhatWasAcknowledged(t *testing.T) {
	rareGC(t)
	runs, failed, images := 0, 0, 0
	all := []string{"papsdrps", "apsarspp", "pkprapspp", "prprsrpas"}
	for name, fault := range faults {
		for _, work := range all[:scale.Pick(t, 1, 1, 4, 4)] {
			for n := 0; ; n += scale.Pick(t, 13, 1, 1, 1) {
				what := fmt.Sprintf("%s, work %s, call %d", name, work, n)
				r := newPowerRun(512, engine{durableReads: n%2 == 1})
				fault.At = n
				disk := r.disk
				disk.Fail(fault)
				failed += r.suffer(work)
				hit := disk.Failed() > 0
				for img := range r.disk.State().Images(scale.Pick(t, 2, 2, 4, 50), 1) {
					images++
					require.NoError(t, r.reopens(img.Disk()), "%s\n%v", what, img)
				}
				r.disk.Heal()
				if n%2 == 0 && r.store != nil {
					_ = r.store.close() // an error promises nothing new
				}
				r.end()
				require.NoError(t, r.open(), what)
				require.NoError(t, r.do('s'), what)
				require.NoError(t, r.do('p'), what)
				require.NoError(t, r.do('r'), what)
				r.end()
				if !hit {
					break // there is no call n
				}
				runs++
			}
		}
	}
	t.Logf("%d runs with a failing call, %d operations failed, %d images", runs, failed, images)
	require.GreaterOrEqual(t, runs, scale.Pick(t, 20, 400, 2_000, 2_000))
	require.GreaterOrEqual(t, failed, runs/2)
}

// The disk has room for a part of the work only. Later it has room for everything.
func TestStoreOnAFullDiskLosesNothing(t *testing.T) {
	full := 0
	for room := int64(0); room < 16<<10; room += int64(scale.Pick(t, 2048, 1024, 128, 32)) {
		r := newPowerRun(512, engine{})
		require.NoError(t, r.open())
		require.NoError(t, r.do('p'))
		r.disk.SetLimit(r.disk.Used() + room)
		failed := 0
		for _, letter := range []byte("pspapdpsppp") {
			err := r.do(letter)
			if err != nil {
				failed++
				require.True(t, errors.Is(err, wal.ErrNoSpace) || errors.Is(err, syscall.ENOSPC), "room %d: %v", room, err)
			}
		}
		r.disk.SetLimit(0)
		r.kill()
		require.NoError(t, r.open(), "room %d", room)
		require.NoError(t, r.do('s'), "room %d", room)
		require.NoError(t, r.do('r'), "room %d", room)
		r.end()
		if failed > 0 { // the log makes segments in advance, so the number varies
			full++
		}
	}
	t.Logf("the disk was full in %d runs", full)
	require.GreaterOrEqual(t, full, scale.Pick(t, 2, 4, 30, 120))
}
