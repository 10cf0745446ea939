// Etcdraft compares package etcdraft with etcd's own wal, and raft loops with each other.
//
//	go run ./etcdraft -dir /on/the/disk
//
// The comments in save.go describe the stores, and those in node.go the loops.
package main

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

const entrySize = 256 // bytes of data

func main() { compare.Main(tables()...) }

func tables() []compare.Table {
	saves := compare.Table{Unit: "saves/s", Targets: []string{tidemark, etcd}}
	for _, load := range []saveLoad{
		{1, 1, true}, {1, 16, true}, {64, 1, true}, {64, 16, true},
		{1, 1, false}, {1, 16, false}, {64, 1, false}, {64, 16, false},
	} {
		age := "new log"
		if load.inUse {
			age = "log in use"
		}
		name := fmt.Sprintf("%s, %d x %d B, %d in flight", age, load.entries, entrySize, load.inFlight)
		saves.Rows = append(saves.Rows, compare.Row{Name: name, Measure: load.measure})
	}

	loops := []string{pipelined, plain, sendsFirst, unpaced, eager}
	commits := compare.Table{Unit: "commits/s", Targets: loops}
	for _, sync := range []time.Duration{0, 2 * time.Millisecond} {
		for _, writers := range []int{1, 64, 256} {
			load := clusterLoad{writers, sync}
			commits.Rows = append(commits.Rows, load.row("cluster", func(c counts) float64 { return c.commits / c.seconds }))
		}
	}
	busy := clusterLoad{writers: 64}
	causes := compare.Table{Unit: "per 100 commits", Targets: loops, Rows: []compare.Row{
		busy.row("messages", func(c counts) float64 { return 100 * c.messages / c.commits }),
		busy.row("syncs", func(c counts) float64 { return 100 * c.syncs / c.commits }),
	}}
	return []compare.Table{saves, commits, causes}
}
