package check

//lint:file-ignore SA1019 The SDK prefers schema v2, which older versions of Grafana cannot import.

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// mostLines is the number of logs that a graph shows at most.
const mostLines = 8

var source = common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}

// panels has the state now, and then a row each for faults, waits, load, size and sets.
func panels() []cog.Builder[dashboard.Panel] {
	return []cog.Builder[dashboard.Panel]{
		count("Logs", "text", "count("+series("segments")+")", "Logs that the filters select."),
		count("Failed", "red", inState("failed"), "Look for disk errors. Then start the program again."),
		count("Disk full", "red", inState("no_space"), "Free disk space. Never delete files of the log."),
		count("Not ready", "red", inState("not_ready"), "A file cannot be made or read. Often too many files are open."),
		count("Damaged", "red", "sum("+series("scrub_damaged_files_total")+" > bool 0)",
			"Run walctl verify. Without Options.ScrubRate this is always 0."),
		count("Closed", "orange", inState("closed"), "The program has closed these logs, and not opened them again."),

		// sgn gives both sides the value 1 and no name, so they join into one line.
		faults("Logs that refuse appends", "sgn("+series("state", `state!="ok"`)+" > 0) or "+
			"label_replace(sgn("+rate("no_space_total")+` > 0), "state", "no_space", "", "")`,
			"It also shows a disk that was full only between two scrapes."),
		faults("Damaged files found since Open", series("scrub_damaged_files_total")+" > 0",
			"Each pass of the scrub counts them again."),
		graph("Records that a power loss may lose", "short", series("unsynced_records"), "It is 0 under SyncAlways."),

		latency("Commit time, 99th percentile", p99("commit"), "The longest wait in a group commit. Off by a factor of up to 4."),
		latency("Sync time, 99th percentile", p99("sync"), "If it rises, the disk is slow. Off by a factor of up to 4."),
		latency("Sync time, mean", rate("sync_duration_seconds_sum")+" / "+rate("sync_duration_seconds_count"), "It is exact."),

		graph("Records written per second", "short", rate("written_records_total"), "Each record of a batch counts."),
		graph("Bytes written per second", "Bps", rate("written_bytes_total"), "With frame headers and padding."),
		graph("Bytes that wait for a write", "decbytes", series("queued_bytes"), "If it stays high, the disk is too slow or hangs."),

		graph("Segments", "short", series("segments"), "Each takes up to about Options.SegmentSize: 64 MiB by default."),
		graph("Records in the log", "short", series("records"), "It falls when the program drops old records."),
		graph("Records that holds keep", "short", series("held_records"), "If it only rises, run walctl holds."),

		graph("Sets: live bytes", "decbytes", series("set_live_bytes"), "The data of all streams. It falls when the program truncates them."),
		graph("Sets: bytes in the log", "decbytes", series("set_log_bytes"), "If it rises and the live bytes do not, a hold keeps the log or reclaim fails."),
		graph("Sets: bytes moved per second", "Bps", rate("set_moved_bytes_total"), "The cost of slow or idle streams. Compare it with the bytes written."),
	}
}

func dashboardJSON() ([]byte, error) {
	b := dashboard.NewDashboardBuilder("Tidemark logs").Uid("tidemark-wal").Tags([]string{"tidemark"}).
		Time("now-1h", "now").Refresh("1m").Tooltip(dashboard.DashboardCursorSyncCrosshair).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Type("prometheus")).
		WithVariable(filter("job", "")).
		WithVariable(filter("instance", `{job=~"$job"}`)).
		WithVariable(filter("log", `{job=~"$job",instance=~"$instance"}`))
	for _, p := range panels() {
		b.WithPanel(p)
	}
	d, err := b.Build() // validates
	if err != nil {
		return nil, err
	}
	for i, p := range d.Panels {
		p.Panel.Id = new(uint32(i + 1))
	}
	text, err := json.MarshalIndent(d, "", "  ")
	return append(text, '\n'), err
}

func filter(label, matchers string) *dashboard.QueryVariableBuilder {
	query := fmt.Sprintf("label_values(tidemark_wal_segments%s, %s)", matchers, label)
	return dashboard.NewQueryVariableBuilder(label).Datasource(source).Query(dashboard.StringOrMap{String: &query}).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc).
		Multi(true).IncludeAll(true).AllValue(".*")
}

// count shows a number of logs, in color unless it is 0.
func count(title, color, expr, description string) *stat.PanelBuilder {
	return stat.NewPanelBuilder().Title(title).Description(description).Span(4).Height(3).Datasource(source).
		Unit("none").Orientation(common.VizOrientationAuto).
		GraphMode(common.BigValueGraphModeNone).ColorMode(common.BigValueColorModeValue).
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"lastNotNull"})).
		Thresholds(dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).
			Steps([]dashboard.Threshold{{Color: "green"}, {Value: new(1.0), Color: color}})).
		WithTarget(prometheus.NewDataqueryBuilder().RefId("A").Expr(expr).Instant())
}

func graph(title, unit, expr, description string) *timeseries.PanelBuilder {
	return lines(title, expr, description).Unit(unit).Min(0)
}

// faults is empty while all is well.
func faults(title, expr, description string) *timeseries.PanelBuilder {
	return graph(title, "none", expr, description).Decimals(0).FillOpacity(40).NoValue("None")
}

// latency has a logarithmic scale, since one slow log would flatten all others.
func latency(title, expr, description string) *timeseries.PanelBuilder {
	return lines(title, expr, description).Unit("s").
		ScaleDistribution(common.NewScaleDistributionConfigBuilder().Type(common.ScaleDistributionLog).Log(10))
}

// lines shows the logs with the highest peaks. A plain topk would choose them anew at each point.
func lines(title, expr, description string) *timeseries.PanelBuilder {
	top := fmt.Sprintf("(%[1]s) and topk(%d, max_over_time((%[1]s)[$__range:$__interval] @ end()))", expr, mostLines)
	legend := "{{log}} on {{instance}}"
	if strings.Contains(expr, "_state") {
		legend += ": {{state}}"
	}
	return timeseries.NewPanelBuilder().Title(title).Span(8).Height(7).Datasource(source).
		Description(fmt.Sprintf("%s The graph has the %d lines with the highest peaks.", description, mostLines)).
		ColorScheme(dashboard.NewFieldColorBuilder().Mode(dashboard.FieldColorModeIdPaletteClassicByName)).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).
			DisplayMode(common.LegendDisplayModeList).Placement(common.LegendPlacementBottom)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending)).
		WithTarget(prometheus.NewDataqueryBuilder().RefId("A").Expr(top).LegendFormat(legend).Range())
}

func series(name string, matchers ...string) string {
	matchers = append(matchers, `job=~"$job"`, `instance=~"$instance"`, `log=~"$log"`)
	return "tidemark_wal_" + name + "{" + strings.Join(matchers, ",") + "}"
}

func inState(state string) string { return "sum(" + series("state", `state="`+state+`"`) + ")" }

func rate(name string) string { return "rate(" + series(name) + "[$__rate_interval])" }

func p99(name string) string {
	return "histogram_quantile(0.99, " + rate(name+"_duration_seconds_bucket") + ")"
}
