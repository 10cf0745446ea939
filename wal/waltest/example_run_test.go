package waltest_test

import (
	"fmt"
	"log"
	"regexp"
	"testing"

	"github.com/tidemark/tidemark/wal/waltest"
)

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
}

func TestCounterSurvivesPowerLoss(t *testing.T) { waltest.Run(t, counterTest) }

func FuzzCounter(f *testing.F) {
	waltest.Fuzz(f, []byte{0, 1, 0}, func(input []byte) waltest.Test[*counter] {
		test := counterTest
		test.FailCalls, test.FillDisk, test.Resume = true, true, true
		test.Work = func(c *counter, w *waltest.Writes) error {
			for _, b := range input[:min(len(input), 20)] {
				err := w.Do(func(int) error { return c.add(1) })
				if err == nil && b%2 == 1 {
					err = c.checkpoint()
				}
				if err != nil {
					return err
				}
			}
			return nil
		}
		return test
	})
}

// This engine drops its records before it has saved them.
func ExampleExplore() {
	test := counterTest
	test.Work = func(c *counter, w *waltest.Writes) error {
		if err := w.Do(func(int) error { return c.add(1) }); err != nil {
			return err
		}
		if err := c.log.TruncateFront(c.lsn + 1); err != nil {
			return err
		}
		return c.checkpoint()
	}
	report, err := waltest.Explore(test)
	if err != nil {
		log.Fatal(err)
	}
	lines := regexp.MustCompile(` at \w+\.go:\d+`) // they change with each edit
	fmt.Println(lines.ReplaceAllString(report.Failures[0].Cause, ""))
	// Output:
	// The engine does not recover from the files as they are after "write store/log/FRONT 0+4096" (TruncateFront).
	// Lost: nothing. The end of the process is enough.
	// Missing: "rename store/checkpoint.tmp store/checkpoint" (Replace), which comes later.
	// Check the engine's logic: its recovery, its snapshot, or a change that is not one record or batch.
}
