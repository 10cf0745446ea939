package server

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConnectionsLeaveDescriptorsForTheLogs(t *testing.T) {
	for _, c := range []struct{ wanted, descriptors, got int }{
		{0, 1 << 20, 16_384}, {50_000, 1 << 20, 50_000}, {7, 1024, 7}, {0, 1024, 446}, {1000, 1024, 446}, {0, 128, 32},
	} {
		require.Equal(t, c.got, connectionLimit(c.wanted, c.descriptors, slog.New(slog.DiscardHandler)), "%+v", c)
	}
}
