package load

import (
	"os"
	"syscall"
)

// syncData syncs a file with the call that the log uses.
func syncData(file *os.File) error {
	for {
		err := syscall.Fdatasync(int(file.Fd()))
		if err != syscall.EINTR {
			return err
		}
	}
}
