package fuzz_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// checkpointFiles returns the files of a checkpoint in dir.
func checkpointFiles(t *testing.T, fsys vfs.FS, dir string) map[string][]byte {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	files := map[string][]byte{}
	for _, name := range names {
		file, err := fsys.Open(filepath.Join(dir, name), vfs.ReadOnly)
		require.NoError(t, err)
		info, err := file.Stat()
		require.NoError(t, err)
		data := make([]byte, info.Size)
		_, _ = file.ReadAt(data, 0)
		require.NoError(t, file.Close())
		files[name] = data
	}
	return files
}

// checkpoints returns the files of several checkpoints. One has no record, one ends in the middle
// of a segment, and one has segments after its end.
//
// The log runs in a bubble. After a pause it would write a mark, and the segments would end elsewhere.
func checkpoints(t *testing.T) (list []map[string][]byte) {
	bubble(t, 'c', func(t *testing.T) { list = takeCheckpoints(t) })
	return list
}

func takeCheckpoints(t *testing.T) (list []map[string][]byte) {
	fsys := memfs.NewMem()
	l, err := wal.Open("log", &wal.Options{FS: fsys, SegmentSize: wal.MinSegmentSize})
	require.NoError(t, err)
	appendTo := func(n int) {
		for range n {
			_, err := l.Append(make([]byte, 100))
			require.NoError(t, err)
		}
	}
	take := func() map[string][]byte {
		dir := fmt.Sprint("copy", len(list))
		_, err := l.Checkpoint(dir)
		require.NoError(t, err)
		list = append(list, checkpointFiles(t, fsys, dir))
		return list[len(list)-1]
	}
	take()
	appendTo(100)
	require.NoError(t, l.TruncateFront(40))
	older := take()
	require.NoError(t, l.TruncateBack(l.LastLSN()-5))
	take()
	appendTo(100)
	newer := take()
	list = append(list, map[string][]byte{})
	for name, data := range newer {
		list[4][name] = data
	}
	list[4][segment.FrontName] = older[segment.FrontName]
	require.NoError(t, l.Close())
	return list
}

// TestDecodersAgreeOnCheckpoints compares them on whole checkpoints and on damaged ones.
func TestDecodersAgreeOnCheckpoints(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for i, files := range checkpoints(t) {
		sound, refused := 0, 0
		names := slices.Collect(func(yield func(string) bool) {
			for name := range files {
				if _, ok := segment.ParseName(name); ok && !yield(name) {
					return
				}
			}
		})
		slices.Sort(names)
		for n := range scale.Pick(t, 20, 200, 5000, 100_000) {
			now := map[string][]byte{}
			for name, data := range files {
				now[name] = data
			}
			if n > 0 && len(names) > 0 {
				name := names[rng.IntN(len(names))]
				data := slices.Clone(files[name])
				switch at := rng.IntN(len(data)); n % 4 {
				case 0:
					data = data[:at]
				case 1:
					clear(data[at:min(at+512, len(data))])
				default:
					data[at] ^= byte(1 << rng.IntN(8))
				}
				now[name] = data
			}
			if agreeOn(t, now) {
				sound++
			} else {
				refused++
			}
		}
		t.Logf("checkpoint %d: %d sound, %d refused", i, sound, refused)
		require.Positive(t, sound)
	}
}

// diskOf returns a disk with these files in the log's directory.
func diskOf(t *testing.T, files map[string][]byte) *memfs.Mem {
	t.Helper()
	fsys := memfs.NewMem()
	require.NoError(t, fsys.Mkdir(corpusDir))
	for name, data := range files {
		file, err := fsys.Create(filepath.Join(corpusDir, name))
		require.NoError(t, err)
		_, err = file.WriteAt(data, 0)
		require.NoError(t, errors.Join(err, file.Close()))
	}
	return fsys
}

// agreeOn checks that recovery and the second decoder find the same log in the files, or refuse it
// for the same segment. It returns whether they find one.
func agreeOn(t *testing.T, files map[string][]byte) bool {
	t.Helper()
	segments := map[uint64]*refdecoder.Segment{}
	for name, data := range files {
		if id, ok := segment.ParseName(name); ok {
			segments[id] = refdecoder.DecodeSegment(id, data)
		}
	}
	want := refdecoder.ReadLog(files[segment.FrontName], segments)
	p, err := recovery.Examine(recovery.Config{FS: diskOf(t, files), Dir: corpusDir, Full: true})
	require.NoError(t, err)
	var damage *segment.CorruptError
	if errors.As(firstDamage(p), &damage) {
		require.Equal(t, refdecoder.Damaged, want.Verdict, "%v", damage)
		require.Equal(t, segment.Name(want.BadID), filepath.Base(damage.Path), "%v", damage)
		return false
	}
	require.Equal(t, refdecoder.Valid, want.Verdict, "segment %d at %d", want.BadID, want.BadAt)
	require.Equal(t, [2]uint64{want.First, want.Last}, [2]uint64{uint64(p.Report.First), uint64(p.Report.Last)})
	require.Equal(t, recovery.TailClean, p.Report.Tail)
	return true
}

// TestChangedCheckpointsAreUnderstood does to checkpoints what FuzzOpenDir does to logs.
func TestChangedCheckpointsAreUnderstood(t *testing.T) {
	var list []*base
	for _, files := range checkpoints(t) {
		list = append(list, &base{mem: diskOf(t, files), files: files, names: slices.Sorted(maps.Keys(files))})
	}
	for n := range scale.Pick(t, 50, 500, 10_000, 300_000) {
		rng := rand.New(rand.NewPCG(uint64(n), 2))
		data := make([]byte, 200)
		for i := range data {
			data[i] = byte(rng.Uint32())
		}
		how := byte(rng.Uint32())
		ok := t.Run(fmt.Sprint(n), func(t *testing.T) {
			bubble(t, 'd', func(t *testing.T) {
				p := &tape{data}
				d := newDirImage(list[p.below(len(list))])
				for range rng.IntN(4) {
					editDir(p, d, list)
				}
				d.explain(t)
				openDir(t, d, how)
			})
		})
		if !ok {
			return
		}
	}
}
