package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

func TestTablesOfManyPartitionsRun(t *testing.T) {
	bin := t.TempDir()
	require.NoError(t, peer.Build(t.Context(), bin, peer.Tidemark, peer.Minimal))
	run := func(t *testing.T, p plan, want ...string) {
		p.rounds, p.period, p.idle = 1, 10*time.Millisecond, 10*time.Millisecond
		table, err := p.scaleTable()
		require.NoError(t, err)
		var out strings.Builder
		require.NoError(t, table(t.Context(), &out, bin, t.TempDir()))
		require.NotRegexp(t, "NaN|Inf", out.String())
		for _, line := range want {
			require.Regexp(t, line, out.String())
		}
	}
	t.Run("rates", func(t *testing.T) {
		t.Parallel()
		p := plan{scale: "rates", only: "^(closed|pipelined|large)", partitions: []int{1, 3}, minimal: true, checks: true,
			ceiling: t.TempDir(), baseline: filepath.Join(bin, "tidemark"), svg: filepath.Join(t.TempDir(), "chart.svg")}
		run(t, p, `to one partition \|  \| \d`, `on the disk \| \d`, `p50 to the baseline \| \d`, `bytes written a byte \| \d`,
			`to the minimal broker \| \d`, `processors busy, % \| \d`)
		picture, err := os.ReadFile(p.svg)
		require.NoError(t, err)
		var svg struct {
			Lines []struct{} `xml:"g>polyline"`
		}
		require.NoError(t, xml.Unmarshal(picture, &svg))
		require.Len(t, svg.Lines, 2)
	})
	t.Run("life", func(t *testing.T) {
		t.Parallel()
		run(t, plan{scale: "life", partitions: []int{3}}, `after that scrape \| \d`, `with those records \| \d`, `SIGKILL of the leader of [1-3] \| \d`)
	})
	t.Run("join", func(t *testing.T) {
		t.Parallel()
		run(t, plan{scale: "join", partitions: []int{15}}, `consumer \| 5.000 \| 0.000 \|`, `range \| [\d.]+ \| [1-9]`)
	})
	t.Run("transactions", func(t *testing.T) {
		t.Parallel()
		run(t, plan{scale: "transactions", partitions: []int{2}}, `\| 64 \| 2 \| Tidemark \| \d`, `\| 1 \| 2 \| Tidemark, three members \| \d`)
	})
	t.Run("elections", func(t *testing.T) {
		t.Parallel()
		run(t, plan{scale: "elections", partitions: []int{3}}, `\| 10ms( \| \d+){4} \|`)
	})
}

func TestWarmUpGoesOnUntilTheRateIsLevel(t *testing.T) {
	minuteOf := func(compiling float64, rates ...float64) warmth {
		w := warmth{took: time.Minute}
		for _, rate := range rates {
			w.passes = append(w.passes, pass{rate, compiling})
		}
		return w
	}
	level, rising := minuteOf(0, 1, 2, 3, 6, 5, 6, 6, 5, 9), minuteOf(0, 1, 2, 3, 4, 5, 6, 7, 8, 5)
	require.True(t, level.isOver(time.Minute, 0))
	require.NotContains(t, level.String(), "not level")
	require.False(t, level.isOver(time.Hour, 0))
	require.False(t, minuteOf(0, 1, 1, 1).isOver(time.Minute, 0), "too few passes")
	require.False(t, minuteOf(0.5, 1, 1, 1, 1, 1, 1).isOver(time.Minute, 0), "it still compiles")

	require.False(t, rising.isOver(time.Minute, 0))
	require.True(t, rising.isOver(time.Second, 0))
	require.True(t, rising.isOver(time.Minute, 0.5))
	require.Contains(t, rising.String(), "not level")
}

func TestContestJudgesTheMedianOfTheRatiosWithinRounds(t *testing.T) {
	entered := func(name string, partitions int, rates ...int64) *entrant {
		e := &entrant{name: name, column: partitions, topic: &wide{partitions: partitions}}
		for _, rate := range rates {
			e.turns = append(e.turns, turn{span: span{records: rate, took: time.Second}})
		}
		return e
	}
	c := contest{toOne: map[int]float64{12: 0.5}, toApache: map[int]float64{1: 0.25, 12: 0.5}, entrants: []*entrant{
		entered(ours, 1, 100, 200, 300), entered(apache, 1, 400, 1000, 300),
		entered(ours, 12, 100, 50, 120), entered(apache, 12, 100, 50, 60),
	}}
	var out strings.Builder
	c.print(&out, []int{1, 12})
	require.Contains(t, out.String(), "| to one partition |  | 0.40 (0.25–1.00) **misses 0.5** |\n"+
		"| to Kafka, no sync | 0.25 (0.20–1.00) | 1.00 (1.00–2.00) |\n")
}

func TestClustersHaveAHeatForEachColumn(t *testing.T) {
	columns := []int{1, 12, 100}
	require.Equal(t, [][]int{columns}, (&contest{servers: 1}).heats(columns))
	require.Equal(t, [][]int{{12}, {1}, {100}}, (&contest{servers: 3}).heats(columns))
}
