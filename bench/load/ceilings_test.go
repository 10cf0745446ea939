package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCeilingsDoOnlyWorkWithAKnownNumberOfGoroutines(t *testing.T) {
	workloads := []Workload{Durable(4, 64<<10), Zipf(4)}
	for i := range workloads {
		workloads[i].Options.SegmentSize = 512 << 10
		workloads[i].Limit = nil
	}
	targets := ceilings("tidemark")
	report, err := Run(Plan{Dir: t.TempDir(), Targets: targets, Workloads: workloads, Rounds: 1, For: time.Millisecond})
	require.NoError(t, err)
	for _, target := range targets {
		require.Positive(t, report.Measured[0].Rounds[0].Results[target.Name].Records)
		require.Contains(t, report.Measured[1].Left, target.Name)
		require.True(t, report.own(target.Name), "a ceiling is no rival")
	}
}
