package load

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// goal is a ratio that Tidemark should reach: relative to the disk, to the best of the other
// logs, or to itself with other work.
type goal struct {
	what    string
	target  string
	measure func(r *Report) (text []string, met bool) // text is nil if it was not measured
}

func goals() []goal {
	list := []goal{
		{"durable, 1 goroutine", "0.95 of the disk, and first", func(r *Report) ([]string, bool) { return r.durable(1, 0.95, 1) }},
		{"durable, 8 goroutines", "0.80 of the disk, 2 times the best", func(r *Report) ([]string, bool) { return r.durable(8, 0.80, 2) }},
		{"durable, 64 goroutines", "0.80 of the disk, 1.5 times the best", func(r *Report) ([]string, bool) { return r.durable(64, 0.80, 1.5) }},
		{"durable, 256 goroutines", "0.60 of the disk, 1.2 times the best", func(r *Report) ([]string, bool) { return r.durable(256, 0.60, 1.2) }},
		{"records a sync, for each of 2 to 64 goroutines", "0.85", (*Report).perSync},
	}
	for _, n := range []int{8, 64} {
		w := Computing(n, CommonSize, computing).Name
		list = append(list, goal{w + ", relative to 1 goroutine", "0.9", func(r *Report) ([]string, bool) {
			return r.all(0.9, true, r.versusWorkload(w, Computing(1, CommonSize, computing).Name, Result.Rate))
		}})
	}
	for _, rate := range openLoopRates {
		w := OpenLoop(rate, CommonSize).Name
		list = append(list, goal{w + ": p50, p99", "at most pebble's", func(r *Report) ([]string, bool) {
			return r.all(1, false,
				r.versus("p50 ", w, "pebble", func(x Result) float64 { return float64(x.Latency.P50) }),
				r.versus("p99 ", w, "pebble", func(x Result) float64 { return float64(x.Latency.P99) }))
		}})
	}
	for _, size := range []int{CommonSize, 4 << 10} {
		w := FireAndForget(size).Name
		list = append(list, goal{w, "1.3 times pebble", func(r *Report) ([]string, bool) {
			return r.all(1.3, true, r.versus("", w, "pebble", Result.Rate))
		}})
	}
	list = append(list, goal{Bulk().Name, "0.60 of the disk", func(r *Report) ([]string, bool) {
		return r.all(0.6, true, r.versusDisk(Bulk().Name))
	}})
	for _, size := range []int{CommonSize, 4 << 10} {
		w := Scan(scanned, size, false).Name
		list = append(list, goal{w, "1.3 times the best", func(r *Report) ([]string, bool) {
			return r.all(1.3, true, r.versus("", w, "", Result.Rate))
		}})
	}
	points := Points(1, pointed, CommonSize).Name
	return append(list,
		goal{points, "1 µs", func(r *Report) ([]string, bool) { return r.mean(points, time.Microsecond) }},
		goal{"bytes on disk for a byte of data, 64 goroutines", "1.10", func(r *Report) ([]string, bool) {
			m, _ := r.measured(Durable(64, CommonSize).Name)
			v, ok := m.Median(r.first(), func(_ Round, res Result) float64 { return res.onDisk() })
			if strings.Contains(r.first(), ",") { // a truncated log no longer has all its data
				return nil, false
			}
			return r.all(1.10, false, found{"", v, ok && v > 0})
		}},
		goal{"p99.9 with segments of 4 MiB, relative to 64 MiB", "1.5", func(r *Report) ([]string, bool) {
			p999 := func(x Result) float64 { return float64(x.Latency.P999) }
			return r.all(1.5, false, r.versusWorkload(Rotation(8, 4<<10, 4<<20).Name, Rotation(8, 4<<10, 64<<20).Name, p999))
		}},
		goal{"open, 1600 segments, relative to 16", "5", func(r *Report) ([]string, bool) {
			p50 := func(x Result) float64 { return float64(x.Latency.P50) }
			return r.all(5, false, r.versusWorkload(OpeningSegments(1600).Name, OpeningSegments(16).Name, p50))
		}},
	)
}

// found is a figure. ok is false if it was not measured.
type found struct {
	label string
	value float64
	ok    bool
}

// all returns the figures as text, and whether all reach the limit: at least it if more is set,
// else at most.
func (r *Report) all(limit float64, more bool, list ...found) (text []string, met bool) {
	met = true
	for _, f := range list {
		if !f.ok {
			return nil, false
		}
		text = append(text, fmt.Sprintf("%s%.2f", f.label, f.value))
		met = met && (more && f.value >= limit || !more && f.value <= limit)
	}
	return text, met
}

func (r *Report) measured(workload string) (m Measured, ok bool) {
	for _, m := range r.Measured {
		if m.Workload == workload {
			return m, true
		}
	}
	return m, false
}

// first returns the target that the goals are about.
func (r *Report) first() string { return r.Targets[0] }

// own reports whether a target is the first one, perhaps used in another way.
func (r *Report) own(name string) bool {
	ours, _, _ := strings.Cut(r.first(), ",")
	its, _, _ := strings.Cut(name, ",")
	return its == ours
}

// as returns a copy of r with another target first.
func (r *Report) as(name string) *Report {
	to := *r
	to.Targets = append([]string{name}, slices.DeleteFunc(slices.Clone(r.Targets), func(n string) bool { return n == name })...)
	return &to
}

func (r *Report) versusDisk(workload string) (f found) {
	if m, ok := r.measured(workload); ok {
		f.value, f.ok = m.VersusDisk(r.first())
	}
	return f
}

// versus compares the first target with another one, or with the best of the others if other is
// "". f returns the figure to compare. The result is the median over the rounds.
func (r *Report) versus(label, workload, other string, f func(Result) float64) found {
	m, _ := r.measured(workload)
	var v []float64
	for _, round := range m.Kept() {
		ours, ok := round.Results[r.first()]
		best := 0.0
		for name, res := range round.Results {
			if !r.own(name) && (other == "" || other == name) {
				best = max(best, f(res))
			}
		}
		if ok && best > 0 {
			v = append(v, f(ours)/best)
		}
	}
	return found{label, rounds.Median(v), len(v) > 0}
}

// versusWorkload compares the figures of the first target in two workloads.
func (r *Report) versusWorkload(workload, to string, f func(Result) float64) found {
	a, _ := r.measured(workload)
	b, _ := r.measured(to)
	of := func(_ Round, res Result) float64 { return f(res) }
	x, okx := a.Median(r.first(), of)
	y, oky := b.Median(r.first(), of)
	return found{"", x / y, okx && oky && y > 0}
}

// durable compares the appends of n goroutines with the disk, and with the best of the other
// logs.
func (r *Report) durable(n int, versusDisk, versusBest float64) ([]string, bool) {
	w := Durable(n, CommonSize).Name
	disk, met := r.all(versusDisk, true, r.versusDisk(w))
	best, first := r.all(versusBest, true, r.versus("", w, "", Result.Rate))
	if disk == nil || best == nil {
		return nil, false
	}
	return []string{disk[0] + " of the disk", best[0] + " times the best"}, met && first
}

func (r *Report) perSync() (text []string, met bool) {
	met = true
	for _, n := range Goroutines {
		if n == 1 || n > 64 {
			continue
		}
		m, _ := r.measured(Durable(n, CommonSize).Name)
		v, ok := m.Median(r.first(), func(_ Round, res Result) float64 { return res.PerSync() / float64(n) })
		if !ok || v == 0 {
			return nil, false
		}
		text = append(text, fmt.Sprintf("%d: %.2f", n, v))
		met = met && v >= 0.85
	}
	return text, met
}

func (r *Report) mean(workload string, limit time.Duration) ([]string, bool) {
	m, _ := r.measured(workload)
	v, ok := m.Median(r.first(), func(_ Round, res Result) float64 { return float64(res.Latency.Mean) })
	if !ok {
		return nil, false
	}
	return []string{micros(v)}, v <= float64(limit)
}

// Goals writes each goal, the figure that was measured, and whether the goal is met. It does so
// for each way in which the first target was used. It leaves out goals that were not measured.
func (r *Report) Goals(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "\ngoal\ttarget\tmeasured\t")
	for _, g := range goals() {
		for _, name := range r.Targets {
			if !r.own(name) {
				continue
			}
			text, met := g.measure(r.as(name))
			if text == nil {
				continue
			}
			mark := "missed"
			if met {
				mark = "met"
			}
			_, way, _ := strings.Cut(name, ", ")
			if way != "" {
				way = " (" + way + ")"
			}
			fmt.Fprintf(t, "%s%s\t%s\t%s\t%s\n", g.what, way, g.target, strings.Join(text, ", "), mark)
		}
	}
	return t.Flush()
}
