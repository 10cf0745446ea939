package server

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidemark/tidemark/service/internal/engine"
)

var (
	liveMembers = prometheus.NewDesc("tidemark_live_members", "This member, and those that it has heard from in the last second.", nil, nil)
	leaderless  = prometheus.NewDesc("tidemark_leaderless_partitions", "Partitions for which this member is not in touch with a leader, also those of which it has no replica.", nil, nil)
	coordinates = prometheus.NewDesc("tidemark_coordinator", "1 if this member leads the meta log, and so has the consumer groups.", nil, nil)
	caughtUp    = prometheus.NewDesc("tidemark_caught_up", "1 if this member has applied all that was committed, in the last 10 s.", nil, nil)
	replicas    = prometheus.NewDesc("tidemark_replicas", "Partitions that this member has and serves.", nil, nil)
	incomplete  = prometheus.NewDesc("tidemark_incomplete_replicas", "Partitions that this member should have, but that are damaged here or not copied yet.", nil, nil)
	moving      = prometheus.NewDesc("tidemark_moving_partitions", "Partitions of the cluster that move, wait to move, or are being repaired.", nil, nil)
	lacking     = prometheus.NewDesc("tidemark_lacking_replicas", "Replicas that placed partitions lack for their replication factor, and that no move will bring.", nil, nil)
	leads       = perPartition("leader", "1 if this member leads the partition.")
	diverged    = perPartition("diverged", "1 if this member does not serve the partition, because its copy differs from that of another member.")
	epoch       = perPartition("epoch", "Epoch of the leader. It rises with each election.")
)

// clusterMetrics collects what a member knows of its cluster. It asks no other member.
type clusterMetrics struct{ *Server }

func (clusterMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{liveMembers, leaderless, coordinates, caughtUp, replicas, incomplete, moving, lacking, leads, diverged, epoch} {
		ch <- desc
	}
}

func (m clusterMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...)
	}
	e := m.config.Engine
	var without, served, missing, moves, unplanned int64
	for _, log := range e.Logs() {
		placed := log.Replicas()
		for n, s := range log.Stats() {
			without += boolToInt(!m.inTouch(s.Leader)) // also if all members with a replica are down
			unplanned += int64(placed[n].Lacking)
			if moves += boolToInt(placed[n].Moving); s.Remote {
				missing += boolToInt(slices.Contains(placed[n].Members, e.Self().Id))
				continue
			}
			served++
			label, partition := m.config.Metrics.labels(log.Name, n)
			gauge(leads, boolToInt(s.Leader.Here), label, partition)
			gauge(diverged, boolToInt(errors.Is(s.Err, engine.ErrDiverged)), label, partition)
			gauge(epoch, int64(s.Leader.Epoch), label, partition)
		}
	}
	_, lately := e.CaughtUp()
	gauge(caughtUp, boolToInt(lately))
	gauge(leaderless, without)
	gauge(replicas, served)
	gauge(incomplete, missing)
	gauge(moving, moves)
	gauge(lacking, unplanned)
	gauge(liveMembers, int64(len(e.Peers())))
	gauge(coordinates, boolToInt(e.Coordinator().Here))
}
