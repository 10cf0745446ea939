//go:build linux && (amd64 || arm64)

package load

import (
	"os"
	"path/filepath"
	"syscall"
)

// dropCache drops the files in dir from the page cache, so that the next reads go to the disk.
func dropCache(dir string) error {
	const dontNeed = 4 // POSIX_FADV_DONTNEED
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		return err
	}
	for _, name := range names {
		file, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue // a directory
		}
		err = syncData(file) // dirty pages stay in the cache
		if _, _, errno := syscall.Syscall6(syscall.SYS_FADVISE64, file.Fd(), 0, 0, dontNeed, 0, 0); errno != 0 && err == nil {
			err = errno
		}
		if cerr := file.Close(); err == nil {
			err = cerr
		}
		if err != nil {
			return err
		}
	}
	return nil
}
