package server_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"image"
	"io"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

type dashboard struct {
	Templating struct {
		List []struct{ Type, Query string }
	}
	Panels []struct {
		ID          int
		Type, Title string
		GridPos     struct{ X, Y, W, H int }
		Targets     []struct{ Expr, LegendFormat string }
	}
}

func dashboardFile(t *testing.T) (d dashboard) {
	data, err := os.ReadFile("../../dashboard.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &d))
	require.NotEmpty(t, d.Panels)
	return d
}

// secure returns the files for a server with TLS, and a client for it that follows no redirect.
func secure(t *testing.T) (auth.Config, *http.Client) {
	file := auth.Config{CertFile: t.TempDir() + "/cert", KeyFile: t.TempDir() + "/key"}
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	certificate, err := ca.Issue(devcert.Localhost())
	require.NoError(t, err)
	require.NoError(t, certificate.WriteFiles(file.CertFile, file.KeyFile))
	return file, &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// dashboardScrape returns the metrics of a cluster's member with TLS, a group and a compacted log.
// It has all of them.
func dashboardScrape(t *testing.T) []byte {
	file, client := secure(t)
	s := servertest.StartCluster(t, 1, servertest.Options{Auth: file}).Coordinator()
	require.NoError(t, s.Engine.CommitOffsets("g", []*pb.GroupOffset{{Log: "default"}}))
	_, err := s.Engine.CreateLog("compacted", &pb.LogConfig{Compact: true})
	require.NoError(t, err)

	response, err := client.Get(s.URL + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	scrape, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return scrape
}

var (
	dashboardSelector = regexp.MustCompile(`(\w+)(?:\{(.*?)\}|, job\))`)
	dashboardMatcher  = regexp.MustCompile(`(\w+)(=~|!=|=)("[^"]*")`)
	dashboardLabel    = regexp.MustCompile(`by \((\w+)\)|\{\{(\w+)\}\}|, (\w+)\)$`)
)

// dashboardLacks returns the metrics, labels and label values of a query that the scrape lacks. It
// knows only the PromQL of this dashboard, in which each metric has a selector.
func dashboardLacks(scrape []byte, query string) (lacking []string) {
	selectors := dashboardSelector.FindAllStringSubmatch(query, -1)
	if selectors == nil {
		return []string{"a selector"}
	}
	for _, selector := range selectors {
		series := regexp.MustCompile(`(?m)^`+selector[1]+`[{ ].*`).FindAll(scrape, -1)
		if series == nil && (runtime.GOOS == "linux" || !strings.HasPrefix(selector[1], "process_")) {
			lacking = append(lacking, selector[1])
		}
		var labels []string
		for _, m := range dashboardMatcher.FindAllStringSubmatch(selector[2], -1) {
			if m[2] == "=~" {
				m[3] = ""
			}
			labels = append(labels, m[1]+"="+m[3])
		}
		for _, m := range dashboardLabel.FindAllStringSubmatch(query, -1) {
			labels = append(labels, m[1]+m[2]+m[3]+"=")
		}
		series = append(series, []byte("{job=,instance=}")) // Prometheus adds them
		for _, label := range labels {
			if !regexp.MustCompile(`[{,]` + regexp.QuoteMeta(label)).Match(bytes.Join(series, nil)) {
				lacking = append(lacking, label)
			}
		}
	}
	return lacking
}

func TestDashboardUsesOnlyMetricsAndLabelsOfTheServer(t *testing.T) {
	d, scrape := dashboardFile(t), dashboardScrape(t)
	for _, panel := range d.Panels {
		require.Equal(t, panel.Type == "row", len(panel.Targets) == 0, panel.Title)
		for _, target := range panel.Targets {
			require.Empty(t, dashboardLacks(scrape, target.Expr+" "+target.LegendFormat), "%s: %s", panel.Title, target.Expr)
		}
	}
	for _, variable := range d.Templating.List {
		if variable.Type == "query" {
			require.Empty(t, dashboardLacks(scrape, variable.Query), variable.Query)
		}
	}

	for query, lacking := range map[string]string{
		`tidemark_tail{job=~"$job"}`:                   "tidemark_tail",
		`tidemark_tails{log=~"$log"}`:                  "log=",
		`tidemark_wal_state{state!="fine"}`:            `state="fine"`,
		`sum by (cause) (tidemark_rejected_total{})`:   "cause=",
		`tidemark_wal_queued_bytes{} {{partition}}`:    "partition=",
		`label_values(tidemark_partition_ok{}, topic)`: "topic=",
	} {
		require.Equal(t, []string{lacking}, dashboardLacks(scrape, query))
	}
}

func TestDashboardPanelsDoNotOverlap(t *testing.T) {
	areas := map[int]image.Rectangle{}
	for _, panel := range dashboardFile(t).Panels {
		at := panel.GridPos
		area := image.Rect(at.X, at.Y, at.X+at.W, at.Y+at.H)
		require.True(t, !area.Empty() && area.In(image.Rect(0, 0, 24, 1000)), "%s is off the grid", panel.Title)
		require.NotContains(t, areas, panel.ID)
		for id, other := range areas {
			require.False(t, area.Overlaps(other), "%s overlaps panel %d", panel.Title, id)
		}
		areas[panel.ID] = area
	}
}

func TestMetricsPassPromlint(t *testing.T) {
	problems, err := promlint.New(bytes.NewReader(dashboardScrape(t))).Lint()
	require.NoError(t, err)
	require.Empty(t, problems)
}
