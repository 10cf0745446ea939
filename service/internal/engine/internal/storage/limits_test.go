package storage

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestOnlyARealLackOfInodesCounts(t *testing.T) {
	for name, c := range map[string]struct {
		free, total       int64
		refuses, wantFull bool
	}{
		"plenty":                {free: 256, total: 1 << 30},
		"few":                   {free: 255, total: 1 << 30, wantFull: true},
		"enough on a tiny disk": {free: 16, total: 200},
		"few on a tiny disk":    {free: 15, total: 200, wantFull: true},
		"none":                  {free: 0, total: 200, refuses: true, wantFull: true},
		"btrfs":                 {free: 0, total: 0},
		"CephFS":                {free: -1, total: 5079},
		"more than all":         {free: 10, total: 1},
		"made on demand":        {free: 0, total: 5079},
	} {
		disk := waltest.New(512)
		if c.refuses {
			disk.Fail(waltest.Fault{Match: waltest.Call.Changes, Sticky: true, Err: syscall.ENOSPC})
		}
		s := newSpace(Options{Path: "."}, &Disk{Files: disk})
		s.countInodes = func(string) (int64, int64, error) { return c.free, c.total, nil }
		require.Equal(t, c.wantFull, s.Full() != nil, name)
	}
}

func TestARefusalThatTheGaugeExplainsEndsWithItsCause(t *testing.T) {
	free := int64(0)
	on := &Disk{Files: waltest.New(512), Space: func(string) (int64, int64, error) { return free, 1 << 30, nil }}
	s := newSpace(Options{Path: ".", Disk: on}, on)
	s.NoteFailure(Translate("log a", syscall.ENOSPC))
	free = 1 << 29
	s.NoteFailure(reason.New(reason.NoSpace, "this append would take the reserve"))
	require.NoError(t, s.Full())
	s.NoteFailure(Translate("log a", syscall.ENOSPC))
	require.ErrorContains(t, s.Full(), "log a")
}
