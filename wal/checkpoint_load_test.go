package wal

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// records has what is known of the records of a log, by LSN.
type records struct {
	mu   sync.Mutex
	data map[LSN]string
}

// is returns an error if record lsn was seen with other data.
func (r *records) is(lsn LSN, data []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if was, known := r.data[lsn]; known && was != string(data) {
		return fmt.Errorf("record %d is %q, and was %q", lsn, data, was)
	}
	r.data[lsn] = string(data)
	return nil
}

// underLoad runs 64 goroutines that append, and one that truncates the front, until do returns.
func underLoad(t *testing.T, l *testLog, all *records, acked *atomic.Uint64, do func()) {
	var wg sync.WaitGroup
	var stop atomic.Bool
	for writer := range 64 {
		wg.Go(func() {
			for n := 0; !stop.Load() && !t.Failed(); n++ {
				data := fmt.Appendf(nil, "writer %d record %d %0*d", writer, n, n%97, 0)
				lsn, err := l.Append(data)
				if err = errors.Join(err, all.is(lsn, data)); err != nil {
					t.Error(err)
					return
				}
				for was := acked.Load(); was < uint64(lsn) && !acked.CompareAndSwap(was, uint64(lsn)); was = acked.Load() {
				}
			}
		})
	}
	wg.Go(func() {
		for !stop.Load() && !t.Failed() {
			if last := l.LastLSN(); last > 1000 {
				if err := l.TruncateFront(last - 1000); err != nil {
					t.Error(err)
				}
			}
		}
	})
	defer wg.Wait()
	defer stop.Store(true)
	do()
}

// isSoundPrefix returns an error unless dir has a sound log that ends with record last, and whose
// records are those in all.
func isSoundPrefix(fsys FS, dir string, last LSN, all *records) error {
	p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: dir, Full: true})
	if err == nil {
		err = p.Refusal()
	}
	if err != nil {
		return err
	}
	if r := p.Report; r.Tail != recovery.TailClean || r.Last != last || r.Durable != last || len(r.Removed) > 0 || r.FrontDamaged {
		return fmt.Errorf("want a sound log up to %d: %v", last, r)
	}
	l, err := Open(dir, &Options{FS: fsys, ReadOnly: true})
	if err != nil {
		return err
	}
	next := l.FirstLSN()
	for r, err := range l.Records(next) {
		if err = errors.Join(err, all.is(r.LSN, r.Data)); err != nil {
			return err
		}
		next++
	}
	if next != last+1 || l.LastLSN() != last {
		return fmt.Errorf("the records end before %d, and LastLSN is %d, want %d", next, l.LastLSN(), last)
	}
	return l.Close()
}

func TestCheckpointsUnderLoadAreSoundPrefixes(t *testing.T) {
	for name, wrap := range how {
		for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
			t.Run(fmt.Sprintf("%s, policy %d", name, policy), func(t *testing.T) {
				fsys := wrap(memfs.NewMem())
				l := open(t, Options{FS: fsys, SegmentSize: 64 << 10, Sync: policy})
				all, acked := &records{data: map[LSN]string{}}, new(atomic.Uint64)
				count := scale.Pick(t, 3, 8, 250, 2500)
				underLoad(t, l, all, acked, func() {
					for i := range count {
						for n := range 20 { // the others may not get the processor
							data := fmt.Appendf(nil, "before checkpoint %d: %d", i, n)
							lsn, err := l.Append(data)
							require.NoError(t, errors.Join(err, all.is(lsn, data)))
						}
						dir, least := fmt.Sprintf("copy %d", i%3), max(l.LastLSN(), LSN(acked.Load()))
						last, err := l.Checkpoint(dir)
						if err == nil && last < least {
							err = fmt.Errorf("the copy ends with record %d, but %d was appended before", last, least)
						}
						if err = errors.Join(err, isSoundPrefix(fsys, dir, last, all)); err != nil {
							t.Errorf("checkpoint %d: %v", i, err)
							return
						}
					}
				})
				t.Logf("%d checkpoints of a log with %d records", count, l.LastLSN())
			})
		}
	}
}

// written counts the bytes that are written to the segments in the directory copy.
func written(base FS) (FS, *atomic.Int64) {
	n := new(atomic.Int64)
	return vfs.Wrap(base, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.WriteAt && filepath.Base(filepath.Dir(c.Name)) == "copy" && !strings.HasPrefix(filepath.Base(c.Name), segment.FrontName) {
			n.Add(c.Size)
		}
		return do(int(c.Size))
	}), n
}

func TestCheckpointWritesOnlyWhatIsNew(t *testing.T) {
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			fsys, n := written(memfs.NewMem())
			l := open(t, Options{FS: wrap(fsys), SegmentSize: 256 << 10})
			appendTo := func(bytes int) {
				for range bytes >> 10 {
					require.NoError(t, second(l.Append(make([]byte, 1<<10))))
				}
			}
			appendTo(10 << 20)
			require.NoError(t, second(l.Checkpoint("copy")))
			first := n.Swap(0)
			appendTo(10 << 20 / 100)
			require.NoError(t, second(l.Checkpoint("copy")))
			again := n.Swap(0)
			t.Logf("first %d bytes, then %d, which is %.2f %%", first, again, 100*float64(again)/float64(max(1, first)))
			if name == "links" {
				require.Zero(t, first+again)
				return
			}
			require.InDelta(t, 10<<20, first, 1<<20, "no more than the log has used")
			require.Less(t, again, first/20)
			require.NoError(t, second(l.Checkpoint("copy")))
			require.Zero(t, n.Load(), "nothing is new")
		})
	}
}

// An examination beside Checkpoint, which replaces the files that it reads, finds one of the
// checkpoints.
func TestExaminationBesideACheckpointFindsOneOfThem(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(3)
	l.checkpoint("copy")
	type span struct{ first, last LSN }
	of := func(full bool) span {
		p, err := recovery.Examine(recovery.Config{FS: mem, Dir: "copy", Live: true, Full: full})
		if err = errors.Join(err, p.Refusal()); err != nil {
			t.Error(err)
		}
		return span{p.Report.First, p.Report.Last}
	}
	there, seen := map[span]bool{of(true): true}, map[span]bool{}
	var stop atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for full := false; !stop.Load() && !t.Failed(); full = !full {
			seen[of(full)] = true
		}
	})
	reader, err := Open("copy", &Options{FS: mem, ReadOnly: true})
	require.NoError(t, err)
	read, truncated := 0, 0
	wg.Go(func() {
		for !stop.Load() && !t.Failed() {
			for r, err := range reader.Records(reader.FirstLSN()) {
				switch {
				case errors.Is(err, ErrTruncated):
					truncated++
				case err != nil:
					t.Error(err)
				case string(r.Data) != text(r.LSN, 0):
					t.Errorf("record %d is %q", r.LSN, r.Data)
				default:
					read++
				}
			}
		}
	})
	for range scale.Pick(t, 20, 200, 5000, 50_000) {
		l.fillSegments(len(l.Segments()) + 2)
		l.truncateFront(l.LastLSN() - 50)
		l.checkpoint("copy")
		there[of(false)] = true
	}
	stop.Store(true)
	wg.Wait()
	require.NoError(t, reader.Close())
	require.Subset(t, slices.Collect(maps.Keys(there)), slices.Collect(maps.Keys(seen)))
	t.Logf("%d checkpoints, %d of them seen; %d records read, %d times truncated meanwhile", len(there), len(seen), read, truncated)
}
