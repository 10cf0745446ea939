package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// everyFacts calls yield with all combinations of facts.
func everyFacts(yield func(facts)) {
	for role := range anyRole {
		for file := range fileStates {
			for bits := range 1 << 4 {
				yield(facts{role: role, file: file, below: bits&1 != 0, torn: bits&2 != 0, sealed: bits&4 != 0, unproved: bits&8 != 0})
			}
		}
	}
}

func TestEveryCombinationMatchesOneRow(t *testing.T) {
	used := map[string]int{}
	everyFacts(func(f facts) {
		var labels []string
		for _, r := range table {
			if r.matches(f) {
				labels = append(labels, r.label)
			}
		}
		require.Len(t, labels, 1, "%+v: %v", f, labels)
		require.Equal(t, labels[0], decide(f).label)
		used[labels[0]]++
	})
	for _, r := range table {
		require.Positive(t, used[r.label], "no combination reaches %s", r.label)
	}
}

// TestNothingDurableIsEverCut is the half of the promise that the table can
// break alone: a segment that fails below the watermark is refused.
func TestNothingDurableIsEverCut(t *testing.T) {
	everyFacts(func(f facts) {
		if f.below {
			require.Equal(t, actRefuse, decide(f).action, "%+v", f)
		}
	})
}

// TestNoLegalCrashIsRefused is the other half.
func TestNoLegalCrashIsRefused(t *testing.T) {
	everyFacts(func(f facts) {
		if !f.below && f.file == fileSound && !(f.role == roleLast && f.sealed) {
			require.NotEqual(t, actRefuse, decide(f).action, "%+v", f)
		}
	})
}
