package walprom_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBadUseIsNamedAndChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := watch(t, wal.Options{})
		other, closed := open(t, wal.Options{}), open(t, wal.Options{})
		require.NoError(t, fill(other, 1))
		require.NoError(t, closed.Close())
		set, _ := watchSet(t, wal.NewMemFS(), 0)
		require.NoError(t, c.AddSet("s", set))
		synctest.Wait() // a new log still writes in the background
		before := scrape(t, c)
		for _, bad := range []struct {
			got, is error
			text    string
		}{
			{c.Add("", other), nil, `the name of the log is "", want UTF-8 that is not empty`},
			{c.Add("\xff", other), nil, `the name of the log is "\xff", want UTF-8 that is not empty`},
			{c.Add("b", nil), nil, `log "b" is nil, want a log from wal.Open`},
			{c.Add("b", closed), wal.ErrClosed, `log "b": ` + wal.ErrClosed.Error()},
			{c.Add("b", l), walprom.ErrDuplicate, `duplicate: log "b" is already added as "a"`},
			{c.AddSet("b", nil), nil, `set "b" is nil, want a set from streams.Open`},
			{c.Add("b", set.Log()), walprom.ErrDuplicate, `duplicate: log "b" is already added as "s"`},
			{c.Add("a", other), walprom.ErrDuplicate, `duplicate: another open log has the name "a"`},
		} {
			require.EqualError(t, bad.got, "walprom: "+bad.text)
			if bad.is != nil {
				require.ErrorIs(t, bad.got, bad.is)
			}
		}
		require.False(t, c.Remove("b"))
		require.Equal(t, before, scrape(t, c))
	})
}

func TestSecondCollectorNeedsALabel(t *testing.T) {
	r := prometheus.NewRegistry()
	require.NoError(t, r.Register(walprom.NewCollector()))
	require.ErrorAs(t, r.Register(walprom.NewCollector()), new(prometheus.AlreadyRegisteredError))

	r = prometheus.NewRegistry()
	for _, store := range []string{"x", "y"} {
		_, c := watch(t, wal.Options{})
		require.NoError(t, prometheus.WrapRegistererWith(prometheus.Labels{"store": store}, r).Register(c))
		require.Contains(t, get(t, r), `records{log="a",store="`+store+`"} 0`)
	}
}

func TestLogsComeAndGo(t *testing.T) {
	o := wal.Options{FS: wal.NewMemFS()}
	l, c := watch(t, o)
	require.NoError(t, c.Add("ü\"\n", open(t, wal.Options{})))
	require.NoError(t, fill(l, 3))
	requireValues(t, c, map[string]float64{"records": 3, `records{log="ü\"\n"}`: 0})

	require.NoError(t, l.Close())
	requireState(t, c, "closed")
	require.NoError(t, c.Add("a", open(t, o)))
	requireState(t, c, "ok")
	requireValues(t, c, map[string]float64{"records": 3, "written_records_total": 0})

	require.True(t, c.Remove("a") && c.Remove("ü\"\n"))
	require.Empty(t, scrape(t, c))
}

func TestScrapeCallsNoFileSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		old := open(t, wal.Options{FS: d.FS()})
		require.NoError(t, fill(old, 500))
		require.NoError(t, old.Close())
		l, c := watch(t, wal.Options{FS: d.FS()})
		synctest.Wait()
		before := d.Matched()
		segments := scrape(t, c)["segments"]
		require.Equal(t, before, d.Matched())

		require.Len(t, l.Segments(), int(segments))
		require.Greater(t, d.Matched(), before, "the control: Segments reads files")
	})
}

func TestScrapeOfASetCallsNoFileSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		set, _ := watchSet(t, d.FS(), 10)
		require.NoError(t, set.Close())
		set, c := watchSet(t, d.FS(), 0)
		for range 300 {
			synctest.Wait()
			before := d.Matched()
			c.Collect(make(chan prometheus.Metric, 100))
			require.Equal(t, before, d.Matched())
			_, err := set.Streams()[0].Append(make([]byte, 500))
			require.NoError(t, err)
		}
		require.Greater(t, scrape(t, c)["segments"], 3.0)
	})
}

func TestRemoveDoesNotWaitForAScrape(t *testing.T) {
	_, c := watch(t, wal.Options{})
	ch := make(chan prometheus.Metric)
	go func() {
		c.Collect(ch)
		close(ch)
	}()
	<-ch
	require.True(t, c.Remove("a"))
	for range ch {
	}
}

func TestScrapesBesideChanges(t *testing.T) {
	var c walprom.Collector
	for range 100 {
		var wg sync.WaitGroup
		for _, name := range []string{"a", "b"} {
			l := open(t, wal.Options{Sync: wal.SyncNone})
			wg.Go(func() {
				assert.NoError(t, c.Add(name, l))
				for i := range wal.LSN(10) {
					assert.NoError(t, l.Reset((i+1)<<40))
					assert.NoError(t, fill(l, 5))
				}
				assert.NoError(t, l.Close())
				c.Remove("b")
			})
		}
		for range 3 {
			s := scrape(t, &c)
			assert.LessOrEqual(t, s["records"], 5.0)
			assert.LessOrEqual(t, s["unsynced_records"], s["records"])
		}
		wg.Wait()
	}
}

func BenchmarkScrapeOf10000Streams(b *testing.B) {
	_, c := watchSet(b, wal.NewMemFS(), 10_000)
	r := prometheus.NewRegistry()
	r.MustRegister(c)
	for b.Loop() {
		get(b, r)
	}
}

// BenchmarkScrape measures a whole request without compression, and the collector's part of it.
func BenchmarkScrape(b *testing.B) {
	for _, n := range []int{1, 1000} {
		c, r := walprom.NewCollector(), prometheus.NewRegistry()
		r.MustRegister(c)
		for i := range n {
			l := open(b, wal.Options{})
			require.NoError(b, fill(l, 10))
			require.NoError(b, c.Add(fmt.Sprint("shard-", i), l))
		}
		b.Run(fmt.Sprintf("logs=%d/request", n), func(b *testing.B) {
			for b.Loop() {
				get(b, r)
			}
			b.ReportMetric(float64(len(get(b, r))), "B/page")
		})
		b.Run(fmt.Sprintf("logs=%d/collect", n), func(b *testing.B) {
			ch := make(chan prometheus.Metric, 100*n)
			for b.Loop() {
				for c.Collect(ch); len(ch) > 0; {
					<-ch
				}
			}
		})
	}
}
