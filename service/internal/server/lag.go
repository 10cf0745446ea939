package server

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// maxLagSeries bounds a scrape, since clients choose the names of groups.
const maxLagSeries = 1000

var (
	groupCount = prometheus.NewDesc("tidemark_groups", "Consumer groups with offsets or members.", nil, nil)
	groupLag   = prometheus.NewDesc("tidemark_group_lag",
		"Offsets between the commits of a group and the ends of a log's partitions. Only the 1000 largest are reported.", []string{"group", "log"}, nil)
)

// lags collects how far the consumer groups are from the ends of their logs. In a cluster only the
// coordinator reports them, so a sum over all members counts each group once.
type lags struct{ engine *engine.Engine }

type lag struct {
	group, log string
	offsets    uint64
}

func (lags) Describe(ch chan<- *prometheus.Desc) {
	ch <- groupCount
	ch <- groupLag
}

func (l lags) Collect(ch chan<- prometheus.Metric) {
	if !l.engine.Coordinator().Here {
		return
	}
	groups := l.engine.Groups()
	stats := l.stats(groups)
	var all []lag
	for _, g := range groups {
		for i, o := range g.Offsets {
			if i == 0 || o.Log != g.Offsets[i-1].Log { // they are sorted
				all = append(all, lag{group: g.Group, log: o.Log})
			}
			if partitions := stats[o.Log]; int(o.Partition) < len(partitions) && o.Negative == nil { // the log may have been deleted just now
				all[len(all)-1].offsets += max(partitions[o.Partition].HighWatermark, o.Offset) - o.Offset
			}
		}
	}
	// A stable order keeps the same series among equal lags from one scrape to the next.
	slices.SortStableFunc(all, func(a, b lag) int { return cmp.Compare(b.offsets, a.offsets) })
	for _, lag := range all[:min(len(all), maxLagSeries)] {
		ch <- prometheus.MustNewConstMetric(groupLag, prometheus.GaugeValue, float64(lag.offsets), lag.group, lag.log)
	}
	ch <- prometheus.MustNewConstMetric(groupCount, prometheus.GaugeValue, float64(len(groups)))
}

// stats returns those of the logs in which the groups have offsets.
func (l lags) stats(groups []*pb.GroupState) map[string][]engine.Stats {
	read := partitionSet{}
	for _, g := range groups {
		for _, o := range g.Offsets {
			if log, err := l.engine.Log(o.Log); err == nil {
				read.add(log, o.Partition)
			}
		}
	}
	read.askRemote(l.engine, false)
	stats := map[string][]engine.Stats{}
	for log := range read {
		stats[log.Name] = log.Stats()
	}
	return stats
}
