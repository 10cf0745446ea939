package load

import (
	"syscall"
	"time"
)

// sleep sleeps for d, as exactly as the kernel can. A timer of the Go runtime is 1 ms late if
// the process is idle.
func sleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil) // a signal may end it early, and the caller checks the clock
}
