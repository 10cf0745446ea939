package load

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// verdict is a goal, with its figure.
type verdict struct{ what, goal, measured, mark string }

func judge(what, goal string, met bool, format string, figures ...any) verdict {
	v := verdict{what, goal, fmt.Sprintf(format, figures...), "missed"}
	if met {
		v.mark = "met"
	}
	return v
}

// moreGoals writes the goals of the workloads of [Streams], [Encryption], [Archive] and [Callers]
// that were measured, as [Report.Goals] does.
func (r *Report) moreGoals(w io.Writer) error {
	judges := map[string]func(Measured) []verdict{
		streamAppends: appendGoals, streamSeparate: separateGoals, streamReclaim: reclaimGoals,
		streamFootprint: footprintGoals, streamOpen: openGoals}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, m := range r.Measured {
		if goals := judges[m.Workload]; goals != nil && len(m.Rounds) > 0 {
			for _, v := range goals(m) {
				fmt.Fprintf(t, "streams: %s\t%s\t%s\t%s\n", v.what, v.goal, v.measured, v.mark)
			}
		}
		for _, v := range slices.Concat(encryptionVerdicts(m), archiveVerdicts(m), callersVerdicts(m)) {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", v.what, v.goal, v.measured, v.mark)
		}
	}
	return t.Flush()
}

// of returns the median of a figure of the target.
func (m Measured) of(target string, f func(Result) float64) float64 {
	v, _ := m.Median(target, func(_ Round, res Result) float64 { return f(res) })
	return v
}

// relative returns the median of a figure of the target, relative to another one in the same round.
func (m Measured) relative(target, to string, f func(Result) float64) float64 {
	v, _ := m.Median(target, func(round Round, res Result) float64 { return f(res) / f(round.Results[to]) })
	return v
}

// worst returns the result of the target in which f is highest.
func (m Measured) worst(target string, f func(Result) float64) Result {
	worst := m.Rounds[0].Results[target]
	for _, round := range m.Rounds {
		if res := round.Results[target]; f(res) > f(worst) {
			worst = res
		}
	}
	return worst
}

// appendGoals rounds allocations down, as testing.AllocsPerRun does. The fraction is the growth of
// the index, the background work and the benchmark itself.
func appendGoals(m Measured) (list []verdict) {
	allocs := func(res Result) float64 { return quotient(int64(res.Allocs), res.Records) }
	for _, name := range setNames {
		v := m.relative(name, oneLog, Result.Rate)
		list = append(list, judge(name+", to one log", "0.80", v >= 0.8, "%.2f", v))
	}
	v := m.of(thousand, allocs)
	return append(list, judge("allocations of an append", "0", v < 1, "%d, rounded down from %.2f; one log has %.2f", int(v), v, m.of(oneLog, allocs)))
}

// separateGoals also gives the ratio of one plain log, which streams cannot exceed.
func separateGoals(m Measured) []verdict {
	v := m.relative(thousand, aLogEach, Result.Rate)
	each := judge(thousand+", to a log each", "15", v >= 15, "%.1f; one log has %.1f", v, m.relative(oneLog, aLogEach, Result.Rate))
	if why := m.Left[aLogEach]; why != "" {
		each.measured, each.mark = why, "not measured"
	}
	return []verdict{each}
}

func mib(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// reclaimGoals compares with the faster plain log, and takes the highest peak of all rounds.
func reclaimGoals(m Measured) []verdict {
	p99 := func(target string) time.Duration {
		return time.Duration(m.of(target, func(res Result) float64 { return float64(res.Latency.P99) })).Round(10 * time.Microsecond)
	}
	truncated, growing := m.relative(thousand, truncatedLog, Result.Rate), m.relative(thousand, oneLog, Result.Rate)
	allowed := func(s SetResult) int64 { return 3*s.Live + 4*s.Segment }
	s := m.worst(thousand, func(res Result) float64 { return quotient(res.Set.Peak, allowed(res.Set)) }).Set
	return []verdict{
		judge("reclaiming, to one log", "0.70", min(truncated, growing) >= 0.7,
			"%.2f of a truncated log, %.2f of a growing one; p99 %v, theirs %v and %v", truncated, growing, p99(thousand), p99(truncatedLog), p99(oneLog)),
		judge("reclaiming, peak of the disk", fmt.Sprintf("%.1f MiB: 3 × %.1f live + 4 × %.3g", mib(allowed(s)), mib(s.Live), mib(s.Segment)),
			s.Peak <= allowed(s), "%.1f MiB; moved %d records, dropped %d segments of %s", mib(s.Peak), s.Moved, s.Dropped, bytesOf(int(s.Segment))),
	}
}

func footprintGoals(m Measured) []verdict {
	open := m.worst(tenThousand, func(res Result) float64 { return float64(res.Set.Descriptors) }).Set.Descriptors
	stream := m.of(tenThousand, func(res Result) float64 { return res.Set.PerStream })
	record := m.of(tenThousand, func(res Result) float64 { return res.Set.PerRecord })
	files := judge(tenThousand+", descriptors", "8", open <= 8, "%d", open)
	if open == 0 {
		files.measured, files.mark = "this system has no /dev/fd", "not measured"
	}
	return []verdict{files,
		judge(tenThousand+", memory a stream", "1024 B", stream <= 1024, "%.0f B", stream),
		judge(tenThousand+", memory a live record", "24 B", record <= 24, "%.1f B", record),
	}
}

func openGoals(m Measured) []verdict {
	goal := func(what string, took func(Result) time.Duration) verdict {
		ms := func(res Result) float64 { return took(res).Seconds() * 1000 }
		v := m.relative(writtenOften, writtenOnce, ms)
		return judge(what, "1.50", v <= 1.5, "%.2f: %.1f ms to %.1f ms, with %.1f MiB live", v, m.of(writtenOften, ms), m.of(writtenOnce, ms),
			mib(m.Rounds[0].Results[writtenOften].Set.Live))
	}
	return []verdict{
		goal("open, written 10 times to once", func(res Result) time.Duration { return res.Latency.P50 }),
		goal("the same, not closed", func(res Result) time.Duration { return res.Set.Unclosed }),
	}
}
