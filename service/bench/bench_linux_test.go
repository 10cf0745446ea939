package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEveryRowRunsAndLeavesNothingBehind(t *testing.T) {
	p := plan{dir: t.TempDir(), rounds: 1, period: 10 * time.Millisecond, idle: 10 * time.Millisecond, diskMiB: 1, window: 1}
	var out strings.Builder
	require.NoError(t, p.run(t.Context(), &out))
	require.Equal(t, 12, strings.Count(out.String(), "| yes |")+strings.Count(out.String(), "| NO |"), out.String())
	require.NotRegexp(t, "NaN|Inf", out.String())
	left, err := os.ReadDir(p.dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

// forgetful has no records, whatever it has acknowledged.
type forgetful struct{ conn }

func (forgetful) append(context.Context, []byte) error   { return nil }
func (forgetful) stored(context.Context) (uint64, error) { return 0, nil }

func TestLostRecordIsAnError(t *testing.T) {
	lossy := &trial{conns: []conn{forgetful{}}}
	require.NoError(t, lossy.append(t.Context(), lossy.conns[0], []byte("lost")))
	require.EqualError(t, lossy.finish(t.Context()), "the server has 0 records, and has acknowledged 1")
}

func TestBarJudgesTheMedianOfTheRatiosWithinRounds(t *testing.T) {
	results := [][]result{{{100, 1}, {200, 2}, {300, 3}}, {{400, 9}, {1000, 9}, {300, 9}}}
	for b, want := range map[bar]string{
		{"<=", 0.25}: "<= 0.25 | yes",
		{"<", 0.25}:  "< 0.25 | NO",
		{">=", 0.25}: ">= 0.25 | yes",
		{">=", 0.3}:  ">= 0.3 | NO", // the ratio of the medians is 0.5
	} {
		var out strings.Builder
		row{"row", "title", "µs", 3, []line{{name: "ours"}, {name: "rival", bar: &b}}}.print(&out, results)
		require.Equal(t, "| row: title | ours | 200 µs (100 to 300) | 2.000 |  |  |  |\n"+
			"|  | rival | 400 µs (300 to 1000) | 9.000 | 0.250 (0.200 to 1.000) | "+want+" |\n", out.String())
	}
}

func TestCPUBarJudgesTheCPUTimesOfEachRival(t *testing.T) {
	var out strings.Builder
	r := row{"row", "title", "records/s", 1, []line{{name: "ours"}, {name: "cheap"}, {name: "costly"}}}
	r.printCPU(&out, [][]result{{{100, 1}}, {{900, 2}}, {{100, 4}}}, bar{"<=", 0.333})
	require.Equal(t, "| row: server CPU a record | ours | 1.000 µs |  |  |  |  |\n"+
		"|  | cheap | 2.000 µs |  | 0.500 | <= 0.333 | NO |\n"+
		"|  | costly | 4.000 µs |  | 0.250 | <= 0.333 | yes |\n", out.String())
}

func TestPatternWithoutARowIsAnError(t *testing.T) {
	p := plan{rounds: 1, period: 1, idle: 1, diskMiB: 1, window: 1, only: "other"}
	require.ErrorContains(t, p.run(t.Context(), nil), "no row matches")
}
