package etcdraft_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// nextUpdate returns a random update that needs a write, and saves it in the model.
func (a *author) nextUpdate() (u update) {
	switch last := must(a.model.LastIndex()); a.IntN(6) {
	case 0:
		a.term, a.vote = a.term+1, a.above(0, 3)
	case 1:
		a.commit = a.above(a.commit, last+3)
		u = update{Snapshot: snapshot(a.commit, a.term), Entries: a.entries(a.commit+1, a.IntN(3))}
	case 2:
		a.term, a.vote = a.term+1, 0
		u.Entries = a.entries(a.above(a.commit, last+1), 1+a.IntN(3))
	default:
		u.Entries = a.entries(last+1, 1+a.IntN(3))
		a.commit += a.Uint64N(last + 2 - a.commit)
	}
	u.HardState = hard(a.term, a.vote, a.commit)
	saveInMemory(a.model, u)
	return u
}

func newAuthor(r *rand.Rand) *author {
	return &author{Rand: r, model: raft.NewMemoryStorage(), term: 1}
}

// Each batch has group a, so the batches have one order.
func TestPowerLossLeavesABatchOfGroupsWholeOrAbsent(t *testing.T) {
	type moment struct {
		*waltest.State
		durable, begun int64
	}
	images := 0
	for seed := uint64(0); images < scale.Pick(t, 30, 500, 4000, 50_000); seed++ {
		r, p := rand.New(rand.NewPCG(seed, 0)), new(progress)
		authors := map[string]*author{"a": newAuthor(r), "b": newAuthor(r), "c": newAuthor(r), "d": newAuthor(r)}
		g, d := created(t, "a", "b", "c", "d")
		states := []map[string]string{g.states()}
		var moments []moment
		note := func(waltest.Call) { moments = append(moments, moment{d.State(), p.durable.Load(), p.begun.Load()}) }
		d.OnChange(note)
		for range 20 {
			b, after := batch{}, map[string]string{}
			for _, name := range g.Names() {
				if name == "a" || r.IntN(2) == 0 {
					b[g.of(name)] = authors[name].nextUpdate()
				}
				after[name] = dump(authors[name].model)
			}
			if n := p.begun.Add(1); n%4 == 0 {
				require.NoError(t, g.Save(b))
				p.durable.Store(n)
			} else {
				require.NoError(t, errOf(g.SaveAsync(b)))
			}
			states = append(states, after)
		}
		require.NoError(t, g.Close())
		d.OnChange(nil)
		note(waltest.Call{})
		for i, m := range moments {
			if i%scale.Pick(t, 5, 1, 1, 1) != 0 {
				continue
			}
			for img := range m.Images(4, seed) {
				images++
				g := openMany(t, dir, on(img.Disk()))
				require.Contains(t, states[m.durable:m.begun+1], g.states(), "a part of a batch: seed %d, %v", seed, img)
				require.NoError(t, g.Close())
			}
		}
	}
}

func TestBatchesDuringASyncShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var notified atomic.Int32
		d := waltest.New(512)
		o := on(d)
		o.Notify = func() { notified.Add(1) }
		g := openMany(t, dir, o)
		require.NoError(t, g.Create("a", "b", "c"))
		rest()
		a, b, c := g.of("a"), g.of("b"), g.of("c")
		syncs, resume := a.Log().Stats().Syncs, stall(t, d)
		var p etcdraft.Pending
		for _, updates := range []batch{
			{a: {HardState: hard(1, 0, 0), Entries: entries(1, 1)}, b: sized(1, 1)},
			{a: {HardState: hard(1, 0, 1)}}, // needs no write, but must wait for the entry
			{b: sized(2, 1), c: sized(1, 1)},
			{a: sized(2, 1), b: sized(3, 1), c: sized(2, 1)},
		} {
			p = must(g.SaveAsync(updates))
			synctest.Wait()
			select {
			case <-p.Done():
				t.Fatal("done before it is durable")
			default:
			}
		}
		resume()
		require.NoError(t, p.Wait(t.Context()))
		synctest.Wait()
		require.Equal(t, syncs+2, a.Log().Stats().Syncs)
		require.EqualValues(t, 2, notified.Load())
		require.EqualValues(t, 3, must(b.LastIndex()))
		require.Equal(t, g.states(), durableStates(t, dir, d))
	})
}

func TestRefusedBatchChangesNoGroup(t *testing.T) {
	o := on(waltest.New(512))
	o.Log.MaxRecordSize = 8 << 10
	g := openMany(t, dir, o)
	require.NoError(t, g.Create("a", "b", "c", "closed"))
	a, b, c, closed := g.of("a"), g.of("b"), g.of("c"), g.of("closed")
	require.NoError(t, closed.Close())
	single, _ := filled(t)
	others, _ := created(t, "a")
	before, large := g.states(), sized(1, 8000)
	large.HardState = hard(1, 1, 1)
	twice := update{Entries: append(sized(1, 8000).Entries, sized(2, 8000).Entries...)}
	for range 20 { // a map has no order
		for _, bad := range []struct {
			batch
			kind error
			text string
		}{
			{batch{a: large, b: sized(2, 1)}, etcdraft.ErrInvalid, `group "b"`},
			{batch{a: large, closed: {}}, wal.ErrClosed, `group "closed"`},
			{batch{a: large, nil: {}}, etcdraft.ErrInvalid, "not one of these groups"},
			{batch{a: large, single: {}}, etcdraft.ErrInvalid, "not one of these groups"},
			{batch{a: large, others.of("a"): {}}, etcdraft.ErrInvalid, "not one of these groups"},
			{batch{a: large, b: large, c: large}, wal.ErrTooLarge, "save fewer groups"},
			{batch{a: large, b: twice}, wal.ErrTooLarge, "call Storage.Save"},
		} {
			p, err := g.SaveAsync(bad.batch)
			require.ErrorIs(t, err, bad.kind)
			require.ErrorContains(t, p.Wait(t.Context()), bad.text)
			require.Equal(t, before, g.states(), "a refused batch has changed a group")
		}
	}
	resume := stall(t, o.Files.(*waltest.Disk))
	for index := range uint64(5) { // together they exceed a batch
		must(g.SaveAsync(batch{a: sized(index+1, 6000), b: sized(index+1, 1000)}))
	}
	resume()
	require.NoError(t, a.Sync())
}

func TestNoBatchFollowsALostUpdate(t *testing.T) {
	d := waltest.New(512)
	o, results := on(d), make(chan error, 1)
	o.Files = gated{d, results}
	g := openMany(t, dir, o)
	require.NoError(t, g.Create("a", "b", "c"))
	a, b, before := g.of("a"), g.of("b"), g.states()
	must(a.SaveAsync(update{Snapshot: snapshot(2, 2)}))
	later := must(g.SaveAsync(batch{a: {HardState: hard(3, 1, 2)}, b: sized(1, 1)}))
	results <- syscall.ENOSPC
	require.ErrorIs(t, later.Wait(t.Context()), syscall.ENOSPC)
	require.ErrorIs(t, b.Sync(), syscall.ENOSPC)
	require.Equal(t, before, durableStates(t, dir, d), "a batch has followed a lost update")
	require.NoError(t, g.of("c").Save(sized(1, 1)))
	require.ErrorIs(t, g.Close(), syscall.ENOSPC)
}

func TestBatchesBesideSavesAndMaintenanceOfSingleGroups(t *testing.T) {
	const steps = 60
	g, d := created(t, "0", "1", "2", "3", "4", "5")
	var loops sync.WaitGroup
	for loop := range 2 {
		own := []*etcdraft.Storage{g.of(fmt.Sprint(loop)), g.of(fmt.Sprint(loop + 2)), g.of(fmt.Sprint(loop + 4))}
		loops.Go(func() {
			for i := uint64(1); i <= steps; i++ {
				u, alone := update{HardState: hard(1, 0, i), Entries: entries(i, 1)}, own[i%3]
				assert.NoError(t, errOf(g.SaveAsync(batch{own[(i+1)%3]: u, own[(i+2)%3]: u})))
				assert.NoError(t, errOf(alone.SaveAsync(u)))
				loops.Go(func() {
					err := alone.CreateSnapshot(i, voters(1), make([]byte, i%2))
					if err == nil {
						err = alone.Compact(i)
					}
					assert.Contains(t, []error{nil, raft.ErrSnapOutOfDate, raft.ErrCompacted}, err)
				})
			}
		})
	}
	loops.Wait()
	for _, state := range g.states() {
		require.Contains(t, state, fmt.Sprint("commit ", steps))
	}
	require.Equal(t, g.states(), durableStates(t, dir, d))
}

func TestIdleGroupsDoNotJoinABatchThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		o, results := on(d), make(chan error, 1)
		o.Files = gated{d, results}
		g := openMany(t, dir, o)
		require.NoError(t, g.Create("a", "b"))
		must(g.of("a").SaveAsync(update{Snapshot: snapshot(2, 2)}))
		behind := must(g.SaveAsync(batch{g.of("a"): {HardState: hard(3, 1, 2)}}))
		other := must(g.SaveAsync(batch{g.of("b"): sized(1, 1)}))
		rest()
		results <- syscall.EIO
		require.ErrorIs(t, behind.Wait(t.Context()), syscall.EIO)
		require.NoError(t, other.Wait(t.Context()))
	})
}
