package streams

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/waltest"
)

const mib = 1 << 20

// onDiskOf opens a set on a disk with so many bytes. Unlike newWorld, it leaves the defaults.
func onDiskOf(t *testing.T, bytes int64, o wal.Options) *world {
	disk := waltest.New(4096)
	disk.SetLimit(bytes)
	return (&world{t: t, opts: Options{Log: o}}).on(disk)
}

// numbered returns the data of record lsn. size is at least 8.
func numbered(lsn LSN, size int) []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 0, size), uint64(lsn))[:size]
}

// addNumbered appends records of that size in one batch of about so many bytes.
func (w *world) addNumbered(name string, size, bytes int) error {
	var b Batch
	st := w.add(name)
	for i := range max(1, bytes/(size+opBytes)) {
		b.Stream(st).Add(numbered(st.LastLSN()+1+LSN(i), size))
	}
	return w.AppendBatch(&b)
}

func (w *world) hasNumbered(name string, size int, last LSN) {
	n := LSN(0)
	for r, err := range w.add(name).Records(1) {
		n++
		if err != nil || !bytes.Equal(r.Data, numbered(n, size)) {
			w.t.Fatalf("record %d of %s is wrong: %v", n, name, err)
		}
	}
	require.Equal(w.t, last, n, "records of %s", name)
}

// fillDisk appends to the stream busy until the disk stays full. The set may free some space in each pause.
func (w *world) fillDisk(batch int) {
	var err error
	for round := 0; round < 2 || err == nil; round++ {
		for w.addNumbered("busy", 16*kib, batch) == nil {
		}
		time.Sleep(mostPause)
		err = w.addNumbered("busy", 16*kib, batch)
	}
	require.ErrorIs(w.t, err, wal.ErrNoSpace)
}

// freesItself requires that a quarter of the disk takes appends again, without a call of Reclaim.
func (w *world) freesItself(disk int64) {
	w.t.Helper()
	_ = w.addNumbered("busy", 16*kib, 0) // a set frees nothing before its first change
	time.Sleep(3 * mostPause)
	for range 16 {
		require.NoError(w.t, w.addNumbered("busy", 16*kib, int(disk/64)), "the set stays full: %+v", w.Stats())
	}
}

func (w *world) empty(name string) { w.ok(w.add(name).TruncateFront(w.add(name).LastLSN() + 1)) }

// mix is a disk, and the quiet streams that stay on it.
type mix struct {
	disk, segment   int64
	streams, record int
	live            int // percent of the disk
	between         int // batches of the busy stream after each quiet one
	restart         string
}

func TestMostlyDeadSetFreesItself(t *testing.T) {
	t.Parallel()
	mixes := []mix{
		{disk: 100 * mib, streams: 1, record: 16 * kib, live: 4},
		{disk: 100 * mib, streams: 1, record: 16*mib - 8, live: 16},
		{disk: 16 * mib, segment: 64 * kib, streams: 1, record: 1000, live: 35},
		{disk: 16 * mib, segment: mib, streams: 100, record: 8, live: 25},
	}
	for seed := range scale.Pick(t, 12, 40, 300, 1000) {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		m := mix{disk: 1 * mib << r.IntN(7), streams: 1 << r.IntN(7), live: 1 + r.IntN(35), between: r.IntN(2),
			restart: []string{"", "close", "kill"}[r.IntN(3)]}
		m.record = []int{100, 1000, 16 * kib, int(m.disk / 10)}[r.IntN(4)]
		if m.disk < 32*mib || r.IntN(2) == 0 { // so that the segments reach their size, as on a large disk
			m.segment = m.disk / 16 >> r.IntN(5)
			m.segment = max(m.segment, 64*kib)
		}
		mixes = append(mixes, m)
	}
	for _, m := range mixes {
		t.Run(fmt.Sprintf("%+v", m), func(t *testing.T) { synctest.Test(t, m.freesItself) })
	}
}

func (m mix) freesItself(t *testing.T) {
	w := onDiskOf(t, m.disk, wal.Options{SegmentSize: m.segment})
	batch := int(m.disk / 256)
	last := map[string]LSN{}
	for i := 0; i*max(batch, m.record) < int(m.disk)*m.live/100; i++ {
		name := fmt.Sprint("quiet", i%m.streams)
		w.ok(w.addNumbered(name, m.record, batch))
		last[name] = w.add(name).LastLSN()
		for range m.between {
			w.ok(w.addNumbered("busy", 1000, batch/2))
		}
	}
	w.fillDisk(batch)
	require.Greater(t, w.Stats().LogBytes, m.disk*55/100, "ErrNoSpace comes too early")
	switch m.restart {
	case "close":
		w = w.reopen()
	case "kill":
		w = w.on(w.disk.Kill())
	}
	w.empty("busy")
	w.freesItself(m.disk)
	w = w.reopen()
	for name, lsn := range last {
		w.hasNumbered(name, m.record, lsn)
	}
}

func TestAppendsKeepTheRoomWhileTheCleanerLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := onDiskOf(t, mib, wal.Options{SegmentSize: 64 * kib})
		resume := w.byHand()
		for range 88 {
			w.ok(w.addNumbered("quiet", 100, 4*kib))
		}
		w.fillDisk(4 * kib)
		resume()
		w.empty("busy")
		w.freesItself(mib)
	})
}

// filledToKeepFree returns a closed set that has left only KeepFree free, as earlier releases did.
func filledToKeepFree(t *testing.T, disk int64, quiet int) *world {
	w := onDiskOf(t, disk, wal.Options{})
	inner.Of(w.log).SuspendRaise()
	for range quiet / (64 * kib) {
		w.ok(w.addNumbered("quiet", 16*kib, 65*kib))
	}
	w.fillDisk(256 * kib)
	return w.reopen()
}

func TestSetThatKeptNoRoomFreesItselfInSmallRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := filledToKeepFree(t, 100*mib, 4*mib)
		w.empty("busy")
		w.freesItself(100 * mib)
		w.hasNumbered("quiet", 16*kib, 256)
	})
}

func TestSetWithoutRoomSaysHowMuchItLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disk = 120 * mib
		w := filledToKeepFree(t, disk, 30*mib)
		w.empty("busy")
		time.Sleep(mostPause)
		require.ErrorIs(t, w.Reclaim(never), wal.ErrNoSpace)
		advice := regexp.MustCompile(`free (\d+) bytes on its disk`).FindStringSubmatch(fmt.Sprint(w.Stats().ReclaimErr))
		require.NotNil(t, advice, w.Stats().ReclaimErr)
		lacks, _ := strconv.ParseInt(advice[1], 10, 64)
		require.Less(t, lacks, int64(6*mib))
		w.disk.SetLimit(disk + lacks)
		w.freesItself(disk)
	})
}

func TestSetFreesADiskThatAnotherProgramHasNearlyFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := onDiskOf(t, 100*mib, wal.Options{})
		for range 100 {
			w.ok(w.addNumbered("quiet", 1000, 20*kib))
			w.ok(w.addNumbered("busy", 1000, 200*kib))
		}
		synctest.Wait()
		other, err := w.disk.OpenFile("other", os.O_RDWR|os.O_CREATE, 0o666)
		w.ok(err)
		w.ok(second(other.WriteAt([]byte{1}, 100*mib-w.disk.Used()-64*kib)))
		w.fillDisk(0)
		w.empty("busy")
		w.freesItself(40 * mib)
		w.hasNumbered("quiet", 1000, 1900)
	})
}

// fullOfDead returns a full set with four segments of live records at its start. free makes all others dead.
func fullOfDead(t *testing.T) (w *world, free func()) {
	w = onDiskOf(t, mib, wal.Options{SegmentSize: 64 * kib})
	for range 30 {
		w.ok(w.addNumbered("quiet", 1000, 8*kib))
	}
	w.fillDisk(0)
	busy := w.add("busy")
	return w, func() {
		_ = busy.TruncateFront(busy.LastLSN() + 1) // a kill may come first
		time.Sleep(mostPause)
	}
}

func TestPowerLossDuringAReliefLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, free := fullOfDead(t)
		w.crashesDuring(free, func(after *world) { after.hasNumbered("quiet", 1000, 210) })
	})
}

func TestReliefGoesOnAfterAKill(t *testing.T) {
	for at, killed := 1, true; killed; at += scale.Pick(t, 7, 3, 1, 1) {
		synctest.Test(t, func(t *testing.T) {
			w, free := fullOfDead(t)
			w.disk.KillAt(at)
			free()
			killed = w.disk.Killed()
			w = w.on(w.disk.Kill())
			w.empty("busy")
			w.freesItself(mib)
			w.hasNumbered("quiet", 1000, 210)
		})
	}
}

func TestSetOnASmallDiskReclaimsBeforeAppendsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := onDiskOf(t, 20*mib, wal.Options{})
		w.ok(w.addNumbered("quiet", 1000, mib))
		for range 200 {
			w.ok(w.addNumbered("busy", 16*kib, 256*kib))
			w.empty("busy")
			synctest.Wait()
		}
	})
}

func TestSmallDiskTakesARecordThatItCouldNotMove(t *testing.T) {
	w := onDiskOf(t, 30*mib, wal.Options{})
	w.ok(w.addNumbered("large", 16*mib, 0))
	w.ok(w.addNumbered("small", 1000, mib))
}
