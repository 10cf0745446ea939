package waltest_test

import (
	"fmt"
	"log"
	"testing"

	"github.com/tidemark/tidemark/wal/waltest"
)

func (c *counter) Close() error { return c.log.Close() }

var counterTest = waltest.Test[*counter]{
	Open: func(d *waltest.Disk) (*counter, error) { return openCounter(d, d.FS()) },
	Work: func(c *counter, w *waltest.Writes) error {
		for range 3 {
			if err := w.Do(func(int) error { return c.add(1) }); err != nil {
				return err
			}
		}
		return c.checkpoint()
	},
	Check: func(c *counter, h waltest.History) error { return h.CheckCount(c.sum) },

	FailCalls: true, FillDisk: true, Kill: true, Resume: true,
}

func TestCounterSurvivesCrashes(t *testing.T) { waltest.Run(t, counterTest) }

func ExampleExplore() {
	report, err := waltest.Explore(counterTest)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(report.Failures))
	// Output: 0
}
