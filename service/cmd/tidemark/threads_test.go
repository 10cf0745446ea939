package main

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyASmallMachineWithoutAQuotaGetsSpareThreads(t *testing.T) {
	require.True(t, wantsSpareThreads(2, 2))
	require.False(t, wantsSpareThreads(2, 2+spareThreads), "it has them already")
	require.False(t, wantsSpareThreads(1, 1))
	require.False(t, wantsSpareThreads(4, 2), "a quota")
	require.False(t, wantsSpareThreads(64, 64))
}

func TestGOMAXPROCSOfTheUserStays(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU()))
	t.Setenv("GOMAXPROCS", "2")
	addThreads()
	require.Equal(t, runtime.NumCPU(), runtime.GOMAXPROCS(0))
}
