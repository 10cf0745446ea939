package storage

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReserveMayBeAPercentageOfTheDisk(t *testing.T) {
	on := &Disk{Space: func(string) (int64, int64, error) { return 99 << 30, 1000 << 30, nil }}
	for percent, want := range map[float64]bool{9.5: false, 10: true} {
		s := newSpace(Options{Reserve: -1, ReservePercent: percent}, on)
		require.Equal(t, want, s.Full() != nil, percent)
	}
}
