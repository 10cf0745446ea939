package fuzz_test

import (
	"cmp"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/damage"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// randomLog returns a log that random operations have written, with ends of the process and full disks
// among them. In a third of the logs the power failed at some call, and the last writes may be there
// in part. Others are a checkpoint. older has the files as they were earlier.
func randomLog(t testing.TB, r *rand.Rand) (log, older *damage.Log) {
	const letters = "aaaAAAvvvmmmrrrr" + fuzz.Operations
	ops := make([]byte, 10+r.IntN(30))
	for i := range ops {
		ops[i] = letters[r.IntN(len(letters))]
	}
	s := fuzz.Script{Ops: string(ops), From: len(ops) + 2, Seed: r.Uint64()}
	s.Options.SegmentSize = 8 << 10
	s.Options.Sync = []wal.SyncPolicy{wal.SyncAlways, wal.SyncAlways, wal.SyncNone}[r.IntN(3)]
	calls, early, crash := 0, r.IntN(10*len(ops)), r.IntN(30*len(ops))
	synctest.Test(t.(*testing.T), func(t *testing.T) {
		disk := memfs.NewCrash(512)
		s.Break = func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if calls++; calls == early {
				older = imageOf(t, disk.State(), "log", 0)
			}
			if calls == crash {
				log = imageOf(t, disk.State(), "log", r.Uint64())
			}
			return n, err
		}
		run := fuzz.NewRun(s, disk, oracle.NewHistory(oracle.View{First: 1}))
		defer run.End()
		require.NoError(t, run.Go())
		if log == nil && r.IntN(6) == 0 {
			_, err := run.Log.Checkpoint("copy")
			require.NoError(t, err)
			log = imageOf(t, disk.State(), "copy", 0)
		}
		if log == nil {
			log = imageOf(t, disk.State(), "log", 0)
		}
	})
	return log, cmp.Or(older, log)
}

// imageOf returns the log in dir as it is or, if seed is not 0, as a power loss leaves it.
func imageOf(t *testing.T, state *memfs.State, dir string, seed uint64) *damage.Log {
	image := state.Image(state.Newest())
	if seed != 0 {
		state.Each(20, seed, func(picks []int) bool {
			image = state.Image(picks)
			return true
		})
	}
	log, err := damage.Read(image, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return &damage.Log{Files: map[string][]byte{}}
	}
	require.NoError(t, err)
	return log
}

// inPlain returns the records of the second decoder with their plain data.
func inPlain(t testing.TB, records []refdecoder.Record) []refdecoder.Record {
	records = slices.Clone(records)
	for i, r := range records {
		p := recovery.Piece{Kind: recovery.PieceRecord, Codec: segment.Codec(r.Codec), Data: r.Data}
		if r.Meta {
			p.Kind = recovery.PieceMeta
		}
		var err error
		records[i].Data, err = fuzz.Codec.DecodePiece(p)
		require.NoError(t, err)
	}
	return records
}

// TestSalvageFindsTheWholeLog has no damage. So the second decoder must find the log that Open
// finds, unless an interrupted write left more of it.
func TestSalvageFindsTheWholeLog(t *testing.T) {
	torn := 0
	seeds := scale.Pick(t, uint64(15), 100, 3000, 100_000)
	for seed := uint64(0); seed < seeds || torn == 0 && seed < 300; seed++ { // few seeds tear a write
		log, _ := randomLog(t, rand.New(rand.NewPCG(seed, 1)))
		mem, err := log.Write("log")
		require.NoError(t, err)
		l, err := wal.Open("log", &wal.Options{FS: mem, SegmentSize: wal.MinSegmentSize, Codec: fuzz.Codec})
		require.NoError(t, err, "seed %d", seed)
		want, err := oracle.Look(l)
		require.NoError(t, err)
		r := l.Recovery()
		require.NoError(t, l.Close())
		got := oracle.View{First: want.First}
		for _, r := range inPlain(t, log.Salvage()) {
			switch {
			case r.Meta:
				got = got.WithMeta(string(r.Data))
			case wal.LSN(r.LSN) == got.Last()+1:
				got = got.Append(string(r.Data))
			}
		}
		if r.Tail != recovery.TailClean {
			torn++
			got = got.TruncateBack(want.Last()) // more of an interrupted write may be there
			got.Meta, got.HasMeta = want.Meta, want.HasMeta
		}
		require.True(t, want.Equal(got), "seed %d, tail %v: got %v, want %v", seed, r.Tail, got, want)
	}
	require.Positive(t, torn)
	t.Logf("%d had a torn tail", torn)
}
