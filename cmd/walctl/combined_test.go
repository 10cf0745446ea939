package main

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz/combined"
	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/wal"
)

func TestCombinations(t *testing.T) {
	tool := func(fsys wal.FS, stdin string, args ...string) (string, error) {
		r := walctl(fsys, stdin, args...)
		if r.exit != exitSound {
			return "", fmt.Errorf("walctl %v: exit %d: %s%s", args, r.exit, r.errors, r.out)
		}
		return r.out, nil
	}
	histories := scale.Pick[uint64](t, 3, 150, 900, 15_000)
	checks := combined.Run(t, histories, tool, combined.OneLog, combined.Journaled, combined.Set)
	if histories >= 150 && !t.Failed() {
		require.Subset(t, slices.Collect(maps.Keys(checks)), []string{"backup", "export", "plain copy", "repair", "newest point", "kept point",
			"rehearsed point", "point at an LSN", "snapshot", "retired key", "claim", "bounds", "lost object", "wrong door", "full disk", "damage"})
	}
}
