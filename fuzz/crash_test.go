package fuzz

import (
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// lockedReader makes a reader safe for concurrent use.
type lockedReader struct {
	mu sync.Mutex
	r  io.Reader
}

func (l *lockedReader) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Read(p)
}

// seedRandom makes the ids and salts of logs the same each time. It also lets garbage
// lie for longer than usual, of which an enumeration makes much, up to 2 GiB.
func seedRandom(t testing.TB, seed byte) {
	old := rand.Reader
	percent := debug.SetGCPercent(1600)
	limit := debug.SetMemoryLimit(2 << 30)
	t.Cleanup(func() {
		rand.Reader = old
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	})
	reseed(seed)
}

func reseed(seed byte) {
	rand.Reader = &lockedReader{r: mathrand.NewChaCha8([32]byte{seed})}
}

// execute runs fn in a bubble, with the random numbers that every script begins with.
func execute(t *testing.T, fn func() error) {
	t.Helper()
	reseed(1)
	synctest.Test(t, func(t *testing.T) {
		if err := fn(); err != nil {
			t.Error(err)
		}
	})
}

// states and nested are how many images the crash tests look at with -scale long, and
// part says which part of the scripts they take.
var (
	states = flag.Int("states", 10_000_000, "with -scale long: how many images of crashes")
	nested = flag.Int("nested", 1_000_000, "with -scale long: how many images of crashes of a recovery")
	part   = flag.String("part", "1/1", "with -scale long: i/n, the i-th of n parts of the scripts")
)

// parts returns which part of the scripts the test takes, from 0, and of how many.
func parts(t *testing.T) (i, n int) {
	t.Helper()
	_, err := fmt.Sscanf(*part, "%d/%d", &i, &n)
	require.NoError(t, err, "-part %s", *part)
	require.True(t, 0 < i && i <= n, "-part %s", *part)
	return i - 1, n
}

// rounds returns the rounds of the enumeration of all sequences, shortest first.
// Where not all are run, or not all images of a point are looked at, the limits grow
// from one pass to the next, until there are enough.
func rounds(t *testing.T) (list []Round) {
	// By length: how many scripts, 0 is all, and how many images of a point.
	type size struct{ count, images int }
	passes := scale.Pick(t,
		[][]size{{{0, 4}, {0, 3}}},
		[][]size{{{0, 16}, {0, 12}}},
		[][]size{{{0, 1 << 12}, {0, 1 << 12}, {0, 1 << 8}, {0, 24}, {600, 24}, {800, 24}}},
		[][]size{
			{{0, 1 << 15}, {0, 1 << 15}, {0, 1 << 12}, {0, 256}, {2_000, 256}, {2_000, 256}},
			{{}, {}, {0, 1 << 14}, {0, 1 << 12}, {0, 128}, {20_000, 64}},
			{{}, {}, {}, {0, 1 << 14}, {0, 1 << 11}, {0, 256}},
		})
	for _, pass := range passes {
		for length, size := range pass {
			for _, like := range Settings() {
				if size.images > 0 {
					list = append(list, Round{like, length, size.count, size.images})
				}
			}
		}
	}
	return list
}

func TestEveryCrashStateIsRecovered(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 4, 6, 48, 200))
	e.enough = scale.Pick(t, 0, 0, 0, *states)
	i, n := parts(t)
	for j, s := range Scripts(scale.Pick(t, 0, 60, 190, 2_000)) {
		if j%scale.Pick(t, 29, 2, 1, 1) == 0 && j%n == i {
			e.run(t, s)
		}
	}
	e.check(t)
	t.Logf("%d of the scripts drawn at random", e.scripts)
	for _, r := range rounds(t) {
		before, scripts := e.checker.Images(), e.scripts
		e.perPoint = r.Images
		for s := range r.Scripts(i, n) {
			e.run(t, s)
		}
		e.check(t)
		if e.done() {
			break
		}
		t.Logf("%d of %d sequences of %d operations, unit %d, policy %v, at most %d images of a point: %d new ones",
			e.scripts-scripts, r.All(), r.Length, r.Like.Unit, r.Like.Options.Sync, r.Images, e.checker.Images()-before)
	}
	e.report(t)
	e.reaches(t, "@F", "@G", "@H", "@I", "@K", "@O", "@P")
	require.GreaterOrEqual(t, e.scripts, scale.Pick(t, 80, 200, 200, 200))
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 400, 3_000, 350_000, *states))
}

func TestOperationsOfEachKindSurviveEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 2, 6, 18, 150))
	for _, s := range KindScripts(scale.Pick(t, "d", "ak", Kinds+"dk", Operations)) {
		e.run(t, s)
	}
	e.check(t)
	e.report(t)
	require.GreaterOrEqual(t, e.checker.Images(), 2*len(oracle.Kinds()))
}

func TestReclaimSurvivesEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 2, 6, 40, 400))
	for i, s := range ReclaimScripts() {
		if i%scale.Pick(t, 4, 1, 1, 1) == 0 {
			e.run(t, s)
		}
	}
	e.check(t)
	e.report(t)
	require.GreaterOrEqual(t, e.checker.Images(), 20)
}

func TestTruncateSavedSurvivesEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 2, 4, 12, 40))
	for i, s := range SavedScripts() {
		if i%scale.Pick(t, 21, 7, 3, 1) == 0 {
			e.run(t, s)
		}
	}
	e.check(t)
	e.report(t)
	e.reaches(t, "@G")
}

// TestLargeRecordsSurviveEveryCrash is about records that are larger than a segment.
func TestLargeRecordsSurviveEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 3, 4, 40, 400))
	for i, s := range LargeScripts() {
		if i%scale.Pick(t, 8, 8, 1, 1) == 0 {
			e.run(t, s)
		}
	}
	e.check(t)
	e.report(t)
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 20, 30, 2_500, 15_000))
}

// TestFilesThatAreUsedAgainSurviveEveryCrash is about segments in files that have the bytes
// of others.
func TestFilesThatAreUsedAgainSurviveEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 4, 12, 96, 1000))
	for i, s := range ReuseScripts() {
		if i%scale.Pick(t, 8, 4, 1, 1) != 0 {
			continue
		}
		execute(t, func() error {
			r := NewRun(s, memfs.NewCrash(s.Unit), oracle.NewHistory(oracle.View{First: 1}))
			err := r.All()
			if err == nil && reused(t, r.Disk) == 0 {
				t.Errorf("%v uses no file again", s)
			}
			return err
		})
		e.run(t, s)
	}
	e.check(t)
	e.report(t)
	e.reaches(t, "@F", "@G", "@H", "@I", "@O")
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 100, 500, 5_000, 30_000))
}

// TestOtherDisksSurviveEveryCrash is about a process that has few descriptors, so that files are
// closed and opened again all the time, and about disks that copy on write.
func TestOtherDisksSurviveEveryCrash(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 3, 12, 48, 600))
	for i, s := range slices.Concat(ReuseScripts(), Scripts(0)) {
		if i%scale.Pick(t, 48, 24, 4, 1) == 0 {
			s.Few = true
			e.run(t, s)
			s.Few, s.Copies = false, true
			e.run(t, s)
		}
	}
	e.check(t)
	e.report(t)
	e.reaches(t, "@F", "@G", "@H", "@I", "@O")
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 100, 500, 5_000, 50_000))
}

// reused returns how many segments of the log are in files that were segments before.
func reused(t *testing.T, fsys vfs.FS) (n int) {
	names, err := fsys.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		id, ok := segment.ParseName(name)
		if !ok {
			continue
		}
		file, err := fsys.Open(filepath.Join(dir, name), vfs.ReadOnly)
		require.NoError(t, err)
		h, err := segment.ReadHeader(file, name, id)
		require.NoError(t, err)
		require.NoError(t, file.Close())
		if h.Reused() {
			n++
		}
	}
	return n
}

func TestSequencesAreAllThereAre(t *testing.T) {
	for length, all := range []int{1, 11, 121, 1_331, 14_641, 161_051}[:scale.Pick(t, 5, 6, 6, 6)] {
		r := Round{Length: length}
		require.Equal(t, all, r.All())
		seen := map[string]bool{}
		for part := range 3 {
			for s := range r.Scripts(part, 3) {
				if len(s.Ops) != length || strings.Trim(s.Ops, Kinds) != "" {
					t.Fatalf("%q is no sequence of %d operations", s.Ops, length)
				}
				seen[s.Ops] = true
			}
		}
		require.Equal(t, all, len(seen))

		r.Count = 100
		clear(seen)
		for s := range r.Scripts(0, 1) {
			seen[s.Ops] = true
		}
		require.Equal(t, min(all, 100), len(seen))
	}
	for _, kind := range []byte(Kinds) {
		require.Contains(t, Operations, string(kind))
	}
}

// reaches fails t unless some image reached each of these rows of the decision
// table, and none a row that refuses.
func (e *enumeration) reaches(t *testing.T, rows ...string) {
	t.Helper()
	for _, row := range rows {
		require.Positive(t, e.checker.Rows()[row], "row %s was not reached", row)
	}
	for _, row := range []string{"@A", "@B", "@C", "@D", "@E", "@J", "@N"} {
		require.Zero(t, e.checker.Rows()[row], "row %s was reached", row)
	}
}

// pass lets time pass, on the clock of the bubble.
func pass(d time.Duration) { time.Sleep(d) }
