// Package compare has the flags and the tables of the commands that compare an adapter with its rivals. In each round the
// targets take turns in a new random order, each in an empty directory. A ratio is always that of two results of the same round.
package compare

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal/files"
)

// Table is one comparison.
type Table struct {
	Unit    string   // of the results, such as "µs" or "commits/s". If it ends with "/s", more is better
	Targets []string // the columns. The first one is compared with each of the others
	Rows    []Row
	Goal    float64 // how many times as fast as the best rival the first target should be; 0: there is no goal
}

// Row is one workload.
type Row struct {
	Name string

	// Measure runs the workload on a target for about d, in the empty directory dir.
	Measure func(target, dir string, d time.Duration) (float64, error)
}

// Plan says where and how long to measure.
type Plan struct {
	Dir    string
	Rounds int
	For    time.Duration // of one target in one round
	Rows   string        // a regular expression that selects rows by name
}

// Main reads a plan from the flags, and prints the tables.
func Main(tables ...Table) {
	var p Plan
	flag.StringVar(&p.Dir, "dir", ".", "a `directory` on the disk to measure")
	flag.IntVar(&p.Rounds, "rounds", 9, "how often to measure each target")
	flag.DurationVar(&p.For, "for", 300*time.Millisecond, "how long a target works in one round")
	flag.StringVar(&p.Rows, "run", "", "measure only the rows that match this `regexp`")
	flag.Parse()
	if err := p.Run(os.Stdout, tables...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Run measures the tables and writes them as Markdown.
func (p Plan) Run(w io.Writer, tables ...Table) error {
	selected, err := regexp.Compile(p.Rows)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	if p.Rounds < 1 {
		return fmt.Errorf("-rounds is %d, want at least 1", p.Rounds)
	}
	fmt.Fprintf(w, "%s\nMedians of %d rounds of %v. "+
		"In brackets: how many times as fast the first column is, and the quartiles of that.\n",
		rounds.Machine(p.Dir), p.Rounds, p.For)
	err = fmt.Errorf("-run: no row matches %q", p.Rows)
	for _, t := range tables {
		head := fmt.Sprintf("\n| %s | %s |\n|---|%s\n", t.Unit, strings.Join(t.Targets, " | "),
			strings.Repeat("---|", len(t.Targets)))
		goals := ""
		for _, row := range t.Rows {
			if !selected.MatchString(row.Name) {
				continue
			}
			var results [][]float64
			results, err = p.measure(t.Targets, row)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%s| %s | %s |\n", head, row.Name, strings.Join(t.cells(results), " | "))
			head = ""
			goals += t.goal(row, results)
		}
		if goals != "" {
			fmt.Fprint(w, "\n", goals)
		}
	}
	return err
}

// measure returns the results by target and round.
func (p Plan) measure(targets []string, row Row) ([][]float64, error) {
	return rounds.Measure(rounds.Plan{Contestants: len(targets), Rounds: p.Rounds}, func(i int) (float64, error) {
		dir, err := os.MkdirTemp(p.Dir, "rounds-")
		if err != nil {
			return 0, err
		}
		result, err := row.Measure(targets[i], dir, p.For)
		if err := errors.Join(err, os.RemoveAll(dir), settle(p.Dir)); err != nil {
			return 0, fmt.Errorf("%s, %s: %w", row.Name, targets[i], err)
		}
		return result, nil
	})
}

// settle keeps the next target from paying for the garbage and the removed files of the last one.
func settle(dir string) error {
	runtime.GC()
	return files.OS().SyncDir(dir)
}

func (t Table) cells(results [][]float64) []string {
	cells := []string{number(rounds.Median(results[0]))}
	for _, rival := range results[1:] {
		ratios := t.ratios(results[0], rival)
		cells = append(cells, fmt.Sprintf("%s (%.2f, %.2f to %.2f)",
			number(rounds.Median(rival)), rounds.Median(ratios), rounds.Quantile(ratios, 0.25), rounds.Quantile(ratios, 0.75)))
	}
	return cells
}

// ratios returns how many times as fast as the rival we are, in each round.
func (t Table) ratios(ours, rival []float64) []float64 {
	if strings.HasSuffix(t.Unit, "/s") {
		return rounds.Ratios(ours, rival)
	}
	return rounds.Ratios(rival, ours)
}

// goal returns a line that compares the first target with the best rival of each round.
func (t Table) goal(row Row, results [][]float64) string {
	if t.Goal == 0 {
		return ""
	}
	toBest := slices.Repeat([]float64{math.Inf(1)}, len(results[0]))
	for _, rival := range results[1:] {
		for round, ratio := range t.ratios(results[0], rival) {
			toBest[round] = min(toBest[round], ratio)
		}
	}
	median := rounds.Median(toBest)
	verdict := "met"
	if median < t.Goal {
		verdict = "missed"
	}
	return fmt.Sprintf("%s: %.2f times the best rival, goal at least %g: %s\n", row.Name, median, t.Goal, verdict)
}

func number(x float64) string {
	if x < 100 {
		return fmt.Sprintf("%.3g", x)
	}
	return fmt.Sprintf("%.0f", x)
}
