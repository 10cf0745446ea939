package fuzz_test

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz/damage"
	"github.com/tidemark/tidemark/fuzz/refdecoder"
	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

var wreckSeed = flag.Uint64("wreck", 0, "the only seed of TestDamagedLogsAreRescuedAndRepaired; 0: as many as -scale says")

// TestDamagedLogsAreRescuedAndRepaired damages random logs at random in one to four places. Then
//
//   - Rescue finds exactly what the second decoder finds: every record and meta that verifies,
//   - no such record is lost or changed by the repairs,
//   - a second repair finds nothing to do and changes nothing, and
//   - if the log is whole after the repairs, Open succeeds and every record can be read.
func TestDamagedLogsAreRescuedAndRepaired(t *testing.T) {
	first, last := uint64(1), scale.Pick(t, uint64(50), 300, 10_000, 100_000)
	if *wreckSeed != 0 {
		first, last = *wreckSeed, *wreckSeed
	}
	whole, lossy := 0, 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWreck(t, seed)
		w.rescue(recovery.Config{FS: w.fsys, Dir: "log"})
		w.rescue(recovery.Config{FS: w.fsys, Dir: "log", Live: true}) // there is no writer
		w.repair()
		if w.opens() {
			whole++
		}
		if len(w.before) < len(w.sound) {
			lossy++
		}
		if t.Failed() {
			t.Logf("replay it with -wreck %d:\n%s", seed, strings.Join(w.did, "\n"))
		}
	}
	t.Logf("%d logs: %d had lost records, %d were whole after the repairs", last-first+1, lossy, whole)
}

// wreck is a damaged log.
type wreck struct {
	testing.TB
	fsys   vfs.FS
	sound  []refdecoder.Record // before the damage
	before []refdecoder.Record // after it, and before the repairs
	did    []string            // the damages and the repairs
	flips  int64               // the largest record in which repairs look for a flipped bit; 0: 1 KiB
}

func newWreck(t *testing.T, seed uint64) *wreck {
	r := rand.New(rand.NewPCG(seed, 2))
	log, older := randomLog(t, r)
	w := &wreck{TB: t, sound: log.Salvage()}
	for range 1 + r.IntN(4) {
		w.did = append(w.did, damage.Random(log, older, r))
	}
	w.before = log.Salvage()
	mem, err := log.Write("log")
	require.NoError(t, err)
	w.fsys = mem
	return w
}

// rescue compares Rescue with the second decoder.
func (w *wreck) rescue(cfg recovery.Config) {
	w.Helper()
	var found []refdecoder.Record
	next := wal.LSN(0) // not known yet
	for p, err := range recovery.Rescue(cfg) {
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		require.NoError(w, err)
		if next != 0 && p.Kind != recovery.PieceMeta && p.LSN != next {
			w.Errorf("Rescue goes on at LSN %d, want %d", p.LSN, next)
		}
		switch p.Kind {
		case recovery.PieceGap:
			require.Error(w, p.Why)
			next = p.Last + 1 // 0 if it is not known
			continue
		case recovery.PieceRecord:
			next = p.LSN + 1
		}
		found = append(found, refdecoder.Record{LSN: uint64(p.LSN), Meta: p.Kind == recovery.PieceMeta, More: p.More,
			Data: slices.Clone(p.Data), File: filepath.Base(p.Path), Off: p.Offset})
	}
	if got, want := listed(found), listed(w.before); got != want {
		w.Errorf("Rescue finds\n%s\nwant\n%s", got, want)
	}
}

// listed returns a line for each record and meta. It leaves out a meta that is the same as the one
// before, since each segment repeats it.
func listed(list []refdecoder.Record) string {
	var s strings.Builder
	var meta []byte
	for _, r := range list {
		switch {
		case !r.Meta:
			fmt.Fprintf(&s, "%d, %s at %d, more %t, %x\n", r.LSN, r.File, r.Off, r.More, r.Data[:min(8, len(r.Data))])
		case meta == nil || !bytes.Equal(meta, r.Data):
			fmt.Fprintf(&s, "meta %q, more %t\n", r.Data, r.More)
			meta = r.Data
		}
	}
	return s.String()
}

// repair makes all repairs, and compares what the second decoder finds before and after them.
func (w *wreck) repair() {
	w.Helper()
	w.repairAll()
	after := w.read()
	w.keeps(after.Salvage())
	did := len(w.did)
	if w.repairAll(); len(w.did) != did || !reflect.DeepEqual(after, w.read()) {
		w.Errorf("a second repair changes something")
	}
}

// keeps expects all records that verified before the repairs, except for those that a truncation had
// dropped: they were back if the opening of a segment was damaged.
func (w *wreck) keeps(after []refdecoder.Record) {
	w.Helper()
	for _, r := range w.before {
		if has(w.sound, r) && !has(after, r) {
			w.Errorf("the repairs lose record %d", r.LSN)
		}
	}
}

// has reports whether list has the record r. It is true if r is a meta.
func has(list []refdecoder.Record, r refdecoder.Record) bool {
	return r.Meta || slices.ContainsFunc(list, func(o refdecoder.Record) bool {
		return !o.Meta && o.LSN == r.LSN && bytes.Equal(o.Data, r.Data)
	})
}

func (w *wreck) read() *damage.Log {
	l, err := damage.Read(w.fsys, "log")
	require.NoError(w, err)
	return l
}

// repairAll makes the repairs that recovery finds, as "walctl repair" does.
func (w *wreck) repairAll() {
	cfg := recovery.Config{FS: w.fsys, Dir: "log"}
	for range 16 {
		repairs, err := recovery.FindRepairs(cfg, cmp.Or(w.flips, 1<<10))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, wal.ErrVersion) {
			return
		}
		require.NoError(w, err)
		if len(repairs) == 0 {
			return
		}
		for _, r := range repairs {
			w.did = append(w.did, r.String())
			if err := r.Apply(cfg, func(string, int64, []byte) error { return nil }); err != nil {
				w.Errorf("a repair fails: %v", err)
			}
		}
	}
	w.Errorf("the repairs never end")
}

// opens opens the log if it is whole now.
func (w *wreck) opens() bool {
	w.Helper()
	plan, err := recovery.Examine(recovery.Config{FS: w.fsys, Dir: "log", Full: true})
	if errors.Is(err, fs.ErrInvalid) || errors.Is(err, wal.ErrVersion) { // a name like copy.seg, or a damaged version
		return false
	}
	require.NoError(w, err)
	if !plan.Exists || plan.Refusal() != nil {
		return false
	}
	repaired := w.read().Salvage()
	l, err := wal.Open("log", reopenOptions(w.fsys))
	if err != nil {
		w.Errorf("the log is whole, but Open fails: %v", err)
		return false
	}
	for r, err := range l.Records(l.FirstLSN()) {
		if err != nil {
			w.Errorf("the log is whole, but not record %d: %v", r.LSN, err)
			break
		}
		// Open looks for a flipped bit in larger records than repairAll does.
		got := refdecoder.Record{LSN: uint64(r.LSN), Data: r.Data}
		if !has(repaired, got) && (len(l.Recovery().Flipped) == 0 || !has(w.sound, got)) {
			w.Errorf("the log is whole, but record %d is another one", r.LSN)
		}
	}
	require.NoError(w, l.Close())
	return true
}

// TestPowerLossDuringARepairLosesNothing cuts the power after each call of the repairs of randomly
// damaged logs. What verified before still does, and the repairs after that lead to the same log.
func TestPowerLossDuringARepairLosesNothing(t *testing.T) {
	images := 0
	for seed := range scale.Pick(t, uint64(10), 60, 1000, 10_000) {
		w := newWreck(t, seed)
		disk := vfs.NewCrashFrom(w.fsys.(*vfs.Mem), 512)
		w.repairAll()
		after := listed(w.read().Salvage())
		var states []*vfs.State
		w.fsys = vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if c.Op.Mutates() {
				states = append(states, disk.State())
			}
			return n, err
		})
		w.repairAll()
		for _, state := range states {
			state.Each(scale.Pick(t, 2, 4, 20, 100), seed, func(picks []int) bool {
				images++
				w.fsys = state.Image(picks)
				w.keeps(w.read().Salvage())
				w.repairAll()
				if got := listed(w.read().Salvage()); got != after {
					w.Errorf("another repair leads to\n%s\nwant\n%s", got, after)
				}
				if t.Failed() {
					t.Fatalf("seed %d: %s\n%s", seed, strings.Join(w.did, "\n"), state.Describe(picks))
				}
				return true
			})
		}
	}
	t.Logf("%d images", images)
}
