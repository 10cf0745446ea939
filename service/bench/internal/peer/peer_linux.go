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

// favour gives a thread six times the usual share of a processor. That fails without CAP_SYS_NICE.
func favour(thread int) { _ = unix.Setpriority(unix.PRIO_PROCESS, thread, -8) }

// SyncDisks writes all dirty pages of the machine.
func SyncDisks() { unix.Sync() }
