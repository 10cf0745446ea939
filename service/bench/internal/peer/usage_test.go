package peer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBusySinceCountsOnlyTheTicksBetween(t *testing.T) {
	require.Equal(t, 0.75, Ticks{idle: 115, all: 200}.BusySince(Ticks{idle: 90, all: 100}))
}
