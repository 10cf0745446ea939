package peer

import (
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// CPU returns the user and system time of all threads of the server so far.
func (p *Process) CPU() (time.Duration, error) {
	clock := int32(^p.PID()<<3 | 2) // as clock_getcpuclockid(3) computes it
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, p.Explain(fmt.Errorf("read its CPU time: %w", err))
	}
	return time.Duration(t.Nano()), nil
}

func allocated(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }

// SyncDisks writes all dirty pages of the machine.
func SyncDisks() { unix.Sync() }
