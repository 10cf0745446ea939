package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFigureMustStayWithinItsLimitAndMayDouble(t *testing.T) {
	require.NoError(t, judge("read", 200*mib, 400*mib, maxRead))
	require.EqualError(t, judge("read", 300*mib, 401*mib, maxRead), "read: 401.0 MiB, want at most 400")
	require.EqualError(t, judge("read", 401*mib, 300*mib, maxRead), "read: 401.0 MiB, want at most 400")
	require.EqualError(t, judge("read", 10*mib, 21*mib, maxRead), "read: 21.0 MiB for the large backlog, want at most twice 10.0")
}
