package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// row is one comparison. Its first line is compared with each of the others.
type row struct {
	name, title, unit string
	rounds            int
	lines             []line
}

// line is one measurement of a row.
type line struct {
	name  string
	start starter // nil: the work needs no server
	work  work
	bar   *bar // on the first line for its result, on the others for the ratio; nil: none
}

// bar is a bound that Tidemark must meet.
type bar struct {
	relation string // "<", "<=" or ">="
	bound    float64
}

func (b bar) met(x float64) bool {
	return map[string]bool{"<": x < b.bound, "<=": x <= b.bound, ">=": x >= b.bound}[b.relation]
}

const ours, synced, unsynced = "Tidemark", "JetStream, sync_always", "JetStream, no sync"

func (p plan) rows() []row {
	one, many := latency(p.period), closedLoop(64, p.period)
	batches := pipelined(4, p.window, p.period)
	return []row{
		{"latency", "1 client, p50", "µs", p.rounds, []line{
			{ours, startTidemark, one, nil},
			{synced, startSyncedNATS, one, &bar{"<=", 1.5}},
			{unsynced, startNATS, one, nil},
		}},
		{"clients", "64 in closed loops", "records/s", p.rounds, []line{
			{ours, startTidemark, many, nil},
			{synced, startSyncedNATS, many, &bar{">=", 5}},
			{unsynced, startNATS, many, nil},
		}},
		{"pipelined", "4 clients, batches of 64", "records/s", p.rounds, []line{
			{ours, startTidemark, batches, nil},
			{unsynced, startNATS, batches, &bar{">=", 3}},
		}},
		{"disk", fmt.Sprintf("%d MiB in records of 1 KiB", p.diskMiB), "bytes a byte", 1, []line{
			{ours, startTidemark, diskUse(64, p.diskMiB<<10), &bar{"<=", 1.12}},
		}},
		{"idle", fmt.Sprintf("1,000 tails for %v", p.idle), "% of a core", 1, []line{
			{ours, startTidemark, idleTails(1000, p.idle), &bar{"<", 2}},
		}},
		{"tail", "1 client, p50", "µs", p.rounds, []line{
			{"Tidemark, append to tail", startTidemark, tailLatency(p.period), nil},
			{"Tidemark, append", startTidemark, one, &bar{"<=", 2}},
		}},
		{"kafka-latency", "1 client, p50", "µs", p.rounds, []line{
			{ours, startKafka, one, nil},
			{synced, startSyncedNATS, one, &bar{"<=", 1}},
		}},
		{kafkaPipelined, "4 clients", "records/s", p.rounds, []line{
			{ours, startKafka, batches, nil},
			{unsynced, startNATS, batches, &bar{">=", 3}},
			{synced, startSyncedNATS, batches, &bar{">=", 100}},
		}},
		{"kafka-consume", "4 clients", "records/s", p.rounds, []line{
			{"Tidemark, consume", startKafka, consumed(4, batches), nil},
			{"Tidemark, produce", startKafka, batches, &bar{">=", 2}},
		}},
		{"kafka-old-reader", "5 clients, p99", "µs", p.rounds, []line{
			{"Tidemark, with a reader of old records", startKafka, besideReader(sameServer, batches, p.period), nil},
			{"Tidemark, with that reader on another server", startKafka, besideReader(otherServer, batches, p.period), nil},
			{"Tidemark, without a reader", startKafka, besideReader(noServer, batches, p.period), nil},
		}},
	}
}

const kafkaPipelined = "kafka-pipelined"

// cpuBars are the bars for the ratios of the servers' CPU times, by row.
var cpuBars = map[string]bar{kafkaPipelined: {"<=", 0.333}}

// printCPU writes the CPU times in the results as a row of their own.
func (r row) printCPU(w io.Writer, results [][]result, b bar) {
	r.title = "server CPU a record"
	r.unit = "µs"
	r.lines = slices.Clone(r.lines)
	times := make([][]result, len(results))
	for i := range r.lines {
		r.lines[i].bar = &b
		for _, measured := range results[i] {
			times[i] = append(times[i], result{value: measured.cpu})
		}
	}
	r.lines[0].bar = nil
	r.print(w, times)
}

const head = `| row | server | result | server CPU a record, µs | first line ÷ this one | bar | met |
|---|---|---|---|---|---|---|
`

// print writes the results, which are by line and round.
func (r row) print(w io.Writer, results [][]result) {
	title := r.name + ": " + r.title
	value := func(r result) float64 { return r.value }
	first := rounds.Figures(results[0], value)
	for i, l := range r.lines {
		values := rounds.Figures(results[i], value)
		costs := rounds.Figures(results[i], func(r result) float64 { return r.cpu })
		var cost, ratio, bar, met string
		if slices.Max(costs) > 0 {
			cost = number(rounds.Median(costs))
		}
		judged := values
		if i > 0 {
			judged = rounds.Ratios(first, values)
			ratio = spread(judged, "")
		}
		if l.bar != nil {
			bar = fmt.Sprintf("%s %g", l.bar.relation, l.bar.bound)
			met = "NO"
			if l.bar.met(rounds.Median(judged)) {
				met = "yes"
			}
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s | %s |\n", title, l.name, spread(values, " "+r.unit), cost, ratio, bar, met)
		title = ""
	}
}

func spread(values []float64, unit string) string {
	median := number(rounds.Median(values)) + unit
	if len(values) == 1 {
		return median
	}
	return fmt.Sprintf("%s (%s to %s)", median, number(slices.Min(values)), number(slices.Max(values)))
}

func number(x float64) string {
	switch {
	case x < 10:
		return fmt.Sprintf("%.3f", x)
	case x < 100:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}
