package main

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/internal/testkit/combined"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
)

var combinedTool = &combined.Tool{Run: runCombined, Compressor: compress.S2()}

func runCombined(fsys wal.FS, stdin string, args ...string) (string, error) {
	r := walctl(fsys, stdin, args...)
	if r.exit != exitSound {
		return "", fmt.Errorf("walctl %v: exit %d: %s%s", args, r.exit, r.errors, r.out)
	}
	return r.out, nil
}

func TestCombinations(t *testing.T) {
	histories := scale.Pick[uint64](t, 3, 150, 900, 15_000)
	checks := combined.Run(t, histories, combinedTool, combined.OneLog, combined.Journaled, combined.Set)
	if histories >= 150 && !t.Failed() {
		require.Subset(t, slices.Collect(maps.Keys(checks)), []string{"backup", "export", "plain copy", "repair", "newest point", "kept point",
			"rehearsed point", "point at an LSN", "snapshot", "retired key", "claim", "bounds", "lost object", "wrong door", "full disk", "damage"})
	}
}

func TestMachineCombinations(t *testing.T) {
	histories := scale.Pick[uint64](t, 4, 150, 900, 10_000)
	checks := combined.Run(t, histories, combinedTool,
		combined.OneMachine, combined.JournaledMachines, combined.MachinesInSet, combined.MachineWithStore)
	if histories >= 150 && !t.Failed() {
		require.Subset(t, slices.Collect(maps.Keys(checks)), []string{"backup", "export", "plain copy", "repair", "newest point",
			"kept point", "rehearsed point", "point at an LSN", "retired key", "claim", "bounds", "lost object", "wrong door",
			"full disk", "damage", "follower", "cancelled call", "failed save", "call between chunks", "crash in a race",
			"backup in a race", "point in a race"})
	}
}

func TestQueueCombinations(t *testing.T) {
	histories := scale.Pick[uint64](t, 4, 150, 900, 10_000)
	checks := combined.Run(t, histories, combinedTool, combined.OneQueue, combined.OneQueue, combined.JournaledQueue)
	if histories >= 150 && !t.Failed() {
		require.Subset(t, slices.Collect(maps.Keys(checks)), []string{"backup", "export", "plain copy", "repair", "newest point",
			"kept point", "rehearsed point", "point at an LSN", "retired key", "claim", "bounds", "lost object", "wrong door",
			"full disk", "damage", "cancelled call", "failed call", "crash in a call", "backup in a race", "point in a race",
			"full queue", "dropped item", "damaged item", "repeated item", "save in the background"})
	}
}
