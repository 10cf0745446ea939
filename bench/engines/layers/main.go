// Command layers measures the layers above the log: wal/machine and wal/queue. The file of each part has its method:
//
//	rate     Machine.Do beside Log.Append
//	save     the time of a large save, and the latency of calls during it, beside a plain file
//	replay   Open beside a plain scan
//	growth   the time to open, and the machine's memory, with ten times the state
//	map      a small durable map beside bbolt and Pebble
//	queue    a queue with a consumer beside Log.Append and dque
//
// In each round the targets take turns in a new random order. A ratio is always that of two results of the same round.
// The default run takes some minutes, and needs 5 GiB of disk space.
//
//	go run ./layers -dir /on/the/disk
//	go run ./layers -dir /on/the/disk -parts save -size 256 -chunk 64
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

const allParts = "rate,save,replay,growth,map,queue"

var parts = map[string]struct {
	rounds  int
	measure func(plan) error
}{
	"rate":   {61, plan.rate},
	"save":   {5, plan.save},
	"replay": {15, plan.replay},
	"growth": {3, plan.growth},
	"map":    {25, plan.durableMap},
	"queue":  {61, plan.queue},
}

// plan says where and how much to measure.
type plan struct {
	out    io.Writer
	dir    string
	rounds int           // 0: each part has its own number
	turn   time.Duration // of one target in one round of a rate
	size   int64         // bytes of the large state
	chunk  int           // Options.ChunkSize
}

func main() {
	p := plan{out: os.Stdout}
	flag.StringVar(&p.dir, "dir", ".", "a `directory` on the disk to measure")
	flag.IntVar(&p.rounds, "rounds", 0, "how often to measure each target; by default each part has its own number")
	flag.DurationVar(&p.turn, "for", 100*time.Millisecond, "how long a target works in one round of rate, map and queue")
	size := flag.Int64("size", 1024, "`MiB` of state in save and growth; replay reads a quarter of it")
	chunk := flag.Int("chunk", 0, "Options.ChunkSize in save and growth, in `KiB`; by default that of the machine")
	names := flag.String("parts", allParts, "the `parts` to measure")
	flag.Parse()
	p.size = *size << 20
	p.chunk = *chunk << 10
	if err := p.run(strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run measures the parts, and writes a table of Markdown for each.
func (p plan) run(names []string) error {
	if p.rounds < 0 || p.size <= 0 {
		return fmt.Errorf("-rounds is %d and -size is %d, want positive numbers", p.rounds, p.size>>20)
	}
	for _, name := range names {
		if _, ok := parts[name]; !ok {
			return fmt.Errorf("-parts has %q, want some of %s", name, allParts)
		}
	}
	fmt.Fprintf(p.out, "%s\nEach row compares two medians. The quartiles of their ratio are in brackets.\n", rounds.Machine(p.dir))
	for _, name := range names {
		one := p
		one.rounds = cmp.Or(p.rounds, parts[name].rounds)
		fmt.Fprintf(p.out, "\n| %s, %d rounds | first | second | ratio | goal |\n|---|---|---|---|---|\n", name, one.rounds)
		if err := one.inNewDir(parts[name].measure); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// inNewDir gives measure an empty directory, and removes that afterwards.
func (p plan) inNewDir(measure func(plan) error) (err error) {
	inner := p
	inner.dir, err = os.MkdirTemp(p.dir, "layers-")
	if err != nil {
		return err
	}
	return errors.Join(measure(inner), os.RemoveAll(inner.dir), p.settle())
}

// closeInto closes c, and adds its error to *err.
func closeInto(err *error, c io.Closer) { *err = errors.Join(*err, c.Close()) }
