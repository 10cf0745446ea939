package main

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFsyncTestPrintsTables(t *testing.T) {
	r := diskResult{
		verdict: syncVerdict{Dir: "/srv", Real: true, Sync: 117_300, one: 8412.3, many: 307_812, writers: 64},
		times: []syncTimes{
			{Way: "append, fsync", PerSecond: 5012.25, P50: 195_000, P90: 230_000, P99: 1_200_000, P999: 9_000_000, Max: 1_100_000_000},
			{Way: "written before, O_DIRECT|O_DSYNC", Error: "invalid argument"},
		},
		rates: []appendRate{{Writers: 1, PerSecond: 8412.3, Limit: 8525}, {Writers: 64, PerSecond: 307_812, Limit: 545_610}},
	}
	s := printed(t, func(out printer) error { return printDisk(out, r) })
	r.verdict.Real, r.times, r.rates = false, nil, []appendRate{{Writers: 1, PerSecond: 2_000_000}}
	s += printed(t, func(out printer) error { return printDisk(out, r) })
	golden(t, "fsync-test", s)
	requireDocumented(t, "$ walctl fsync-test \n"+s)
}

func TestCauseIsTheInnermostError(t *testing.T) {
	require.Equal(t, "boom", cause(&os.PathError{Op: "open", Path: "x", Err: errors.New("boom")}))
}
