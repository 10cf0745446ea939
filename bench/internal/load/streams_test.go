package load

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// marks returns the last column of each line of the report that is a goal of streams.
func marks(t *testing.T, rep *Report) (list []string, text string) {
	var b bytes.Buffer
	require.NoError(t, rep.Text(&b))
	for line := range strings.Lines(b.String()) {
		if strings.HasPrefix(line, "streams: ") {
			list = append(list, strings.TrimSpace(line[strings.LastIndex(line, "  "):]))
		}
	}
	return list, b.String()
}

const streamGoalLines = 13

func TestARunOfStreamsPrintsEveryGoal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rep, err := Run(Plan{Dir: dir, Workloads: streamsBy(100), Rounds: 1, For: time.Millisecond})
	require.NoError(t, err)
	list, text := marks(t, rep)
	require.Len(t, list, streamGoalLines)
	require.NotRegexp(t, `NaN|Inf\b`, text)
	for _, m := range rep.Measured {
		require.Empty(t, m.Left, m.Workload)
	}
	reclaimed := rep.Measured[2].Rounds[0].Results[thousand].Set
	require.Greater(t, reclaimed.Peak, reclaimed.Live)
	opened := rep.Measured[4].Rounds[0].Results
	require.Equal(t, opened[writtenOnce].Set.Live, opened[writtenOften].Set.Live)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestReclaimingFailsIfTheSetMovesNothing(t *testing.T) {
	t.Parallel()
	w := streamsBy(100)[2]
	w.Targets = []Target{shape{streams: 2}.target(thousand)}
	_, err := Run(Plan{Dir: t.TempDir(), Workloads: []Workload{w}, Rounds: 1, For: time.Millisecond})
	require.ErrorContains(t, err, "has moved 0 records")
}

func TestALogEachIsLeftOutWithoutDescriptors(t *testing.T) {
	t.Parallel()
	w, opened := streamsBy(100)[1], 0
	open := w.Targets[0].Open
	w.Targets[0].Open = func(dir string, o Options) (Log, error) { opened++; return open(dir, o) }
	w.Targets[len(w.Targets)-1].Open = func(string, Options) (Log, error) { return nil, fmt.Errorf("%w: raise it", errDescriptors) }
	rep, err := Run(Plan{Dir: t.TempDir(), Workloads: []Workload{w}, Rounds: 2, For: time.Millisecond})
	require.NoError(t, err)
	_, text := marks(t, rep)
	require.Regexp(t, `to a log each +15 +needs more descriptors: raise it +not measured`, text)
	require.Equal(t, 1, opened, "the other logs stay open")
}

// atTheGoals returns a report in which each figure of a set is worse than its goal by that factor.
func atTheGoals(worse float64) *Report {
	rate := func(v float64) Result { return Result{Records: int64(v), Took: time.Second} }
	opening := func(d time.Duration) Result { return Result{Latency: Latency{P50: d}, Set: SetResult{Unclosed: d}} }
	rounds := func(results ...map[string]Result) (list []Round) {
		for _, r := range results {
			list = append(list, Round{Results: r})
		}
		return list
	}
	appends := map[string]Result{oneLog: rate(15_000), aLogEach: rate(800)}
	for _, name := range setNames {
		res := rate(12_000 / worse)
		res.Allocs = uint64(11_999 * worse)
		appends[name] = res
	}
	reclaim := func(peak float64) map[string]Result {
		res := rate(7000 / worse)
		res.Set = SetResult{Live: 1000, Segment: 100, Peak: int64(peak)}
		return map[string]Result{truncatedLog: rate(10_000), oneLog: rate(5000), thousand: res}
	}
	return &Report{Measured: []Measured{
		{Workload: streamAppends, Rounds: rounds(appends)},
		{Workload: streamSeparate, Rounds: rounds(appends)},
		{Workload: streamReclaim, Rounds: rounds(reclaim(1000), reclaim(3400*worse), reclaim(1000))},
		{Workload: streamFootprint, Rounds: rounds(map[string]Result{
			tenThousand: {Set: SetResult{Descriptors: int(8.99 * worse), PerStream: 1024 * worse, PerRecord: 24 * worse}}})},
		{Workload: streamOpen, Rounds: rounds(map[string]Result{
			writtenOnce: opening(time.Second), writtenOften: opening(time.Duration(1.5e9 * worse))})},
	}}
}

func TestEachGoalOfStreamsIsMetAtItsLimitAndMissedBeyondIt(t *testing.T) {
	for worse, want := range map[float64]string{1: "met", 1.01: "missed"} {
		list, text := marks(t, atTheGoals(worse))
		require.Len(t, list, streamGoalLines)
		for _, mark := range list {
			require.Equal(t, want, mark, text)
		}
	}
}
