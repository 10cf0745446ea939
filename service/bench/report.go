package main

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// find returns nil if the contest has no such entrant.
func (c *contest) find(name string, partitions int) *entrant {
	for _, e := range c.entrants {
		if e.name == name && e.column == partitions {
			return e
		}
	}
	return nil
}

// narrowBeside returns the Tidemark with one partition that has shared the rounds of column n, or nil.
func (c *contest) narrowBeside(n int) *entrant {
	if c.servers > 1 && n > 1 {
		return c.find(narrow, n)
	}
	return c.find(ours, 1)
}

// figure reads one number from a turn.
type figure func(turn) float64

func (t turn) median() float64 { return t.p50.Seconds() * 1e3 }
func (t turn) tail() float64   { return t.p99.Seconds() * 1e3 }
func (t turn) cost() float64   { return t.result(0).cpu }

func (e *entrant) median(of figure) float64 {
	return rounds.Median(rounds.Figures(e.turns, of))
}

// ratio returns the median and the range of the ratios within the rounds, or "" without an other.
func (e *entrant) ratio(other *entrant, of figure, b bar) string {
	if other == nil || other == e {
		return ""
	}
	ratios := rounds.Ratios(rounds.Figures(e.turns, of), rounds.Figures(other.turns, of))
	median := rounds.Median(ratios)
	return fmt.Sprintf("%.2f (%.2f–%.2f)%s", median, slices.Min(ratios), slices.Max(ratios), b.verdict(median))
}

// verdict returns "" if x meets the bar, or if the bar has no bound.
func (b bar) verdict(x float64) string {
	if b.bound == 0 || b.met(x) {
		return ""
	}
	return fmt.Sprintf(" **misses %g**", b.bound)
}

// print writes a table with a column for each number of partitions. It leaves out empty lines.
func (c *contest) print(w io.Writer, partitions []int) {
	line := func(title, server string, cell func(e *entrant, n int) string) {
		cells := make([]string, len(partitions))
		for i, n := range partitions {
			if e := c.find(server, n); e != nil {
				cells[i] = cell(e, n)
			}
		}
		if strings.Join(cells, "") != "" {
			fmt.Fprintf(w, "| %s | %s |\n", title, strings.Join(cells, " | "))
		}
	}
	medians := func(title, server string, of figure) {
		line(title, server, func(e *entrant, _ int) string { return number(e.median(of)) })
	}
	versus := func(title, rival string, of figure, b func(n int) bar) {
		line(title, ours, func(e *entrant, n int) string { return e.ratio(c.find(rival, n), of, b(n)) })
	}
	fmt.Fprintln(w)
	line(c.title+"; partitions:", ours, func(_ *entrant, n int) string { return fmt.Sprint(n) })
	fmt.Fprintf(w, "|%s\n", strings.Repeat("---|", 1+len(partitions)))
	for _, server := range []string{ours, baseline, ceiling, minimal, apache, syncedApache} {
		medians(server+", records/s", server, turn.rate)
	}
	line("to one partition", ours, func(e *entrant, n int) string {
		return e.ratio(c.narrowBeside(n), turn.rate, bar{">=", c.toOne[n]})
	})
	versus("to "+apache, apache, turn.rate, func(n int) bar { return bar{">=", c.toApache[n]} })
	versus("to "+syncedApache, syncedApache, turn.rate, func(int) bar { return bar{} })
	line("ceiling: in memory, to one partition on the disk", ceiling, func(e *entrant, n int) string {
		return e.ratio(c.narrowBeside(n), turn.rate, bar{})
	})
	line("ceiling: in memory, to "+apache, ceiling, func(e *entrant, n int) string { return e.ratio(c.find(apache, n), turn.rate, bar{}) })
	line("ceiling: "+minimal+", to "+apache, minimal, func(e *entrant, n int) string { return e.ratio(c.find(apache, n), turn.rate, bar{}) })
	versus("to "+minimal, minimal, turn.rate, func(int) bar { return bar{} })
	versus("to the baseline", baseline, turn.rate, func(int) bar { return bar{">=", 0.95} })
	if !c.pipelined {
		versus("p50 to the baseline", baseline, turn.median, func(int) bar { return bar{"<=", 1.05} })
		medians("p50, ms", ours, turn.median)
		medians("p99, ms", ours, turn.tail)
	}
	for _, server := range []string{ours, baseline, ceiling, minimal, apache} {
		medians(server+", CPU a record, µs", server, turn.cost)
		medians(server+", processors busy, %", server, func(t turn) float64 { return t.busy * 100 })
	}
	if c.name == largeRow {
		line("bytes written a byte", ours, func(e *entrant, _ int) string { return number(e.written) + bar{"<=", 1.2}.verdict(e.written) })
	}
	if c.pipelined {
		line("bytes written a byte", ours, func(e *entrant, _ int) string { return number(e.written) })
	}
	if c.servers > 1 {
		line("elections", ours, func(e *entrant, _ int) string { return fmt.Sprint(e.elections) })
	}
	for _, warmth := range c.warmths {
		fmt.Fprintf(w, "\n%v\n", warmth)
	}
}

// The layout of a panel of the chart, in pixels.
const (
	panelWidth, panelHeight = 420, 320
	plotLeft, plotRight     = 70, 390
	plotTop, plotBottom     = 50, 240
)

var colours = map[string]string{ours: "#0b5cad", apache: "#d95f02", syncedApache: "#666666"}

// chart returns an SVG picture of the rates. It has a panel for each contest of one server with rivals.
func chart(all []*contest, partitions []int) []byte {
	var panels bytes.Buffer
	var width int
	for _, c := range all {
		if c.rivals && c.servers == 1 {
			fmt.Fprintf(&panels, "<g transform=\"translate(%d)\">\n", width)
			c.draw(&panels, partitions)
			panels.WriteString("</g>\n")
			width += panelWidth
		}
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="white"/>
%s</svg>
`, width, panelHeight, &panels)
}

func (c *contest) draw(w io.Writer, partitions []int) {
	text := func(x, y float64, anchor, colour, words string) {
		fmt.Fprintf(w, "<text x=\"%.0f\" y=\"%.0f\" text-anchor=\"%s\" fill=\"%s\">%s</text>\n", x, y, anchor, colour, words)
	}
	var most float64
	for _, e := range c.entrants {
		most = max(most, e.median(turn.rate))
	}
	step := math.Pow(10, math.Floor(math.Log10(most)))
	if most < 3*step {
		step /= 2
	}
	top := math.Ceil(most/step) * step
	x := func(i int) float64 { return plotLeft + (plotRight-plotLeft)*(float64(i)+0.5)/float64(len(partitions)) }
	y := func(rate float64) float64 { return plotBottom - (plotBottom-plotTop)*rate/top }

	const middle = (plotLeft + plotRight) / 2
	text(middle, plotTop-25, "middle", "black", c.title+": records a second")
	text(middle, plotBottom+36, "middle", "black", "partitions")
	for rate := 0.0; rate <= top; rate += step {
		fmt.Fprintf(w, "<path d=\"M%d %.0fH%d\" stroke=\"#dddddd\"/>\n", plotLeft, y(rate), plotRight)
		text(plotLeft-6, y(rate)+4, "end", "black", fmt.Sprintf("%.0f", rate))
	}
	for i, n := range partitions {
		text(x(i), plotBottom+18, "middle", "black", fmt.Sprint(n))
	}
	for place, server := range []string{ours, apache, syncedApache} {
		var points []string
		for i, n := range partitions {
			if e := c.find(server, n); e != nil {
				at := y(e.median(turn.rate))
				points = append(points, fmt.Sprintf("%.0f,%.0f", x(i), at))
				fmt.Fprintf(w, "<circle cx=\"%.0f\" cy=\"%.0f\" r=\"3.5\" fill=\"%s\"/>\n", x(i), at, colours[server])
			}
		}
		if len(points) > 0 {
			fmt.Fprintf(w, "<polyline points=\"%s\" fill=\"none\" stroke=\"%s\" stroke-width=\"2\"/>\n", strings.Join(points, " "), colours[server])
			text(float64(plotLeft-30+95*place+15*(place/2)), panelHeight-16, "start", colours[server], "● "+server)
		}
	}
}
