package machine_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// nosy is a store without files that runs a function in each of its methods.
type nosy struct {
	saved wal.LSN
	hooks map[string]func()
}

// run runs the function for that place once.
func (n *nosy) run(place string) {
	if f := n.hooks[place]; f != nil {
		delete(n.hooks, place)
		f()
	}
}

func (n *nosy) Load() (wal.LSN, error) {
	n.run("Load")
	return n.saved, nil
}

func (n *nosy) Apply(wal.LSN, []byte) (struct{}, error) {
	n.run("Apply")
	return struct{}{}, nil
}

func (n *nosy) Save(lsn wal.LSN) func() error {
	n.run("Save")
	return func() error {
		n.run("flush")
		n.saved = lsn
		return nil
	}
}

type nosyMachine = *machine.Machine[*nosy, struct{}]

// neighbours is a set with the open machine "catalog".
type neighbours struct {
	t       *testing.T
	disk    *waltest.Disk
	opts    *machine.Options
	catalog nosyMachine
}

func withNeighbours(t *testing.T, name string, test func(*testing.T, *neighbours)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &neighbours{t: t, disk: waltest.New(4096)}
			n.disk.SetLimit(16 << 20)
			quiet := slog.New(slog.DiscardHandler)
			set, err := streams.Open("set", &streams.Options{Log: wal.Options{FS: n.disk.FS(), SegmentSize: 64 << 10, Logger: quiet}})
			require.NoError(t, err)
			t.Cleanup(func() { _ = set.Close() }) // the disk may be full
			n.opts = &machine.Options{Set: set, Log: wal.Options{Logger: quiet}}
			n.catalog = n.open("catalog", new(nosy))
			require.NoError(t, change(n.catalog, 1))
			test(t, n)
		})
	})
}

func (n *neighbours) open(name string, store *nosy) nosyMachine {
	m, err := machine.OpenStore(name, store, n.opts)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { require.NoError(n.t, m.Close()) })
	return m
}

func (n *neighbours) nearlyFill() { n.disk.SetLimit(n.disk.Used() + 64<<10) }

func change(m nosyMachine, size int) error {
	_, err := m.Do(context.Background(), make([]byte, size))
	return err
}

func (n *neighbours) openAndClose() error {
	m, err := machine.OpenStore("third", new(nosy), n.opts)
	if err != nil {
		return err
	}
	return m.Close()
}

func TestStoreThatLoadsOnANearlyFullDiskMayUseAnotherMachine(t *testing.T) {
	for _, c := range []struct {
		name string
		use  func(*neighbours) error
		want error
	}{
		{"Do", func(n *neighbours) error { return change(n.catalog, 1) }, wal.ErrNotReady},
		{"Do on another goroutine", func(n *neighbours) error {
			result := make(chan error)
			go func() { result <- change(n.catalog, 1) }()
			return <-result
		}, wal.ErrNotReady},
		{"Open", (*neighbours).openAndClose, nil},
		{"Close", func(n *neighbours) error { return n.catalog.Close() }, nil},
		{"Save", func(n *neighbours) error { return n.catalog.Save(context.Background()) }, nil},
	} {
		for _, place := range []string{"Load", "Apply"} {
			withNeighbours(t, place+"/"+c.name, func(t *testing.T, n *neighbours) {
				shard := n.open("shard", new(nosy))
				require.NoError(t, change(shard, 1))
				require.NoError(t, shard.Close())
				n.nearlyFill()
				results := make(chan error, 1)
				shard = n.open("shard", &nosy{hooks: map[string]func(){place: func() { results <- c.use(n) }}})
				require.ErrorIs(t, <-results, c.want)

				n.disk.SetLimit(16 << 20)
				require.NoError(t, change(shard, 1))
				if c.want != nil {
					require.NoError(t, c.use(n), "after OpenStore")
				}
			})
		}
	}
}

func TestCallWaitsForAStoreThatLoadsQuickly(t *testing.T) {
	withNeighbours(t, "nearly full", func(t *testing.T, n *neighbours) {
		n.nearlyFill()
		results := make(chan error, 2)
		n.open("shard", &nosy{hooks: map[string]func(){"Load": func() {
			go func() { results <- change(n.catalog, 1) }()
			go func() { results <- n.openAndClose() }()
			time.Sleep(2 * time.Second)
			require.Empty(t, results)
			n.disk.SetLimit(16 << 20)
		}}})
		require.NoError(t, <-results)
		require.NoError(t, <-results)
	})
}

// The call needs a relief, and that waits for the code that has made the call.
func TestNestedCallDoesNotWaitForARelief(t *testing.T) {
	for _, place := range []string{"Apply", "Save", "flush", "View"} {
		withNeighbours(t, place, func(t *testing.T, n *neighbours) {
			store := &nosy{hooks: map[string]func(){}}
			shard := n.open("shard", store)
			require.NoError(t, change(shard, 1))
			var results []error
			store.hooks[place] = func() {
				n.nearlyFill()
				results = append(results, change(n.catalog, 1<<20), n.openAndClose(), n.catalog.Save(context.Background()))
			}
			if place == "View" { // a save would wait for a mutex, which stops the time of the bubble
				store.hooks[place] = func() { results = append(results, n.catalog.Save(context.Background())) }
				blocker := &nosy{hooks: map[string]func(){"flush": func() { time.Sleep(time.Minute) }}}
				slow := n.open("slow", blocker)
				go slow.Save(context.Background())
				synctest.Wait()
			}
			require.NoError(t, change(shard, 1))
			require.NoError(t, shard.View(func(s *nosy) { s.run("View") }))
			require.NoError(t, shard.Save(t.Context()))
			require.NotEmpty(t, results)
			require.ErrorIs(t, results[0], wal.ErrNotReady)

			n.disk.SetLimit(16 << 20)
			require.NoError(t, change(n.catalog, 1<<20), "outside of the callback")
		})
	}
}

func TestOrdinaryCallOutwaitsASlowRelief(t *testing.T) {
	withNeighbours(t, "a flush of an hour", func(t *testing.T, n *neighbours) {
		store := &nosy{hooks: map[string]func(){"flush": func() {
			time.Sleep(time.Hour)
			n.disk.SetLimit(16 << 20)
		}}}
		require.NoError(t, change(n.open("shard", store), 1))
		n.nearlyFill()
		began := time.Now()
		require.NoError(t, change(n.catalog, 1<<20))
		require.GreaterOrEqual(t, time.Since(began), time.Hour)
	})
}

func TestDurableCallEndsWithItsContextBehindOtherCodeOfTheUser(t *testing.T) {
	withNeighbours(t, "an Apply that hangs", func(t *testing.T, n *neighbours) {
		m := n.open("shard", &nosy{hooks: map[string]func(){"Apply": func() { time.Sleep(time.Hour) }}})
		go change(m, 1)
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := m.Do(ctx, nil)
		require.ErrorIs(t, err, wal.ErrUnknownOutcome)
		require.Equal(t, time.Second, time.Since(began))
		require.NoError(t, m.Sync(t.Context()))
		require.EqualValues(t, 2, m.Stats().Applied)
	})
	t.Run("a view that hangs", func(t *testing.T) { // no bubble, since a wait for a mutex stops its time
		m, err := machine.OpenStore("m", new(nosy), &machine.Options{Log: wal.Options{FS: wal.NewMemFS()}})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		require.NoError(t, m.View(func(*nosy) {
			go func() {
				_, err := m.Do(ctx, nil)
				result <- err
			}()
			for range m.Log().Follow(t.Context(), 1) { // until the record is durable
				break
			}
			cancel()
			require.ErrorIs(t, <-result, wal.ErrUnknownOutcome)
		}))
		require.NoError(t, m.Sync(t.Context()))
		require.EqualValues(t, 1, m.Stats().Applied)
		require.NoError(t, m.Close())
	})
}
