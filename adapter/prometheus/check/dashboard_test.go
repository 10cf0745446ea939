package check

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var update = flag.Bool("update", false, "write dashboard.json and dashboard.png")

// board has the parts of dashboard.json that the tests and the picture use.
type board struct {
	Title      string
	Panels     []*panel
	Templating struct {
		List []struct{ Type, Name, Query, AllValue string }
	}
}

type panel struct {
	Type, Title string
	GridPos     struct{ X, Y, W, H int }
	Targets     [1]struct{ Expr, LegendFormat string }
	FieldConfig struct{ Defaults field }

	result promql.Matrix
}

type field struct {
	Unit   string
	Custom struct {
		FillOpacity       float64 // percent
		ScaleDistribution struct{ Type string }
	}
	Decimals   *int
	Thresholds struct {
		Steps []struct {
			Value float64
			Color string
		}
	}
}

func (p *panel) legend(s promql.Series) string {
	return regexp.MustCompile(`{{\w+}}`).ReplaceAllStringFunc(p.Targets[0].LegendFormat, func(name string) string {
		return s.Metric.Get(strings.Trim(name, "{}"))
	})
}

// now returns the value of a panel that shows one number.
func (p *panel) now() float64 { return p.result[0].Floats[len(p.result[0].Floats)-1].F }

// show reads dashboard.json and runs its queries, with each filter set to "All".
func (m *monitor) show() (b board) {
	text, err := os.ReadFile("../dashboard.json")
	require.NoError(m.t, err)
	require.NoError(m.t, json.Unmarshal(text, &b))
	values := []string{"$__range", "1h", "$__interval", m.every.String(), "$__rate_interval", (4 * m.every).String()}
	query := func(expr string) promql.Matrix { return m.query(strings.NewReplacer(values...).Replace(expr)) }
	for _, v := range b.Templating.List {
		if v.Type == "query" {
			args := regexp.MustCompile(`^label_values\((.+), (\w+)\)$`).FindStringSubmatch(v.Query)
			require.NotNil(m.t, args, v.Query)
			require.True(m.t, query(args[1])[0].Metric.Has(args[2]), v.Query)
			values = append(values, "$"+v.Name, v.AllValue)
		}
	}
	for _, p := range b.Panels {
		p.result = query(p.Targets[0].Expr)
	}
	return b
}

func TestDashboardIsGenerated(t *testing.T) {
	want, err := dashboardJSON()
	require.NoError(t, err)
	if *update {
		require.NoError(t, os.WriteFile("../dashboard.json", want, 0o644))
	}
	got, err := os.ReadFile("../dashboard.json")
	require.NoError(t, err)
	require.JSONEq(t, string(want), string(got), "run: go test -run Dashboard -update")
}

// badHour has a slow disk under "orders", a hold that fills the disk of "events", and damage and
// then a failed sync in "audit". The set "shards" is sound.
func badHour(m *monitor) {
	const size = 64 << 10
	audit := m.start("audit", wal.Options{SegmentSize: size})
	audit.appendDamaged()
	audit.hold()
	audit.load(5, 15*time.Second)
	time.Sleep(25 * time.Minute) // the next pass of the scrub is at minute 35 of the hour
	m.began = time.Now()

	m.startSet("shards").churn()
	orders := m.start("orders", wal.Options{SegmentSize: size})
	orders.disk.SetSyncTime(600 * time.Microsecond)
	orders.load(20, 3*time.Second)
	orders.repeat(1700*time.Millisecond, func() { _, _ = orders.log.AppendAsync(record) })
	events := m.start("events", wal.Options{SegmentSize: size, Sync: wal.SyncInterval, SyncEvery: 13 * time.Second})
	events.disk.SetSyncTime(8 * time.Millisecond)
	events.disk.SetLimit(2 << 20)
	events.load(15, 4*time.Second)
	m.watch(10 * time.Minute)
	h := events.hold()
	m.watch(5 * time.Minute)

	orders.disk.SetSyncTime(4 * time.Second)
	m.watch(10 * time.Minute)
	orders.disk.SetSyncTime(600 * time.Microsecond)
	m.watch(19 * time.Minute)
	h.Release()
	m.watch(9 * time.Minute)
	audit.fail(waltest.Sync, syscall.EIO)
	m.watch(7 * time.Minute)
}

func TestDashboardShowsABadHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMonitor(t, 15*time.Second)
		badHour(m)
		b, counts := m.show(), map[string]float64{}
		for _, p := range b.Panels {
			require.NotEmpty(t, p.result, p.Title)
			if p.Type == "stat" {
				counts[p.Title] = p.now()
				continue
			}
			moves := false
			for _, s := range p.result {
				require.Regexp(t, `^\w+ on `+instance+`(: \w+)?$`, p.legend(s), p.Title)
				moves = moves || slices.ContainsFunc(s.Floats, func(p promql.FPoint) bool { return p.F > 0 })
			}
			require.True(t, moves, "%s is always 0", p.Title)
		}
		require.Equal(t, map[string]float64{"Logs": 4, "Failed": 1, "Disk full": 0, "Not ready": 0, "Damaged": 1, "Closed": 0}, counts)
		if *update {
			require.NoError(t, writePicture("../dashboard.png", b, m.began))
		}
	})
}

func TestDashboardShowsADiskThatWasFullBetweenScrapes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMonitor(t, time.Minute)
		m.startSet("bystander")
		fullBetweenScrapes(m.start("orders", wal.Options{}))
		var legends []string
		for _, p := range m.show().Panels {
			for _, s := range p.result {
				legends = append(legends, p.legend(s))
			}
		}
		require.Contains(t, legends, "orders on "+instance+": no_space")
	})
}

func TestDashboardFindsTheSlowLogAmongMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMonitor(t, time.Minute)
		m.startSet("bystander")
		for i := range 30 {
			p := m.start(fmt.Sprint("shard", i), wal.Options{SegmentSize: wal.MinSegmentSize})
			if i%2 == 1 { // the others are idle, and their times are NaN
				p.load(5+i, 35*time.Second)
			}
			if i == 27 {
				p.disk.SetSyncTime(time.Second)
			}
		}
		m.watch(10 * time.Minute)
		found := 0
		for _, p := range m.show().Panels {
			require.LessOrEqual(t, len(p.result), mostLines, p.Title)
			for _, s := range p.result {
				if p.FieldConfig.Defaults.Unit == "s" && s.Metric.Get("log") == "shard27" {
					found++
				}
			}
		}
		require.Equal(t, 3, found, "graphs of times that have the slow log")
	})
}
