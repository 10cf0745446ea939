package minimal

import (
	"os"
	"syscall"
)

// SyncData syncs a file with the call that the log uses.
func SyncData(file *os.File) error {
	for {
		err := syscall.Fdatasync(int(file.Fd()))
		if err != syscall.EINTR {
			return err
		}
	}
}
