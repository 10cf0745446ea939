package load

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// Report has the results of a [Plan].
type Report struct {
	Machine  string
	When     time.Time
	Targets  []string // all are compared with the first one
	Gaps     map[string][]string
	Measured []Measured
}

// JSON writes the report to w, with all rounds. [Read] reads it.
func (r *Report) JSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "\t")
	return e.Encode(r)
}

// Read reads reports that JSON wrote, and combines them. They must come from the same machine
// and have the same first target.
func Read(paths ...string) (*Report, error) {
	var all *Report
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		var r Report
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if all == nil {
			all = &r
			continue
		}
		if r.Machine != all.Machine || r.Targets[0] != all.Targets[0] {
			return nil, fmt.Errorf("%s: the machine or the first target differs from that of %s", path, paths[0])
		}
		all.add(&r)
	}
	return all, nil
}

// add adds the rounds of other to r.
func (r *Report) add(other *Report) {
	for _, name := range other.Targets {
		if !slices.Contains(r.Targets, name) {
			r.Targets = append(r.Targets, name)
			r.Gaps = maps.Clone(r.Gaps)
			if r.Gaps == nil {
				r.Gaps = map[string][]string{}
			}
			r.Gaps[name] = other.Gaps[name]
		}
	}
	for _, m := range other.Measured {
		i := slices.IndexFunc(r.Measured, func(have Measured) bool { return have.Workload == m.Workload })
		if i < 0 {
			r.Measured = append(r.Measured, m)
			continue
		}
		r.Measured[i].Rounds = append(r.Measured[i].Rounds, m.Rounds...)
	}
}

// Kept returns the rounds that count, which are those with a steady disk. If they are fewer than
// half, it returns all rounds.
func (m Measured) Kept() []Round {
	var kept []Round
	for _, r := range m.Rounds {
		if r.Steady() {
			kept = append(kept, r)
		}
	}
	if 2*len(kept) < len(m.Rounds) {
		return m.Rounds
	}
	return kept
}

// Median returns the median of f over the results of the target, in the rounds that count. It
// returns false if there is no result.
func (m Measured) Median(target string, f func(Round, Result) float64) (float64, bool) {
	var v []float64
	for _, r := range m.Kept() {
		if res, ok := r.Results[target]; ok {
			v = append(v, f(r, res))
		}
	}
	return rounds.Median(v), len(v) > 0
}

// VersusDisk returns the median throughput of the target relative to the disk. It returns false if
// it was not measured.
func (m Measured) VersusDisk(target string) (float64, bool) {
	limited := false
	v, ok := m.Median(target, func(round Round, res Result) float64 {
		if round.limit() == 0 {
			return 0
		}
		limited = true
		return res.Rate() / round.limit()
	})
	return v, ok && limited
}

// Text writes a table for each workload, and the goals. The figures are medians over the
// rounds. A ratio is computed within each round first.
func (r *Report) Text(w io.Writer) error {
	fmt.Fprintf(w, "%s\n%s\n", r.Machine, r.When.Format(time.DateTime))
	for _, m := range r.Measured {
		if err := r.table(w, m); err != nil {
			return err
		}
	}
	if err := errors.Join(r.Goals(w), r.moreGoals(w)); err != nil {
		return err
	}
	fmt.Fprintln(w)
	for _, t := range r.Targets {
		if gaps := r.Gaps[t]; len(gaps) > 0 {
			fmt.Fprintf(w, "%s: %s\n", t, strings.Join(gaps, "; "))
		}
	}
	return nil
}

func (r *Report) table(w io.Writer, m Measured) error {
	fmt.Fprintf(w, "\n%s (%d of %d rounds count; %v for each log)\n", m.Workload, len(m.Kept()), len(m.Rounds), m.For)
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "\trecords/s\tvs disk\tvs first\tp50\tp99\tp99.9\tmax\trecords a sync\tCPU µs a record\tallocs a record\tRSS MiB\tstored B/B\twritten B/B\t")
	limited, targets := false, m.Targets
	if targets == nil {
		targets = r.Targets
	}
	for _, name := range targets {
		med := func(f func(Result) float64) float64 {
			v, _ := m.Median(name, func(_ Round, res Result) float64 { return f(res) })
			return v
		}
		rate, ok := m.Median(name, func(_ Round, res Result) float64 { return res.Rate() })
		if !ok {
			fmt.Fprintf(t, "%s\t%s\t\n", name, m.Left[name])
			continue
		}
		versusDisk, hasLimit := m.VersusDisk(name)
		limited = limited || hasLimit
		toFirst, _ := m.Median(name, func(round Round, res Result) float64 {
			return res.Rate() / round.Results[targets[0]].Rate()
		})
		us := func(f func(Latency) time.Duration) string {
			return micros(med(func(res Result) float64 { return float64(f(res.Latency)) }))
		}
		fmt.Fprintf(t, "%s\t%.0f\t%s\t%.2f\t%s\t%s\t%s\t%s\t%.1f\t%.2f\t%.2f\t%.0f\t%s\t%s\t\n", name, rate, ratio(versusDisk), toFirst,
			us(func(l Latency) time.Duration { return l.P50 }), us(func(l Latency) time.Duration { return l.P99 }),
			us(func(l Latency) time.Duration { return l.P999 }), us(func(l Latency) time.Duration { return l.Max }),
			med(Result.PerSync),
			med(func(res Result) float64 { return res.CPU.Seconds() / float64(res.Records) * 1e6 }),
			med(func(res Result) float64 { return float64(res.Allocs) / float64(res.Records) }),
			med(func(res Result) float64 { return float64(res.Resident) / (1 << 20) }),
			ratio(med(Result.onDisk)), ratio(med(Result.toDevice)))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if limited {
		disk, _ := m.Median(targets[0], func(round Round, _ Result) float64 { return round.limit() })
		fmt.Fprintf(w, "the disk, without a log: %.0f records/s\n", disk)
	}
	return nil
}

func ratio(v float64) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", v)
}

func micros(ns float64) string {
	if ns == 0 {
		return "-"
	}
	return time.Duration(ns).Round(100 * time.Nanosecond).String()
}
