package client

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The backend takes only fillers, so that space is freed. All other items stay in flight, and each start queues them again.
func TestCrashLosesNoItem(t *testing.T) {
	const old, filler = 4, 999999
	test := waltest.Test[*exporter]{
		Open: func(d *waltest.Disk) (*exporter, error) {
			e, err := startExporter(d, 0)
			if err == nil {
				e.tick()
				e.requeue()
			}
			return e, err
		},
		Work: func(e *exporter, w *waltest.Writes) error {
			for range 6 {
				_ = w.Do(func(n int) error { return e.put(old + n) })
				for range 9 {
					_ = e.put(filler)
					if key, id, _ := e.take(); id == filler {
						e.finish(key)
					}
				}
				e.tick()
			}
			return nil
		},
		Check: func(e *exporter, h waltest.History) error {
			got := slices.DeleteFunc(e.drain(), func(id int) bool { return id == filler })
			for _, n := range append(ids(-old, 0), h.Acked...) {
				if !slices.Contains(got, old+n) {
					return fmt.Errorf("item %d is lost", old+n)
				}
			}
			if damaged, left := e.counters.Damaged.Load(), e.counters.Size.Load(); damaged > 0 || left > 200 {
				return fmt.Errorf("%d values are damaged, and %d bytes are left", damaged, left)
			}
			return h.CheckCount(len(got) - old)
		},
		Kill: true, FailCalls: true, FillDisk: true, Resume: true, Images: 1, Sample: scale.Pick(t, 2, 20, 0, 0),
	}
	synctest.Test(t, func(t *testing.T) {
		test.From = backlog(t, old)
		waltest.Run(t, test)
	})
}
