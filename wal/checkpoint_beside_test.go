package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// These tests make checkpoints of a read-only log, beside the writer.

// checkpointBeside makes a checkpoint of the log as another process would. The copy must have all
// appends so far.
func (l *testLog) checkpointBeside(dir string) view.View {
	l.t.Helper()
	beside := l.view()
	defer beside.close()
	return beside.checkpoint(dir)
}

type step func(l *testLog)

func fills(n int) []step {
	return slices.Repeat([]step{func(l *testLog) { l.fill(1) }}, n)
}

func metas(meta string) step { return func(l *testLog) { l.setMeta(meta) } }

// changesBeside are changes of a log, each in steps that are atomic.
var changesBeside = []struct {
	name  string
	steps []step
}{
	{"nothing", nil},
	{"meta", []step{metas("1")}},
	{"append", fills(3)},
	{"rotate", []step{func(l *testLog) { require.NoError(l.t, l.Rotate()) }}},
	{"append to many segments", fills(100)},
	{"truncate front", []step{func(l *testLog) { l.truncateFront(l.LastLSN() - 20) }}},
	{"truncate back", []step{metas("2"), func(l *testLog) { l.truncateBack(l.LastLSN() - 1) }}},
	{"truncate back far", append(fills(10), func(l *testLog) { l.truncateBack(l.LastLSN() - 25) })},
	{"open again", []step{func(l *testLog) { l.reopen() }}},
	{"append after open", fills(1)},
	{"truncate all", []step{func(l *testLog) { l.truncateFront(l.LastLSN() + 1) }}},
	{"reset", []step{metas("3"), func(l *testLog) { l.reset(50) }}},
	{"append after reset", fills(50)},
}

// The program that writes the log and others may bring the same checkpoint up to date.
func TestCheckpointBesideTheWriter(t *testing.T) {
	t.Parallel()
	for _, policy := range sample(t, 2, []SyncPolicy{SyncNone, SyncAlways}) {
		everywhere(t, Options{SegmentSize: small, FirstLSN: 7, Sync: policy}, func(t *testing.T, l *testLog) {
			dir := filepath.Dir(l.dir)
			for i, c := range changesBeside {
				for _, do := range c.steps {
					do(l)
				}
				for _, name := range []string{"copy", "copy", fmt.Sprint("new copy ", i)} {
					copied := filepath.Join(dir, name)
					l.isCheckpoint(copied, l.checkpointBeside(copied))
				}
				want := l.checkpointBeside(filepath.Join(dir, "last"))
				require.Equal(t, want, viewAt(t, l.fs, filepath.Join(dir, fmt.Sprint("new copy ", i)), Options{SegmentSize: small}))
				both := filepath.Join(dir, "by both")
				l.isCheckpoint(both, l.checkpointBeside(both))
				l.isCheckpoint(both, l.checkpoint(both))
			}
		})
	}
}

// TestCheckpointBesideEachChange lets the writer change the log before each call of a checkpoint.
// The copy is the log as it was at one moment.
func TestCheckpointBesideEachChange(t *testing.T) {
	t.Parallel()
	old := memfs.NewMem()
	l := open(t, Options{FS: old, SegmentSize: small}).fill(60)
	l.checkpointBeside("copy")
	l.fill(60).truncateFront(40)
	l.close()
	for name, wrap := range how {
		for i, c := range changesBeside {
			t.Run(name+", "+c.name, func(t *testing.T) {
				every, seen := scale.Pick(t, 80, 20, 1, 1), map[int]bool{}
				for at, reached := i%every, true; reached; at += every {
					l.Log, l.t, l.opts.FS = nil, t, old.Clone()
					l.fs, l.life, l.want = l.opts.FS, 1, map[LSN]string{}
					l.openAgain().fill(3)
					moments := []view.View{first(viewOf(l.Log))}
					calls := 0
					fsys := vfs.Wrap(wrap(l.fs), func(call vfs.Call, run func(int) (int, error)) (int, error) {
						if calls++; calls == at+1 {
							for _, do := range c.steps {
								do(l)
								moments = append(moments, first(viewOf(l.Log)))
							}
							l.settle()
						}
						return run(int(call.Size))
					})
					beside, err := Open("log", &Options{FS: fsys, ReadOnly: true})
					require.NoError(t, err)
					last, err := beside.Checkpoint("copy")
					require.NoError(t, err, "change before call %d", at)
					require.NoError(t, beside.Close())
					reached = calls > at
					got := viewAt(t, l.fs, "copy", Options{ReadOnly: true})
					require.Equal(t, got.Last(), last)
					was := slices.IndexFunc(moments, got.Equal)
					require.GreaterOrEqual(t, was, 0, "change before call %d: the copy has records %d to %d", at, got.First, last)
					l.isCheckpoint("copy", got)
					seen[was] = true
					l.close()
				}
				t.Logf("%d moments seen", len(seen))
			})
		}
	}
}

func TestCheckpointsBesideAWriterUnderLoadAreSoundPrefixes(t *testing.T) {
	for name, wrap := range how {
		for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
			t.Run(fmt.Sprintf("%s, policy %d", name, policy), func(t *testing.T) {
				fsys := wrap(vfs.OS())
				dir := t.TempDir()
				l := openAt(t, filepath.Join(dir, "log"), Options{FS: fsys, SegmentSize: 64 << 10, Sync: policy})
				all, acked := &records{data: map[LSN]string{}}, new(atomic.Uint64)
				count := scale.Pick(t, 2, 4, 100, 1000)
				underLoad(t, l, all, acked, func() {
					for i := range count {
						beside, err := Open(l.dir, &Options{FS: fsys, ReadOnly: true})
						require.NoError(t, err)
						copied, least := filepath.Join(dir, fmt.Sprint("copy ", i%3)), LSN(acked.Load())
						last, err := beside.Checkpoint(copied)
						if err == nil && last < least {
							err = fmt.Errorf("the copy ends with record %d, but %d was appended before", last, least)
						}
						if err = errors.Join(err, isSoundPrefix(fsys, copied, last, all), beside.Close()); err != nil {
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

// The writer runs on, so a crash may also take records from the log that the copy has.
func TestCrashLeavesTheOldCheckpointOrTheNewOneOfAReadOnlyLog(t *testing.T) {
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: disk, SegmentSize: small}).fillSegments(3)
			l.setMeta("m")
			var old *view.View
			refused := 0
			for round, policy := range []SyncPolicy{SyncAlways, SyncNone, SyncInterval} {
				l.close()
				l.opts.Sync = policy
				l.openAgain().fill(50)
				now := view.View{}
				images := crashes(t, disk, scale.Pick(t, 1, 1, 10, 100), func(fsys FS, returned func()) {
					beside := l.viewOn(wrap(fsys))
					now = beside.checkpoint("copy")
					returned()
					beside.close()
				}, func(img *memfs.Mem, done bool) {
					if done {
						isOneOf(t, img, "copy", &now)
						return
					}
					isOneOf(t, img, "copy", old, &now)
					left := viewAt(t, img, "log", Options{SegmentSize: small}) // repairs the log
					beside, err := Open("log", &Options{FS: wrap(img), ReadOnly: true})
					require.NoError(t, err)
					if _, err = beside.Checkpoint("copy"); err != nil {
						require.ErrorIs(t, err, fs.ErrExist)
						require.Less(t, left.Last(), now.Last(), "only the copy has these records")
						isOneOf(t, img, "copy", old, &now)
						refused++
					} else {
						isOneOf(t, img, "copy", &left)
					}
					require.NoError(t, beside.Close())
				})
				t.Logf("checkpoint %d: %d images, %d refused", round+1, images, refused)
				old = &now
				l.fill(50).fillSegments(3)
				l.truncateFront(l.FirstLSN() + 60)
			}
		})
	}
}

// The writer could not seal a file that has another name, and would append to it.
func TestCheckpointBesideTheWriterLeavesItsFilesAlone(t *testing.T) {
	fsys, n := written(memfs.NewMem())
	l := open(t, Options{FS: fsys, SegmentSize: small}).fillSegments(4)
	l.settle()
	for range 3 {
		l.checkpointBeside("copy")
		active, sealed := l.Segments()[len(l.Segments())-1], 0
		require.LessOrEqual(t, n.Swap(0), active.Size, "only the active segment is copied")
		was := filesIn(t, fsys, "copy")
		l.fillSegments(len(l.Segments()) + 2)
		l.settle()
		require.Equal(t, was, filesIn(t, fsys, "copy"))
		for _, s := range l.Segments() {
			if s.Sealed {
				sealed++
			}
		}
		require.Equal(t, len(l.Segments())-1, sealed)
	}
}

// After a failed write to the disk, the page cache may lose bytes that were read before.
func TestCheckpointVerifiesWhatItCopiesBesideTheWriter(t *testing.T) {
	for _, times := range []int{1, 1000} {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(3)
		old := l.checkpointBeside("copy")
		want := first(viewOf(l.fill(5).Log))
		active := filepath.Base(l.Segments()[len(l.Segments())-1].Path)
		flip := func() {
			file, err := mem.Open("log/"+active, vfs.ReadWrite)
			require.NoError(t, err)
			b := make([]byte, 1)
			require.NoError(t, second(file.ReadAt(b, 4500)))
			b[0] ^= 1
			require.NoError(t, errors.Join(second(file.WriteAt(b, 4500)), file.Close()))
		}
		left, flipped := times, false
		beside := l.viewOn(vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			isCopy := strings.HasSuffix(c.Name, segment.TempPath(filepath.Join("copy", active)))
			if isCopy && c.Op == vfs.Create && left > 0 || flipped && isCopy && (c.Op == vfs.Rename || c.Op == vfs.Remove) {
				flip()
				flipped = !flipped
				left--
			}
			return do(int(c.Size))
		}))
		last, err := beside.Checkpoint("copy")
		require.Less(t, left, times)
		if times == 1 {
			require.NoError(t, err)
			require.Equal(t, want.Last(), last)
			l.isCheckpoint("copy", want)
		} else {
			require.ErrorIs(t, err, ErrCorrupt)
			l.isCheckpoint("copy", old)
		}
	}
}

func TestCloseEndsACheckpointBesideAWriterThatChangesTheLog(t *testing.T) {
	mem := memfs.NewMem()
	open(t, Options{FS: mem}).fill(5)
	tries, copies, closed := 0, false, make(chan error, 1)
	var beside *Log
	beside, err := Open("log", &Options{ReadOnly: true, FS: vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		copies = copies || c.Name == "copy" // before that, Checkpoint may list the log to learn its kind
		if !copies || c.Op != vfs.List || c.Name != "log" {
			return do(int(c.Size))
		}
		if tries++; tries == 2 {
			go func() { closed <- beside.Close() }()
			<-beside.copying.quit
		}
		return 0, fmt.Errorf("change %d", tries)
	})})
	require.NoError(t, err)
	_, err = beside.Checkpoint("copy")
	require.ErrorIs(t, err, ErrClosed)
	require.Equal(t, 2, tries)
	require.NoError(t, <-closed)
}

// The writer notes in the meta that it needs no old record, and then drops them. It does so before
// each call of a read-only Open, and of a checkpoint.
func TestFrontBesideAWriterIsNeverNewerThanTheEnd(t *testing.T) {
	t.Parallel()
	for _, mode := range []RecoveryMode{Strict, PointInTime} {
		for _, rotates := range []bool{false, true} {
			for at, calls := 1, 1; at <= calls; at += scale.Pick(t, 3, 1, 1, 1) {
				l := open(t, Options{SegmentSize: small, Sync: SyncNone}).fillSegments(2)
				cut := l.Segments()[1].First
				calls = 0
				beside, err := Open(l.dir, &Options{ReadOnly: true, Recovery: mode, FS: intercept(l.fs, func(vfs.Call) error {
					if calls++; calls == at {
						if rotates {
							require.NoError(t, l.Rotate())
						}
						l.setMeta("dropped")
						l.truncateFront(cut)
						l.settle()
					}
					return nil
				})})
				require.NoError(t, err)
				opened := beside.chain.First.Load() < cut || beside.chain.Meta.Load() != nil
				require.NoError(t, errors.Join(second(beside.Checkpoint("copy")), beside.Close()))
				copied, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: "copy"})
				require.NoError(t, err)
				require.True(t, opened && (copied.Front.First < cut || copied.Meta != nil),
					"the front is newer than the meta: mode %d, rotates %v, call %d, in Open %v", mode, rotates, at, !opened)
				l.close()
			}
		}
	}
}
