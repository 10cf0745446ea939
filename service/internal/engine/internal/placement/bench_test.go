package placement

import (
	"slices"
	"strings"
	"testing"
)

func BenchmarkPlan(b *testing.B) {
	run := func(name string, plan func([]Member, []Partition) []Move, members []Member, start func() []Partition) {
		b.Run(name, func(b *testing.B) {
			partitions := start()
			var moves []Move
			for b.Loop() {
				moves = plan(members, partitions)
			}
			b.ReportMetric(float64(copies(partitions, moves)), "copies")
		})
	}
	for _, racks := range []string{"-", "abc"} {
		members := cluster(strings.Repeat(racks, 100)[:100])
		for _, logs := range []struct {
			name  string
			sizes []int
		}{{"1log", []int{100_000}}, {"1000logs", slices.Repeat([]int{100}, 1000)}, {"10000logs", slices.Repeat([]int{10}, 10_000)}, {"100000logs", slices.Repeat([]int{1}, 100_000)}} {
			name := "racks=" + racks + "/" + logs.name
			empty := func() []Partition { return withLogs(nil, 3, logs.sizes...) }
			drained := func() []Partition { return without(100, filled(members, empty())) }
			run(name+"/new/Fill", Fill, members, empty)
			run(name+"/new/Balance", Balance, members, empty)
			run(name+"/99to100/Balance", Balance, members, func() []Partition { return filled(members[:99], empty()) })
			run(name+"/50to100/Balance", Balance, members, func() []Partition { return filled(members[:50], empty()) })
			run(name+"/drain/Fill", Fill, members[:99], drained)
			run(name+"/drain/Balance", Balance, members[:99], drained)
		}
		run("racks="+racks+"/oneMoreLog/Fill", Fill, members, func() []Partition {
			return withLogs(filled(members, withLogs(nil, 3, slices.Repeat([]int{1}, 10_000)...)), 3, 3)
		})
	}
}
