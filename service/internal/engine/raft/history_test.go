package raft

import (
	"encoding/hex"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// historyFrom returns the history of a member that has seen a log from index first on.
func historyFrom(first uint64, log []entry.Entry) (h History) {
	for index := first; index <= uint64(len(log)); index++ {
		h.note(index, log[index-1])
	}
	return h
}

// extend appends n entries. The first one begins a term if elected is true.
func extend(r *rand.Rand, log []entry.Entry, elected bool, n int) []entry.Entry {
	log = slices.Clone(log)
	for range n {
		e := entry.Entry{Header: entry.Header{Kind: entry.KindRecords, Time: r.Int64()}}
		if len(log) > 0 {
			e.Term = log[len(log)-1].Term
		}
		if elected || r.IntN(5) == 0 {
			e.Kind = entry.KindNoop
			e.Term++
			elected = false
		} else if r.IntN(9) == 0 {
			e.Kind, e.Payload = entry.KindConf, []byte{byte(r.IntN(2))}
		}
		log = append(log, e)
	}
	return log
}

func TestHistoriesShowTheFirstEntryThatDiffersAndNoOther(t *testing.T) {
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		common := extend(r, nil, true, 1+r.IntN(12))
		a, b := extend(r, common, false, r.IntN(9)), extend(r, common, true, r.IntN(9))
		var want uint64
		for i := range min(len(a), len(b)) {
			x, y := a[i], b[i]
			timesDiffer := x.Kind == entry.KindRecords && x.Time != y.Time
			if x.Kind != y.Kind || x.Term != y.Term || !slices.Equal(x.Payload, y.Payload) || timesDiffer {
				want = uint64(i + 1)
				break
			}
		}
		first := func() uint64 { return 1 + r.Uint64N(uint64(len(common))) }
		cut := r.Uint64N(uint64(len(a)) + 1)
		restarted := historyIn(withHistory(nil, historyFrom(first(), a).within(0, cut)))
		for index := cut + 1; index <= uint64(len(a)); index++ {
			restarted.note(index, a[index-1])
		}
		require.Zero(t, restarted.Fork(historyFrom(first(), a)), "seed %d", seed)
		require.Equal(t, want, historyFrom(first(), a).Fork(historyFrom(first(), b)), "seed %d", seed)
		if restarted.Covers(want) {
			require.Equal(t, want, historyFrom(first(), b).Fork(restarted), "seed %d", seed)
		}
	}
}

func TestLongHistoryForgetsItsOldestMarks(t *testing.T) {
	log := extend(rand.New(rand.NewPCG(1, 0)), nil, true, 10*maxMarks)
	h := historyFrom(1, log)
	require.Len(t, h.indexes, maxMarks)
	require.False(t, h.Covers(maxMarks))
	require.Zero(t, h.Fork(historyFrom(1, log[:8*maxMarks])))
}

// storedSnapshot is the state of a partition's snapshot at entry 4, with its history. It never
// changes: members compare the stored fingerprints with those that they compute.
const storedSnapshot = "080410011802a2062110041a0301020422183749955ea3a47a906a6c2d4323457258ab60c00f519014db"

func TestStoredHistoryMatchesItsEntries(t *testing.T) {
	log := []entry.Entry{
		{Header: entry.Header{Kind: entry.KindNoop, Term: 1}},
		{
			Header:  entry.Header{Kind: entry.KindRecords, Term: 1, Count: 1, Time: 1000, Producer: entry.Producer{ID: 7}},
			Payload: []byte("first"),
		},
		{Header: entry.Header{Kind: entry.KindRecords, Term: 1, Count: 1, Base: 1, Time: 1001}, Payload: []byte("second")},
		{Header: entry.Header{Kind: entry.KindConf, Term: 1, Base: 2, Time: 1001}, Payload: []byte("change")},
	}
	stored, err := hex.DecodeString(storedSnapshot)
	require.NoError(t, err)
	require.Equal(t, historyFrom(1, log), historyIn(stored))

	// Package engine reads the state so, in every release.
	state := new(pb.Checkpoint)
	require.NoError(t, proto.Unmarshal(stored, state))
	require.Equal(t, []uint64{4, 1, 2}, []uint64{state.Lsn, state.Term, state.NextOffset})

	stopped := new(pb.ReplicaState)
	require.NoError(t, proto.Unmarshal([]byte{0x28, 1}, stopped))
	require.True(t, stopped.Diverged)
}

func FuzzHistoryInASnapshot(f *testing.F) {
	stored, _ := hex.DecodeString(storedSnapshot)
	f.Add(stored)
	f.Fuzz(func(t *testing.T, state []byte) {
		h := historyIn(state)
		require.Zero(t, h.Fork(h))
		require.Equal(t, h.Fork(historyIn(stored)), historyIn(stored).Fork(h))
		require.Zero(t, h.Fork(historyIn(withHistory(nil, h.within(0, math.MaxInt64)))))
	})
}
