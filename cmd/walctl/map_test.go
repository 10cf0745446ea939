package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// mapData returns the output of map -json, with a line for each value.
func mapData(t *testing.T, fsys vfs.FS) string {
	r := walctl(fsys, "", "map", "-json", dir)
	require.Equal(t, result{0, r.out, ""}, r)
	var s bytes.Buffer
	require.NoError(t, json.Indent(&s, []byte(r.out), "", " "))
	return s.String()
}

func TestMapHasTheDataOfTheLog(t *testing.T) {
	for name, change := range map[string]func(t *testing.T) *memfs.Mem{
		"everything": everything,
		"torn": func(t *testing.T) *memfs.Mem {
			fsys := crashed(t, "one", "two", strings.Repeat("three", 400))
			b := read(t, fsys, path(1))
			clear(b[4416:5632]) // sectors that never reached the disk
			write(t, fsys, path(1), b)
			return fsys
		},
		"damaged": func(t *testing.T) *memfs.Mem {
			fsys := threeSegments(t)
			flip(t, fsys, path(1), "two")
			remove(t, fsys, path(2))
			zero(t, fsys, path(3), 0, 2048)
			return fsys
		},
		"empty": func(t *testing.T) *memfs.Mem {
			fsys := memfs.NewMem()
			require.NoError(t, open(t, fsys).Close())
			return fsys
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFixedWorld(t, func(t *testing.T) { golden(t, "map-"+name, mapData(t, change(t))) })
		})
	}
}

// The state on the page must be that of verify, for each kind of damage that verify knows.
func TestMapAgreesWithVerify(t *testing.T) {
	for _, v := range verdicts {
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			verify, data := walctl(v.make(t), "", "verify", dir), walctl(v.make(t), "", "map", "-json", dir)
			require.Equal(t, verify.errors, data.errors)
			if verify.errors != "" {
				require.Equal(t, exitError, data.exit)
				require.Empty(t, data.out)
				return
			}
			checkMap(t, verify, data)
		})
	}
}

// checkMap compares the output of map -json with that of verify.
func checkMap(t *testing.T, verify, data result) picture.Log {
	t.Helper()
	require.Equal(t, result{0, data.out, ""}, data)
	var l picture.Log
	require.NoError(t, json.Unmarshal([]byte(data.out), &l))
	state, _, _ := strings.Cut(verify.out, ":")
	require.Equal(t, state, string(l.State), "%s%+v", verify.out, l.Findings)
	require.Equal(t, l.State == picture.Sound, len(l.Findings) == 0, "%+v", l.Findings)
	require.True(t, slices.IsSortedFunc(l.Segments, func(a, b picture.Segment) int { return int(a.ID) - int(b.ID) }), "%s%+v", verify.out, l.Segments)
	lost, known := map[uint64]bool{}, true // two findings may concern the same record
	for _, f := range l.Findings {
		if (l.State == picture.Corrupt || l.State == picture.Unknown) && f.First > 0 {
			known = known && f.Last >= f.First
			for lsn := f.First; lsn <= f.Last; lsn++ {
				lost[lsn] = true
			}
		}
	}
	if known {
		require.EqualValues(t, l.Lost, len(lost), "%s%+v", verify.out, l.Findings)
	}
	return l
}

// Whatever is damaged, map draws it, agrees with verify, and does not call more records lost than
// there are.
func TestMapOfRandomDamage(t *testing.T) {
	corrupt := 0
	seeds := scale.Pick(t, 20, 200, 200, 200)
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		fsys := threeSegments(t)
		for range 1 + r.IntN(3) {
			names := must(fsys.List(dir))
			name := filepath.Join(dir, names[r.IntN(len(names))])
			b := read(t, fsys, name)
			if len(b) == 0 {
				continue
			}
			at := r.IntN(len(b))
			switch r.IntN(6) {
			case 0:
				b[at] ^= 1 << r.IntN(8)
				write(t, fsys, name, b)
			case 1:
				zero(t, fsys, name, at, at+512)
			case 2:
				write(t, fsys, name, b[:at])
			case 3:
				remove(t, fsys, name)
			default:
				other := path(uint64(1 + r.IntN(4)))
				require.NoError(t, fsys.Rename(name, other))
			}
		}
		verify, data, page := walctl(fsys, "", "verify", dir), walctl(fsys, "", "map", "-json", dir), walctl(fsys, "", "map", dir)
		require.Equal(t, verify.errors, data.errors, "%d", seed)
		require.Equal(t, data.exit, page.exit, "%d", seed)
		if verify.errors != "" {
			continue
		}
		l := checkMap(t, verify, data)
		require.LessOrEqual(t, l.Lost, uint64(6), "%d: %s", seed, data.out)
		if l.State == picture.Corrupt {
			corrupt++
		}
	}
	require.Greater(t, corrupt, seeds/2)
}

func TestMapWritesAPage(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := threeSegments(t)
		page := walctl(fsys, "", "map", dir)
		require.Equal(t, result{0, page.out, ""}, page)
		require.Contains(t, page.out, "<h1>The log is sound.</h1>")

		require.Equal(t, result{0, "The log is sound.\n", ""}, walctl(fsys, "", "map", "-o", "map.html", dir))
		require.Equal(t, page.out, string(read(t, fsys, "map.html")))
		again := walctl(fsys, "", "map", "-o", "map.html", dir)
		require.Equal(t, result{1, "", "walctl: create map.html: file already exists\n"}, again)
		require.Equal(t, page.out, string(read(t, fsys, "map.html")))
	})
}

func TestMapCanBeInterrupted(t *testing.T) {
	ctx, stop := context.WithCancel(context.Background())
	stop()
	var out, errs bytes.Buffer
	exit := runOn(ctx, threeSegments(t), []string{"map", dir}, strings.NewReader(""), &out, &errs)
	require.Equal(t, exitInterrupted, exit, errs.String())
	require.Empty(t, out.String())
}

// A writer may remove a segment at any time after walctl has listed the directory.
func TestMapOfALogWhoseSegmentIsRemoved(t *testing.T) {
	for at := range 4 {
		fsys := memfs.NewFaulty(threeSegments(t))
		fsys.Set(memfs.Fault{At: at, Err: fs.ErrNotExist, Match: func(c vfs.Call) bool { return c.Op == vfs.Open && c.Name == path(1) }})
		r := walctl(fsys, "", "map", dir)
		require.Equal(t, 0, r.exit, "%d: %s", at, r.errors)
		require.Contains(t, r.out, "<h1>The log is sound.</h1>", "%d", at)
	}
}

// A writer appends, rotates and truncates. That must not look like damage.
func TestMapOfALogInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l, err := wal.Open(dir, &wal.Options{SegmentSize: 8 << 10})
	require.NoError(t, err)
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for n := 0; err == nil; n++ {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			if _, err = l.Append(make([]byte, n%700)); err == nil && n%50 == 49 {
				err = l.TruncateFront(l.LastLSN() - 20)
			}
		}
		done <- err
	}()
	for range liveRounds(t) {
		var out, errs strings.Builder
		require.Equal(t, exitSound, run([]string{"map", "-json", dir}, nil, &out, &errs), errs.String())
		var log picture.Log
		require.NoError(t, json.Unmarshal([]byte(out.String()), &log))
		require.NotEqual(t, picture.Corrupt, log.State, "%+v", log.Findings)
	}
	close(stop)
	require.NoError(t, <-done)
	require.NoError(t, l.Close())
}

// The files of a checkpoint may have newer records than its FRONT names.
func TestMapEndsADamagedCheckpointWhereItsFrontDoes(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := emptyDir(t)
		l := must(wal.Open("origin", &wal.Options{FS: fsys, SegmentSize: 8 << 10}))
		appendAll(t, l, "one", "two")
		succeeds(t, fsys, "backup", "origin", dir)
		appendAll(t, l, "three")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "four")
		require.NoError(t, l.Close())
		for _, id := range []uint64{1, 2} {
			write(t, fsys, path(id), read(t, fsys, segment.Path("origin", id)))
		}
		flip(t, fsys, path(1), "one")
		var drawn picture.Log
		require.NoError(t, json.Unmarshal([]byte(mapData(t, fsys)), &drawn))
		require.EqualValues(t, 2, drawn.Segments[0].Last)
	})
}
