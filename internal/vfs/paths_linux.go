package vfs

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// hasNoLinks reports whether path exists, and certainly leads through no symbolic link.
func hasNoLinks(path string) bool {
	if runtime.GOOS == "android" { // it kills a process that calls openat2
		return false
	}
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &how)
	if err != nil { // also if the system lacks the call, or forbids it
		return false
	}
	_ = unix.Close(fd) // it has no data
	return true
}
