package peer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBusySinceCountsOnlyTheTimeBetween(t *testing.T) {
	require.Equal(t, 0.75, MachineTime{idle: 115, all: 200}.BusySince(MachineTime{idle: 90, all: 100}))
}
