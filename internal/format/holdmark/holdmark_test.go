package holdmark

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNameSaysEverything(t *testing.T) {
	for _, m := range []Mark{{}, {"a1", 1, 2, 3, 4}, {"z", math.MaxUint64, math.MaxUint64, math.MaxInt64, math.MaxInt64}} {
		require.Equal(t, m, parse(m.Name()))
	}
}

func TestDamagedNameKeepsAllSegments(t *testing.T) {
	for _, rest := range []string{"", "a-1-2-3", "a-1-2-3-4-5", "a-1-2-3--4", "a-1-x-3-4", "a-1--3-4", "a-1-02-3-4", "a-1-2-3-4.tmp", "a-1-2-3-9223372036854775808"} {
		require.Zero(t, parse(prefix+rest), rest)
	}
}
