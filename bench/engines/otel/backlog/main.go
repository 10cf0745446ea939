// Command backlog measures how wal/queue and adapter/otel start with a large backlog. It needs Linux.
//
//	go run ./otel/backlog -dir DIR
//
// One process fills a queue, and gets SIGKILL while it still puts items. A second process opens the queue, takes the
// first item, and puts one. The figures are those of that whole process. The extension runs under the persistent
// queue of the OpenTelemetry collector. The memory of both queues includes the collector's code.
//
// The bytes read depend on where in a segment the kill comes, by a factor of two. So there are five kills near the
// end of each fill, and the table has the highest figures.
//
// The exit code is 1 if a start reads more than 400 MiB, or has more than 64 MiB resident. It is also 1 if a figure
// for the large backlog is more than twice that for the small one.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

const (
	mib         = 1 << 20
	maxRead     = 400 * mib
	maxResident = 64 * mib
)

var (
	dir      = flag.String("dir", ".", "a `directory` with space for the large backlog")
	small    = flag.Int64("small", 1<<10, "the small backlog, in `MiB`")
	large    = flag.Int64("large", 10<<10, "the large backlog, in `MiB`")
	itemSize = flag.Int("item", 256<<10, "the size of an item, in `bytes`")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	run := compare
	if os.Getenv(jobVariable) != "" {
		run = work
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

// figures are the costs of one start.
type figures struct {
	read, resident float64 // bytes
	took           time.Duration
}

func compare() error {
	if *itemSize < 1 || *small < 200 || *large < *small {
		return errors.New("want -item above 0, -small at least 200, and -large at least -small")
	}
	fmt.Printf("%s\nItems of %d bytes.\n\n", rounds.Machine(*dir), *itemSize)
	fmt.Println("| queue | backlog, MiB | read, MiB | peak resident, MiB | start, ms |\n|---|---|---|---|---|")
	var missed error
	for _, name := range []string{plain, extension} {
		var starts []figures
		for _, size := range []int64{*small, *large} {
			f, err := measure(name, size*mib)
			if err != nil {
				return fmt.Errorf("%s, %d MiB: %w", name, size, err)
			}
			fmt.Printf("| %s | %d | %.1f | %.1f | %d |\n", name, size, f.read/mib, f.resident/mib, f.took.Milliseconds())
			starts = append(starts, f)
		}
		missed = errors.Join(missed,
			judge(name+", read", starts[0].read, starts[1].read, maxRead),
			judge(name+", resident", starts[0].resident, starts[1].resident, maxResident))
	}
	return missed
}

func judge(what string, small, large, limit float64) error {
	if max(small, large) > limit {
		return fmt.Errorf("%s: %.1f MiB, want at most %.0f", what, max(small, large)/mib, limit/mib)
	}
	if large > 2*small {
		return fmt.Errorf("%s: %.1f MiB for the large backlog, want at most twice %.1f", what, large/mib, small/mib)
	}
	return nil
}

func measure(name string, size int64) (f figures, err error) {
	empty, err := os.MkdirTemp(*dir, "backlog-")
	if err != nil {
		return f, err
	}
	defer os.RemoveAll(empty)
	// The last four fills end a quarter of a segment apart.
	for _, fill := range []int64{size - (36+40+44+48)*mib, 36 * mib, 40 * mib, 44 * mib, 48 * mib} {
		if _, err := spawn(empty, name, fill); err != nil {
			return f, err
		}
		start, err := spawn(empty, name, 0)
		if err != nil {
			return f, err
		}
		f = figures{max(f.read, start.read), max(f.resident, start.resident), max(f.took, start.took)}
	}
	return f, nil
}

// spawn runs work in a new process, and kills the process once it has printed its figures.
func spawn(dir, name string, fill int64) (f figures, err error) {
	child := exec.Command(os.Args[0], "-dir", dir, "-item", fmt.Sprint(*itemSize), "-large", fmt.Sprint(*large))
	child.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d", jobVariable, name, fill))
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	if err != nil {
		return f, err
	}
	began := time.Now()
	if err := child.Start(); err != nil {
		return f, err
	}
	_, err = fmt.Fscanln(out, &f.read, &f.resident)
	f.took = time.Since(began)
	child.Process.Kill()
	exit := child.Wait()
	if err != nil {
		return f, errors.Join(exit, err)
	}
	return f, nil
}
