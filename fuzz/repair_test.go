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

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/damage"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

var damageSeed = flag.Uint64("damage-seed", 0, "the only seed of TestDamagedLogsAreRescuedAndRepaired; 0: as many as -scale says")

// TestDamagedLogsAreRescuedAndRepaired damages random logs at random in one to four places. Then
//
//   - Rescue finds exactly what the second decoder finds: every record and meta that verifies,
//   - no such record is lost or changed by the repairs,
//   - a second repair finds nothing to do and changes nothing, and
//   - if the log is whole after the repairs, Open succeeds and every record can be read.
func TestDamagedLogsAreRescuedAndRepaired(t *testing.T) {
	first, last := uint64(1), scale.Pick(t, uint64(15), 300, 10_000, 100_000)
	if *damageSeed != 0 {
		first, last = *damageSeed, *damageSeed
	}
	whole, lossy := 0, 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		d := newDamagedLog(t, seed)
		d.rescue(recovery.Config{FS: d.fsys, Dir: "log"})
		d.rescue(recovery.Config{FS: d.fsys, Dir: "log", Live: true}) // there is no writer
		d.repair()
		if d.opens() {
			whole++
		}
		if len(d.before) < len(d.sound) {
			lossy++
		}
		if t.Failed() {
			t.Logf("replay it with -damage-seed %d:\n%s", seed, strings.Join(d.did, "\n"))
		}
	}
	t.Logf("%d logs: %d had lost records, %d were whole after the repairs", last-first+1, lossy, whole)
}

// damagedLog is a log that a test has damaged, and then rescues and repairs.
type damagedLog struct {
	testing.TB
	fsys   vfs.FS
	sound  []refdecoder.Record // before the damage
	before []refdecoder.Record // after it, and before the repairs
	did    []string            // the damages and the repairs
	flips  int64               // the largest record in which repairs look for a flipped bit; 0: 1 KiB
}

func newDamagedLog(t *testing.T, seed uint64) *damagedLog {
	r := rand.New(rand.NewPCG(seed, 2))
	log, older := randomLog(t, r)
	d := &damagedLog{TB: t, sound: log.Salvage()}
	for range 1 + r.IntN(4) {
		d.did = append(d.did, damage.Random(log, older, r))
	}
	d.before = log.Salvage()
	mem, err := log.Write("log")
	require.NoError(t, err)
	d.fsys = mem
	return d
}

// rescue compares Rescue with the second decoder.
func (d *damagedLog) rescue(cfg recovery.Config) {
	d.Helper()
	var found []refdecoder.Record
	next := wal.LSN(0) // not known yet
	for p, err := range recovery.Rescue(cfg) {
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		require.NoError(d, err)
		if next != 0 && p.Kind != recovery.PieceMeta && p.LSN != next {
			d.Errorf("Rescue goes on at LSN %d, want %d", p.LSN, next)
		}
		switch p.Kind {
		case recovery.PieceGap:
			require.Error(d, p.Why)
			next = p.Last + 1 // 0 if it is not known
			continue
		case recovery.PieceRecord:
			next = p.LSN + 1
		}
		found = append(found, refdecoder.Record{LSN: uint64(p.LSN), Meta: p.Kind == recovery.PieceMeta, More: p.More,
			Data: slices.Clone(p.Data), File: filepath.Base(p.Path), Off: p.Offset})
	}
	if got, want := listed(found), listed(d.before); got != want {
		d.Errorf("Rescue finds\n%s\nwant\n%s", got, want)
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
func (d *damagedLog) repair() {
	d.Helper()
	d.repairAll()
	after := d.read()
	d.keeps(after.Salvage())
	did := len(d.did)
	if d.repairAll(); len(d.did) != did || !reflect.DeepEqual(after, d.read()) {
		d.Errorf("a second repair changes something")
	}
}

// keeps expects all records that verified before the repairs, except for those that a truncation had
// dropped: they were back if the opening of a segment was damaged.
func (d *damagedLog) keeps(after []refdecoder.Record) {
	d.Helper()
	for _, r := range d.before {
		wasLive := slices.ContainsFunc(d.sound, func(o refdecoder.Record) bool { // the offset tells two empty records apart
			return !o.Meta && o.LSN == r.LSN && o.Off == r.Off && bytes.Equal(o.Data, r.Data)
		})
		if wasLive && !has(after, r) {
			d.Errorf("the repairs lose record %d", r.LSN)
		}
	}
}

// has reports whether list has the record r. It is true if r is a meta.
func has(list []refdecoder.Record, r refdecoder.Record) bool {
	return r.Meta || slices.ContainsFunc(list, func(o refdecoder.Record) bool {
		return !o.Meta && o.LSN == r.LSN && bytes.Equal(o.Data, r.Data)
	})
}

func (d *damagedLog) read() *damage.Log {
	l, err := damage.Read(d.fsys, "log")
	require.NoError(d, err)
	return l
}

// repairAll makes the repairs that recovery finds, as "walctl repair" does.
func (d *damagedLog) repairAll() {
	cfg := recovery.Config{FS: d.fsys, Dir: "log"}
	for range 16 {
		repairs, err := recovery.FindRepairs(cfg, cmp.Or(d.flips, 1<<10))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, wal.ErrVersion) {
			return
		}
		require.NoError(d, err)
		if len(repairs) == 0 {
			return
		}
		for _, r := range repairs {
			d.did = append(d.did, r.String())
			if err := r.Apply(cfg, func(string, int64, []byte) error { return nil }); err != nil {
				d.Errorf("a repair fails: %v", err)
			}
		}
	}
	d.Errorf("the repairs never end")
}

// opens opens the log if it is whole now.
func (d *damagedLog) opens() bool {
	d.Helper()
	plan, err := recovery.Examine(recovery.Config{FS: d.fsys, Dir: "log", Full: true})
	if errors.Is(err, fs.ErrInvalid) || errors.Is(err, wal.ErrVersion) { // a name like copy.seg, or a damaged version
		return false
	}
	require.NoError(d, err)
	if !plan.Exists || plan.Refusal() != nil {
		return false
	}
	repaired, sound := inPlain(d, d.read().Salvage()), inPlain(d, d.sound)
	l, err := wal.Open("log", &wal.Options{FS: d.fsys, SegmentSize: wal.MinSegmentSize, Codec: fuzz.Codec})
	if err != nil {
		d.Errorf("the log is whole, but Open fails: %v", err)
		return false
	}
	for r, err := range l.Records(l.FirstLSN()) {
		if err != nil {
			d.Errorf("the log is whole, but not record %d: %v", r.LSN, err)
			break
		}
		// Open looks for a flipped bit in larger records than repairAll does.
		got := refdecoder.Record{LSN: uint64(r.LSN), Data: r.Data}
		if !has(repaired, got) && (len(l.Recovery().Flipped) == 0 || !has(sound, got)) {
			d.Errorf("the log is whole, but record %d is another one", r.LSN)
		}
	}
	require.NoError(d, l.Close())
	return true
}

// TestPowerLossDuringARepairLosesNothing cuts the power after each call of the repairs of randomly
// damaged logs. What verified before still does, and the repairs after that lead to the same log.
func TestPowerLossDuringARepairLosesNothing(t *testing.T) {
	images := 0
	for seed := range scale.Pick(t, uint64(3), 60, 1000, 10_000) {
		d := newDamagedLog(t, seed)
		disk := memfs.NewCrashFrom(d.fsys.(*memfs.Mem), 512)
		d.repairAll()
		after := listed(d.read().Salvage())
		var states []*memfs.State
		d.fsys = vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if c.Op.Mutates() {
				states = append(states, disk.State())
			}
			return n, err
		})
		d.repairAll()
		for _, state := range states {
			state.Each(scale.Pick(t, 2, 4, 20, 100), seed, func(picks []int) bool {
				images++
				d.fsys = state.Image(picks)
				d.keeps(d.read().Salvage())
				d.repairAll()
				if got := listed(d.read().Salvage()); got != after {
					d.Errorf("another repair leads to\n%s\nwant\n%s", got, after)
				}
				if t.Failed() {
					t.Fatalf("seed %d: %s\n%s", seed, strings.Join(d.did, "\n"), state.Describe(picks))
				}
				return true
			})
		}
	}
	t.Logf("%d images", images)
}
