package main

import (
	"fmt"
	"runtime"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal/files"
)

// series has one result for each round.
type series []float64

func (s *series) add(result float64) { *s = append(*s, result) }

// addMillis adds the time that work takes.
func (s *series) addMillis(work func() error) error {
	start := time.Now()
	err := work()
	s.add(1e3 * time.Since(start).Seconds())
	return err
}

// interleave calls each turn once a round. Unlike in package compare, a target stays open between its turns, and a turn
// may have several results.
func (p plan) interleave(turns ...func() error) error {
	return rounds.Plan{Contestants: len(turns), Rounds: p.rounds}.Run(func(i int) error {
		if err := p.settle(); err != nil {
			return err
		}
		return turns[i]()
	})
}

// settle keeps the next turn from paying for the garbage and the removed files of the last one.
func (p plan) settle() error {
	runtime.GC()
	return files.OS().SyncDir(p.dir)
}

// goal judges a ratio.
type goal func(ratio float64) string

var verdicts = map[bool]string{true: "met", false: "missed"}

func noGoal(float64) string { return "" }

func atLeast(bound float64) goal {
	return func(ratio float64) string { return fmt.Sprintf("at least %g: %s", bound, verdicts[ratio >= bound]) }
}

func atMost(bound float64) goal {
	return func(ratio float64) string { return fmt.Sprintf("at most %g: %s", bound, verdicts[ratio <= bound]) }
}

// compare writes a row with the ratio of first to second.
func (p plan) compare(name string, first, second series, judge goal) {
	ratios := rounds.Ratios(first, second)
	fmt.Fprintf(p.out, "| %s | %.0f | %.0f | %.2f (%.2f to %.2f) | %s |\n", name, rounds.Median(first), rounds.Median(second),
		rounds.Median(ratios), rounds.Quantile(ratios, 0.25), rounds.Quantile(ratios, 0.75), judge(rounds.Median(ratios)))
}
