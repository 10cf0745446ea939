package machine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestCounterSurvivesCrashes(t *testing.T) {
	type engine = *machine.Machine[*counter, int64]
	waltest.Run(t, waltest.Test[engine]{
		Open: func(d *waltest.Disk) (engine, error) {
			return machine.Open("db", newCounter, &machine.Options{Log: wal.Options{FS: d.FS(), SegmentSize: 8 << 10}})
		},
		Work: func(m engine, w *waltest.Writes) error {
			add := func(int) error {
				_, err := m.Do(t.Context(), []byte{1})
				return err
			}
			return errors.Join(w.Do(add), m.Save(t.Context()), w.Do(add))
		},
		Check: func(m engine, h waltest.History) error {
			var n int64
			err := m.View(func(c *counter) { n = c.n })
			return errors.Join(err, h.CheckCount(int(n)))
		},
	})
}

// The machines of a set share their syncs.
func Example_shards() {
	set, err := streams.Open("db", &streams.Options{Log: wal.Options{FS: wal.NewMemFS()}})
	if err != nil {
		log.Fatal(err)
	}
	defer set.Close()
	m, err := machine.Open("shard-7", newCounter, &machine.Options{Set: set})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	fmt.Println(m.DoBatch(context.Background(), []byte{2}, []byte{3}))
	// Output: [2 5] <nil>
}

// A read-only machine follows its writer, which may be another process.
func Example_follower() {
	ctx, fsys := context.Background(), wal.NewMemFS()
	writer, err := machine.Open("db", newCounter, &machine.Options{Log: wal.Options{FS: fsys}})
	if err != nil {
		log.Fatal(err)
	}
	defer writer.Close()
	follower, err := machine.Open("db", newCounter, &machine.Options{Log: wal.Options{FS: fsys, ReadOnly: true}})
	if err != nil {
		log.Fatal(err)
	}
	defer follower.Close()
	if _, err := writer.Do(ctx, []byte{7}); err != nil {
		log.Fatal(err)
	}
	if err := follower.Sync(ctx); err != nil {
		log.Fatal(err)
	}
	if err := follower.View(func(c *counter) { fmt.Println(c.n) }); err != nil {
		log.Fatal(err)
	}
	// Output: 7
}
