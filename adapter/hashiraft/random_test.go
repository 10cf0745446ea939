package hashiraft

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// tracking is a store with a commit index.
type tracking interface {
	Source
	StageCommitIndex(uint64) error
	GetCommitIndex() (uint64, error)
}

// model is raft's own store, with a commit index.
type model struct {
	*raft.InmemStore
	staged  uint64
	commits map[uint64]uint64 // by index
}

func newModel() *model { return &model{InmemStore: raft.NewInmemStore(), commits: map[uint64]uint64{}} }

func (m *model) StageCommitIndex(index uint64) error { m.staged = index; return nil }
func (m *model) GetCommitIndex() (uint64, error)     { return m.commits[must(m.LastIndex())], nil }

func (m *model) StoreLogs(list []*raft.Log) error {
	for _, e := range list {
		m.commits[e.Index] = min(m.staged, e.Index)
	}
	return m.InmemStore.StoreLogs(list)
}

// state is everything that raft can learn from a store.
type state struct {
	Entries      []*raft.Log
	Term, Commit uint64
	Vote         []byte
}

func stateOf(t testing.TB, s tracking) state {
	vote, _ := s.Get(keyVote) // InmemStore has an error for an absent key
	return state{all(t, s), must(s.GetUint64(keyTerm)), must(s.GetCommitIndex()), vote}
}

// A step is a change that a crash must not divide.
type step func(tracking) error

// script returns n random steps, and the state of the model before each one and after the last.
func script(t testing.TB, seed uint64, n int) (steps []step, states []state) {
	rng, m := rand.New(rand.NewPCG(seed, 0)), newModel()
	for term := range uint64(n) {
		states = append(states, stateOf(t, m))
		steps = append(steps, draw(rng, must(m.FirstIndex()), must(m.LastIndex()), term+1))
		require.NoError(t, steps[term](m))
	}
	return steps, append(states, stateOf(t, m))
}

func draw(rng *rand.Rand, first, last, term uint64) step {
	store := func(from uint64) step {
		list, commit := entries(from, from+rng.Uint64N(8), term), rng.Uint64N(from+12)
		return func(s tracking) error { return cmp.Or(s.StageCommitIndex(commit), s.StoreLogs(list)) }
	}
	some := first + rng.Uint64N(last-first+1)
	switch n := rng.IntN(20); {
	case n < 2:
		return func(s tracking) error { return s.SetUint64(keyTerm, term) }
	case n < 4:
		return func(s tracking) error { return s.Set(keyVote, fmt.Append(nil, "node ", term%3)) }
	case last == 0:
		return store(1 + rng.Uint64N(50))
	case n < 5:
		return func(s tracking) error { return s.DeleteRange(first, last) }
	case n < 8:
		return func(s tracking) error { return s.DeleteRange(first, some) }
	case n < 11 && some > first:
		replace := store(some)
		return func(s tracking) error { return cmp.Or(s.DeleteRange(some, last), replace(s)) }
	}
	return store(last + 1)
}

func TestRandomStepsMatchTheStoreInMemory(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		const n = 400
		seeds := scale.Pick[uint64](t, 2, 10, 50, 1000)
		for seed := range seeds {
			steps, states := script(t, seed, n)
			s := k.create(t, 0)
			for i, do := range steps {
				require.NoError(t, do(s))
				if i%37 == 0 {
					s.reopen()
				}
				require.Equal(t, states[i+1], stateOf(t, s), "seed %d, step %d", seed, i)
			}
			require.NoError(t, s.Close())
		}
		t.Logf("%d steps x %d seeds", n, seeds)
	})
}

// recovers opens the store after a power loss, and requires one of the states. Then it requires
// that a new entry survives the next power loss.
func recovers(t *testing.T, k kind, img waltest.Image, allowed []state) {
	s := k.store(t, img.Disk())
	got := stateOf(t, s.open())
	if !slices.ContainsFunc(allowed, func(want state) bool { return reflect.DeepEqual(want, got) }) {
		require.Equal(t, allowed[0], got, "the image:\n%v", img)
	}
	next := must(s.LastIndex()) + 1
	got.Entries = append(got.Entries, entries(next, next, 1000)...)
	require.Equal(t, got, stateOf(t, s.add(next, next, 1000).losePower()))
	require.NoError(t, s.Close())
}

func TestPowerLossAtEveryCall(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		type moment struct {
			disk  *waltest.State
			acked int
		}
		images, calls := 0, 0
		for seed := uint64(0); images < scale.Pick(t, 50, 1000, 12_500, 250_000); seed++ {
			steps, states := script(t, seed, scale.Pick(t, 12, 60, 60, 60))
			s := k.store(t, waltest.New(512))
			var moments []moment
			var acked atomic.Int64
			note := func(waltest.Call) { moments = append(moments, moment{s.disk.State(), int(acked.Load())}) }
			s.disk.OnChange(note)
			s.open()
			for i, do := range steps {
				require.NoError(t, do(s))
				if acked.Add(1); i%25 == 10 {
					s.reopen()
				}
			}
			require.NoError(t, s.Close())
			note(waltest.Call{})
			for i, m := range moments {
				if (len(moments)-1-i)%scale.Pick(t, 7, 1, 1, 1) != 0 {
					continue
				}
				for img := range m.disk.Images(8, uint64(i)) {
					recovers(t, k, img, states[m.acked:min(m.acked+2, len(states))])
					images++
				}
			}
			calls += len(moments)
		}
		t.Logf("%d images at %d calls: entries, term, vote and commit index are as acknowledged", images, calls)
	})
}

func TestErrorAtEveryCall(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		steps, states := script(t, 1, scale.Pick(t, 10, 30, 70, 300))
		for _, cause := range []error{syscall.ENOSPC, syscall.EIO} {
			for at, hit := 0, true; hit; at += scale.Pick(t, 3, 1, 1, 1) {
				s := k.create(t, 0)
				s.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, At: at, Err: cause})
				allowed := states[len(steps):]
				for i, do := range steps {
					err := do(s)
					if errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrUnknownOutcome) {
						allowed = states[i : i+2]
						break
					}
					if err != nil {
						require.Equal(t, states[i], stateOf(t, s), "after %v", err)
						require.NoError(t, do(s), "after %v", err)
					}
				}
				hit = s.disk.Failed() > 0
				require.True(t, hit || at > len(steps))
				recovers(t, k, s.disk.Kill().State().Draw(uint64(at)), allowed)
				_ = s.Close()
			}
		}
	})
}
