// Command ceiling compares durable appends with the least work that any group commit must do:
//
//	go run ./bench/ceiling -dir DIR
//
// Choose the file system with the fastest syncs, since slow ones hide the work of the log.
//
// The log is used as an engine uses it. It is truncated 50 times a second, and recycles its files.
// The minimal commit overwrites one file, and is told how many goroutines append. The two take turns
// in many short rounds, and the command prints the median and the quartiles of their ratios.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/internal/rounds"
)

// plan says what to measure.
type plan struct {
	dir        string
	goroutines []int
	rounds     int
	length     time.Duration // of one turn
	fileSize   int64         // of a segment, and of the file of the minimal commit
}

func main() {
	p := plan{goroutines: []int{1, 8, 64, 256, 1024}, fileSize: 64 << 20}
	flag.StringVar(&p.dir, "dir", ".", "a directory on the file system to measure")
	flag.IntVar(&p.rounds, "rounds", 41, "how many rounds")
	flag.DurationVar(&p.length, "for", 100*time.Millisecond, "how long a turn takes, after a warm-up of a fifth of that")
	flag.Parse()
	if err := p.run(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "ceiling:", err)
		os.Exit(1)
	}
}

func (p plan) run(out io.Writer) (err error) {
	if p.rounds < 1 || p.length <= 0 {
		return fmt.Errorf("-rounds is %d and -for is %v, want more than 0", p.rounds, p.length)
	}
	dir, err := os.MkdirTemp(p.dir, "ceiling-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	least, err := newMinimal(filepath.Join(dir, "minimal"), p.fileSize)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, least.file.Close()) }()
	log, err := openTruncated(filepath.Join(dir, "log"), p.fileSize)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()

	fmt.Fprintln(out, "goroutines  tidemark/s  minimal/s  ratio  quartiles")
	for _, n := range p.goroutines {
		if err := p.compare(out, n, log, least); err != nil {
			return err
		}
	}
	return nil
}

// compare prints the row for n goroutines.
func (p plan) compare(out io.Writer, n int, both ...committer) error {
	rates, err := rounds.Measure(rounds.Plan{Contestants: len(both), Rounds: p.rounds}, func(i int) (float64, error) {
		return rate(both[i], n, p.length)
	})
	if err != nil {
		return err
	}
	ratios := rounds.Ratios(rates[0], rates[1])
	_, err = fmt.Fprintf(out, "%10d  %10.0f  %9.0f  %5.2f  %.2f-%.2f\n", n, rounds.Median(rates[0]), rounds.Median(rates[1]),
		rounds.Median(ratios), rounds.Quantile(ratios, 0.25), rounds.Quantile(ratios, 0.75))
	return err
}
