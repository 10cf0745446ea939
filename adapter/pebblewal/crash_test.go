package pebblewal_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestMain(m *testing.M) { child.Main(m, writeUntilKilled) }

// step commits batch n of a writer, from 0 on. It merges n into the writer's history, and sets the
// writer's count to n+1.
func step(db *pebblewal.DB, writer, n int, o *pebble.WriteOptions) error {
	var b pebble.Batch
	return errors.Join(
		b.Merge(fmt.Append(nil, "history", writer), fmt.Append(nil, n, ","), nil),
		b.Set(fmt.Append(nil, "count", writer), fmt.Appendf(nil, "%0400d", n+1), nil),
		db.Apply(&b, o))
}

// steps checks that the database has each writer's batches whole, once and in order, and no others.
// It returns how many each writer has.
func steps(t testing.TB, db *pebblewal.DB, writers int) []int {
	t.Helper()
	counts, sum := make([]int, writers), 0
	for w := range counts {
		n, err := strconv.Atoi("0" + get(t, db, fmt.Sprint("count", w)))
		require.NoError(t, err)
		var want []byte
		for i := range n {
			want = append(strconv.AppendInt(want, int64(i), 10), ',')
		}
		require.Equal(t, string(want), get(t, db, fmt.Sprint("history", w)))
		counts[w] = n
		sum += n
	}
	require.EqualValues(t, sum, db.Applied())
	return counts
}

func onRealDisk() *pebblewal.Options {
	return &pebblewal.Options{
		Pebble: &pebble.Options{Logger: quiet{}, MemTableSize: 256 << 10},
		Log:    wal.Options{SegmentSize: 256 << 10},
	}
}

// writeUntilKilled is the child. Its arguments are the directory and the count of each writer.
func writeUntilKilled(args []string) error {
	db, err := pebblewal.Open(args[0], onRealDisk())
	if err != nil {
		return err
	}
	failed := make(chan error)
	for w, count := range args[1:] {
		go func() {
			n, err := strconv.Atoi(count)
			for ; err == nil; n++ {
				if err = step(db, w, n, pebble.Sync); err == nil {
					fmt.Println(w, n+1)
				}
			}
			failed <- err
		}()
	}
	return <-failed
}

func TestSIGKILL(t *testing.T) {
	const writers = 64
	dir, rounds, total := t.TempDir(), scale.Pick(t, 3, 10, 100, 1000), 0
	acked := make([]int, writers)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		args := []string{dir}
		for _, n := range acked {
			args = append(args, strconv.Itoa(n))
		}
		enough, goal := make(chan struct{}), total+1+random.IntN(3000)
		p := child.Start(t, func(line string) {
			var w, n int
			assert.NoError(t, errOf(fmt.Sscan(line, &w, &n)))
			acked[w] = n
			if total++; total == goal {
				close(enough)
			}
		}, args...)
		select {
		case <-enough:
		case <-p.Done():
			t.Fatal("the child has ended")
		}
		p.Kill()
		db := open(t, dir, onRealDisk())
		for w, n := range steps(t, db, writers) {
			require.Contains(t, []int{acked[w], acked[w] + 1}, n, "round %d, writer %d", round, w)
			acked[w] = n
		}
		require.NoError(t, db.Close())
	}
	t.Logf("%d rounds, %d writers, %d acknowledged batches, 0 lost, 0 repeated", rounds, writers, total)
}

// A moment is a disk before a change, with the batches of each writer that must survive.
type moment struct {
	state *waltest.State
	acked []int
}

// record returns a moment for each change that run makes to d, and one for the end.
func record(d *waltest.Disk, acked []atomic.Int64, run func()) (moments []moment) {
	note := func(waltest.Call) {
		var m moment
		for w := range acked {
			m.acked = append(m.acked, int(acked[w].Load()))
		}
		m.state = d.State()
		moments = append(moments, m)
	}
	d.OnChange(note)
	run()
	d.OnChange(nil)
	note(waltest.Call{})
	return moments
}

// work opens the database, and lets each writer commit n batches, with flushes in between. Under
// SyncNone only each fifth batch is synced.
func work(d *waltest.Disk, policy wal.SyncPolicy, acked []atomic.Int64, n int) error {
	o := on(d)
	o.Log.Sync = policy
	o.Pebble.L0CompactionThreshold = 2
	db, err := pebblewal.Open("db", o)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	errs := make([]error, len(acked))
	for w := range acked {
		wg.Go(func() {
			for i := 0; i < n && errs[w] == nil; i++ {
				errs[w] = step(db, w, i, &pebble.WriteOptions{Sync: i%5 == 0})
				if errs[w] == nil && (i%5 == 0 || policy == wal.SyncAlways) {
					acked[w].Store(int64(i + 1))
				}
				if errs[w] == nil && w == 0 && i%5 == 3 {
					errs[w] = db.Flush(context.Background())
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(append(errs, db.Close())...)
}

// survives checks an image. Then it commits a batch, loses power again, and looks for that too.
func survives(t *testing.T, img waltest.Image, acked []int) {
	defer func() {
		if t.Failed() {
			t.Log(img)
		}
	}()
	d := img.Disk()
	db, err := pebblewal.Open("db", on(d))
	require.NoError(t, err)
	counts := steps(t, db, len(acked))
	for w := range acked {
		require.GreaterOrEqual(t, counts[w], acked[w], "writer %d", w)
	}
	require.NoError(t, step(db, 0, counts[0], pebble.Sync))
	counts[0]++
	again := d.State().Oldest()
	require.NoError(t, db.Close())
	db, err = pebblewal.Open("db", on(again.Disk()))
	require.NoError(t, err)
	require.Equal(t, counts, steps(t, db, len(acked)))
	require.NoError(t, db.Close())
}

func TestPowerLoss(t *testing.T) {
	for name, policy := range map[string]wal.SyncPolicy{"SyncAlways": wal.SyncAlways, "SyncNone": wal.SyncNone} {
		t.Run(name, func(t *testing.T) {
			images := 0
			for images < scale.Pick(t, 1, 1, 2000, 100_000) {
				d, acked := waltest.New(512), make([]atomic.Int64, 3)
				n := scale.Pick(t, 5, 15, 40, 100)
				for i, m := range record(d, acked, func() { require.NoError(t, work(d, policy, acked, n)) }) {
					if i%scale.Pick(t, 3, 1, 1, 1) != 0 {
						continue
					}
					for img := range m.state.Images(scale.Pick(t, 1, 2, 7, 20), uint64(images)) {
						survives(t, img, m.acked)
						images++
					}
				}
			}
			t.Logf("%d images, 0 lost, 0 repeated", images)
		})
	}
}

// The next process sees files that are not durable. It must not drop anything for their sake.
func TestKillThenPowerLoss(t *testing.T) {
	images := 0
	for at := 0; ; at += scale.Pick(t, 31, 7, 1, 1) {
		d, acked := waltest.New(512), make([]atomic.Int64, 1)
		d.KillAt(at)
		if err := work(d, wal.SyncNone, acked, 16); !d.Killed() {
			require.NoError(t, err)
			break
		}
		d = d.Kill()
		moments := record(d, acked, func() {
			db := open(t, "db", on(d))
			n := steps(t, db, 1)[0]
			require.NoError(t, step(db, 0, n, pebble.Sync))
			acked[0].Store(max(acked[0].Load(), int64(n+1)))
			require.NoError(t, db.Close())
		})
		for i := len(moments) - 1; i >= 0; i -= scale.Pick(t, 10, 10, 10, 1) {
			survives(t, moments[i].state.Oldest(), moments[i].acked)
			survives(t, moments[i].state.Draw(uint64(images)), moments[i].acked)
			images += 2
		}
	}
	require.Positive(t, images)
	t.Logf("%d images, 0 lost, 0 repeated", images)
}

func TestFlushAheadOfTheLog(t *testing.T) {
	d, o := fresh()
	o.Log.Sync, o.Retain = wal.SyncNone, 10 // no truncation, and so no sync
	db := open(t, "db", o)
	require.NoError(t, step(db, 0, 0, pebble.Sync))
	require.NoError(t, step(db, 0, 1, pebble.NoSync))
	flush(t, db)
	require.EqualValues(t, 1, db.Log().DurableLSN())
	survives(t, d.State().Oldest(), []int{2})
}

func TestPowerLossInAttachAndDetach(t *testing.T) {
	d, o := fresh()
	plain, err := pebble.Open("db/pebble", o.Pebble)
	require.NoError(t, err)
	add(t, plain, "a=1", "a=2") // these stay in Pebble's own WAL
	require.NoError(t, plain.Close())
	for _, m := range record(d, nil, func() { require.NoError(t, pebblewal.Attach("db", o)) }) {
		for img := range m.state.Images(scale.Pick(t, 1, 2, 6, 50), 1) {
			d := img.Disk()
			o := on(d)
			require.NoError(t, pebblewal.Attach("db", o), img)
			db := open(t, "db", o)
			require.Equal(t, "a=12", dump(t, db), img)
			require.NoError(t, db.Close())
			require.NoError(t, d.RemoveAll("db/log"))
			fails(t, pebblewal.Attach("db", o), pebblewal.ErrNoLog, "LogIsLost")
		}
	}
	db := open(t, "db", o)
	add(t, db, "a=3")
	require.NoError(t, db.Close())
	for _, m := range record(d, nil, func() { require.NoError(t, pebblewal.Detach("db", o)) }) {
		for img := range m.state.Images(scale.Pick(t, 1, 2, 6, 50), 1) {
			o := on(img.Disk())
			require.NoError(t, pebblewal.Detach("db", o), img)
			plain, err := pebble.Open("db/pebble", o.Pebble)
			require.NoError(t, err)
			require.Equal(t, "a=123", dump(t, plain), img)
			require.NoError(t, plain.Close())
		}
	}
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrNoLog, "Attach")
}
