//go:build unix

package load

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// deviceOf returns the numbers of the device that holds a file, as major:minor.
func deviceOf(info os.FileInfo) string {
	dev := uint64(info.Sys().(*syscall.Stat_t).Dev)
	return fmt.Sprintf("%d:%d", dev>>8&0xfff|dev>>32&^0xfff, dev&0xff|dev>>12&^0xff)
}

// allocated returns the space on the disk that a file takes, in bytes.
func allocated(info os.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }

// process returns the processor time of the process, and the number of its context switches.
func process() (cpu time.Duration, switches uint64) {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // it never fails for this process
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()), uint64(r.Nvcsw + r.Nivcsw)
}
