package load

import (
	"context"
	"crypto/sha256"
	"errors"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// called runs the workload of Callers with that name on l.
func called(t *testing.T, name string, l Log, d time.Duration, seed uint64) (Result, error) {
	all := Callers(Target{})
	i := slices.IndexFunc(all, func(w Workload) bool { return w.Name == "callers, "+name })
	require.GreaterOrEqual(t, i, 0, "no workload %q", name)
	r := &Running{Log: l, Dir: t.TempDir(), For: d, Seed: seed}
	res, err := all[i].Run(r)
	require.IsType(t, l, r.Log, "the next round must get the log without a wrapper")
	return res, err
}

// appendTime is how long an append takes in simulated.
const appendTime = time.Millisecond

// simulated runs a workload for 100 appendTimes of a fake clock. It also returns the sizes of all records.
func simulated(t *testing.T, name string) (res Result, sizes []int) {
	var mu sync.Mutex
	l := appendingBy{do: func(data []byte) error {
		time.Sleep(appendTime)
		mu.Lock()
		defer mu.Unlock()
		sizes = append(sizes, len(data))
		return nil
	}}
	synctest.Test(t, func(t *testing.T) {
		var err error
		res, err = called(t, name, l, 100*appendTime, 1)
		require.NoError(t, err)
	})
	return res, sizes
}

func TestCallersAppendAsOftenAsTheirPausesAllow(t *testing.T) {
	for name, want := range map[string]struct{ records, delta float64 }{
		"1 goroutine":                         {100, 0},
		"64 goroutines":                       {6400, 0},
		"256 goroutines, with a context":      {25600, 0}, // this log takes none, and does its usual append
		"8 goroutines, and an occasional one": {800 + 17, 0},
		"32 goroutines, pausing 1ms":          {1600, 100},
	} {
		res, _ := simulated(t, name)
		require.InDelta(t, want.records, res.Records, want.delta, name)
		require.Equal(t, appendTime, res.Latency.Max, "%s: a pause is no latency", name)
	}
}

func TestWorkingCallersHashBeforeEachAppend(t *testing.T) {
	var calls, hashed atomic.Int64
	defer func() { hash = sha256.Sum256 }()
	hash = func(data []byte) (sum [sha256.Size]byte) {
		calls.Add(1)
		hashed.Add(int64(len(data)))
		return sum
	}
	_, sizes := simulated(t, "16 goroutines, hashing 32 KiB")
	require.EqualValues(t, len(sizes), calls.Load())
	require.InEpsilon(t, 32<<10, hashed.Load()/calls.Load(), 0.1)
}

func TestMixedSizesAreSmallExceptForAFew(t *testing.T) {
	_, sizes := simulated(t, "16 goroutines, mixed sizes")
	small := slices.DeleteFunc(slices.Clone(sizes), func(size int) bool { return size == 256<<10 })
	require.InEpsilon(t, len(sizes)/200, len(sizes)-len(small), 0.7)
	require.InDelta(t, 50, slices.Min(small), 10)
	require.InDelta(t, 1049, slices.Max(small), 10)
}

func TestEachTurnHasTheSameArrivals(t *testing.T) {
	l := appendingBy{do: func([]byte) error { return nil }}
	first, err := called(t, "20000 a second", l, 20*time.Millisecond, 2)
	require.NoError(t, err)
	second, err := called(t, "20000 a second", l, 20*time.Millisecond, 3)
	require.NoError(t, err)
	require.InEpsilon(t, 400, first.Records, 0.15)
	require.Equal(t, first.Records, second.Records)
}

// telling fails each append, with an error that says how it was called.
type telling struct{ Log }

func (telling) Append(data []byte) error { return howCalled(data, "no context") }

func (telling) AppendContext(ctx context.Context, data []byte) error {
	if ctx.Done() == nil || ctx.Err() != nil {
		return howCalled(data, "a context that cannot end, or has ended")
	}
	return howCalled(data, "a context")
}

func howCalled(data []byte, ctx string) error {
	caller := "a loop"
	if strings.Contains(string(debug.Stack()), "ServeHTTP") {
		caller = "a handler"
	}
	return errors.New(bytesOf(len(data)) + " from " + caller + " with " + ctx)
}

func TestCallersReachTheLogAsTheirNameSaysAndReturnItsError(t *testing.T) {
	for name, want := range map[string]string{
		"8 goroutines":                               "256 B from a loop with no context",
		"8 goroutines, with a context":               "256 B from a loop with a context",
		"4 goroutines, behind HTTP":                  "500 Internal Server Error: 256 B from a handler with no context",
		"32 goroutines, behind HTTP, with a context": "500 Internal Server Error: 256 B from a handler with a context",
	} {
		_, err := called(t, name, telling{}, time.Millisecond, 1)
		require.EqualError(t, err, want, name)
	}
}

func TestTruncatedLogHeedsItsContextAndIsStillTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(512)
		opened, err := Truncated("", wal.Options{FS: disk.FS()}).Open("log", Options{SegmentSize: 16 << 10})
		require.NoError(t, err)
		defer opened.Close()
		l, data := opened.(*truncated), make([]byte, 16<<10)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		old := l.log.LastLSN()
		require.NoError(t, l.AppendContext(ctx, data))
		require.NoError(t, l.AppendContext(ctx, data))
		require.Equal(t, old+2, l.log.DurableLSN())
		require.Greater(t, l.log.FirstLSN(), old)

		disk.SetSyncTime(time.Hour)
		require.ErrorIs(t, l.AppendContext(ctx, nil), context.DeadlineExceeded) // in Wait
		require.ErrorIs(t, l.AppendContext(ctx, nil), context.DeadlineExceeded) // before the log takes the record
		require.NoError(t, l.log.Sync())
		require.Equal(t, old+3, l.log.LastLSN())
	})
}

func TestCallersMissTheirGoalBelow95PercentOfTheRival(t *testing.T) {
	result := func(records int64, p50, p99 time.Duration) Result {
		return Result{Records: records, Took: time.Second, Latency: Latency{P50: p50, P99: p99}}
	}
	for records, want := range map[int64]string{
		95: "callers, x  0.95 of rival  rate 0.95, p50 0.50, p99 2.00  met\n",
		94: "callers, x  0.95 of rival  rate 0.94, p50 0.50, p99 2.00  missed\n",
	} {
		round := Round{Results: map[string]Result{"ours": result(records, 1, 8), "rival": result(100, 2, 4)}}
		r := Report{Measured: []Measured{{Workload: "callers, x", Targets: []string{"ours", "rival"}, Rounds: []Round{round}}}}
		var text strings.Builder
		require.NoError(t, r.moreGoals(&text))
		require.Equal(t, want, text.String())
	}
}
