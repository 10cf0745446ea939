// Command ceiling compares durable appends with the least work that any group commit must do:
//
//	go run ./bench/ceiling -dir DIR
//
// Choose the file system with the fastest syncs, since slow ones hide the work of the log.
//
// The log is used as an engine uses it. It is truncated 50 times a second, and recycles its files.
// The minimal commit overwrites one file, and is told how many goroutines append. The ceiling
// also writes the log's frames to recycled segments, and syncs a page for each truncation. They take turns in
// many short rounds. The command prints the median and the quartiles of the ratios to the minimal commit.
//
// Two files on one disk can differ in speed by a tenth. So the rounds use several sets of files.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// plan says what to measure.
type plan struct {
	dir        string
	goroutines []int
	sets       int
	rounds     int           // on each set
	length     time.Duration // of one turn
	fileSize   int64         // of a segment, and of the file of the minimal commit
}

func main() {
	p := plan{goroutines: []int{1, 8, 64, 256, 1024}, fileSize: 64 << 20}
	flag.StringVar(&p.dir, "dir", ".", "a directory on the file system to measure")
	flag.IntVar(&p.sets, "sets", 6, "how many sets of files")
	flag.IntVar(&p.rounds, "rounds", 7, "how many rounds on each set")
	flag.DurationVar(&p.length, "for", 100*time.Millisecond, "how long a turn takes, after a warm-up of a fifth of that")
	flag.Parse()
	if err := p.run(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "ceiling:", err)
		os.Exit(1)
	}
}

// contestants open the committers. The first one is the measure of the others.
var contestants = [...]func(dir string, fileSize int64) (committer, error){openMinimal, openTruncated, openFormatted}

// row has the rates of each contestant, round by round.
type row [len(contestants)][]float64

func (p plan) run(out io.Writer) error {
	if p.sets < 1 || p.rounds < 1 || p.length <= 0 {
		return fmt.Errorf("-sets is %d, -rounds is %d and -for is %v, want more than 0", p.sets, p.rounds, p.length)
	}
	rows := make([]row, len(p.goroutines))
	for set := range p.sets {
		if err := p.measure(set, rows); err != nil {
			return err
		}
	}
	text := "goroutines  minimal/s  tidemark          ceiling\n"
	for i, r := range rows {
		text += fmt.Sprintf("%10d  %9.0f  %s  %s\n", p.goroutines[i], rounds.Median(r[0]), r.ratio(1), r.ratio(2))
	}
	_, err := io.WriteString(out, text)
	return err
}

func (r row) ratio(contestant int) string {
	ratios := rounds.Ratios(r[contestant], r[0])
	return fmt.Sprintf("%.2f (%.2f-%.2f)", rounds.Median(ratios), rounds.Quantile(ratios, 0.25), rounds.Quantile(ratios, 0.75))
}

// measure adds the rounds on one set of new files to rows.
func (p plan) measure(set int, rows []row) (err error) {
	dir, err := os.MkdirTemp(p.dir, "ceiling-")
	if err != nil {
		return err
	}
	var all [len(contestants)]committer
	defer func() {
		for _, c := range all {
			if c != nil {
				err = errors.Join(err, c.Close())
			}
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	for n := range all {
		i := (n + set) % len(all) // each one is the first in turn
		if all[i], err = p.open(i, dir); err != nil {
			return err
		}
	}
	for at, n := range p.goroutines {
		rates, err := rounds.Measure(rounds.Plan{Contestants: len(all), Rounds: p.rounds}, func(i int) (float64, error) {
			return rate(all[i], n, p.length)
		})
		if err != nil {
			return err
		}
		for i := range rates {
			rows[at][i] = append(rows[at][i], rates[i]...)
		}
	}
	return nil
}

// open opens a contestant below dir, and appends five files of records. By then it recycles its files.
func (p plan) open(contestant int, dir string) (committer, error) {
	dir, err := os.MkdirTemp(dir, "")
	if err != nil {
		return nil, err
	}
	c, err := contestants[contestant](dir, p.fileSize)
	if err != nil {
		return nil, err
	}
	const length = 2 * truncateEvery
	for bytes := 0.0; bytes < float64(5*p.fileSize); {
		perSecond, err := rate(c, 256, length)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		bytes += perSecond * length.Seconds() * recordSize
	}
	return c, nil
}
