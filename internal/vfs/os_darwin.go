package vfs

import "golang.org/x/sys/unix"

// preallocate takes blocks for so many bytes past the end of the file, and writes nothing. Without
// F_ALLOCATEALL the call may succeed with fewer.
func (f *osFile) preallocate(bytes int64) error {
	want := unix.Fstore_t{Flags: unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: bytes}
	return f.control("allocate", func(fd uintptr) error {
		return retry(func() error { return unix.FcntlFstore(fd, unix.F_PREALLOCATE, &want) })
	})
}
