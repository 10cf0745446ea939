package walprom_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// open opens a log, in memory unless o has a file system.
func open(t testing.TB, o wal.Options) *wal.Log {
	t.Helper()
	if o.FS == nil {
		o.FS = wal.NewMemFS()
	}
	o.SegmentSize = wal.MinSegmentSize
	l, err := wal.Open("log", &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() }) // some tests make the log fail
	return l
}

// watch opens a log, and adds it to a new collector as "a".
func watch(t testing.TB, o wal.Options) (*wal.Log, *walprom.Collector) {
	t.Helper()
	l, c := open(t, o), walprom.NewCollector()
	require.NoError(t, c.Add("a", l))
	return l, c
}

// watchSet opens a set and adds it to a new collector as "a". It creates n streams, each with a
// record of 100 bytes.
func watchSet(t testing.TB, fs wal.FS, n int) (*streams.Set, *walprom.Collector) {
	t.Helper()
	set, err := streams.Open("set", &streams.Options{Log: wal.Options{FS: fs, SegmentSize: wal.MinSegmentSize}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = set.Close() })
	var b streams.Batch
	for i := range n {
		b.Create(strconv.Itoa(i), 1).Add(make([]byte, 100))
	}
	require.NoError(t, set.AppendBatch(&b))
	c := walprom.NewCollector()
	require.NoError(t, c.AddSet("a", set))
	return set, c
}

// fill appends n records, and stops at the first error.
func fill(l *wal.Log, n int) error {
	for range n {
		if _, err := l.Append(make([]byte, 100)); err != nil {
			return err
		}
	}
	return nil
}

func on(op waltest.Op) func(waltest.Call) bool {
	return func(c waltest.Call) bool { return c.Op == op }
}

func get(t testing.TB, r *prometheus.Registry) string {
	t.Helper()
	page := httptest.NewRecorder()
	promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	require.Equal(t, http.StatusOK, page.Code, page.Body)
	return page.Body.String()
}

// scrape returns the values of all series. The keys lack the common prefix and the label log="a".
func scrape(t testing.TB, c *walprom.Collector) map[string]float64 {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	require.NoError(t, r.Register(c))
	shorten := strings.NewReplacer("tidemark_wal_", "", `{log="a"}`, "", `log="a",`, "", "\n", "")
	series := map[string]float64{}
	for line := range strings.Lines(get(t, r)) {
		if key, text, _ := strings.Cut(shorten.Replace(line), " "); key != "#" {
			value, err := strconv.ParseFloat(text, 64)
			require.NoError(t, err)
			series[key] = value
		}
	}
	return series
}

func requireValues(t *testing.T, c *walprom.Collector, want map[string]float64) {
	t.Helper()
	require.Subset(t, scrape(t, c), want)
}

func requireState(t *testing.T, c *walprom.Collector, state string) {
	t.Helper()
	want := map[string]float64{}
	for _, s := range []string{"ok", "no_space", "not_ready", "failed", "closed"} {
		want[`state{state="`+s+`"}`] = 0
	}
	want[`state{state="`+state+`"}`] = 1
	requireValues(t, c, want)
}
