package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachTargetCommits(t *testing.T) {
	tb := table(load{writers: 4, memtable: 1 << 20})
	for _, row := range tb.Rows {
		for _, target := range tb.Targets {
			rate, err := row.Measure(target, t.TempDir(), time.Millisecond)
			require.NoError(t, err)
			require.Positive(t, rate)
		}
	}
}

// BenchmarkProfile runs one target for -cpuprofile, -blockprofile and -trace.
func BenchmarkProfile(b *testing.B) {
	for _, target := range []string{ours, theirs} {
		b.Run(target, func(b *testing.B) {
			for b.Loop() {
				rate, err := load{writers: 256, memtable: 16 << 20}.measure(target, b.TempDir(), 3*time.Second)
				require.NoError(b, err)
				b.ReportMetric(rate, "commits/s")
			}
		})
	}
}
