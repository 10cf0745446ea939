//go:build linux || darwin

package probe

import (
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// examineLimits completes f with the free space and the limits of this user.
func (f *Facts) examineLimits() {
	f.Space = spaceIn(f.Dir)
	var r syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r) == nil {
		f.OpenFiles = r.Max // a Go program raises its limit to that
	}
	if syscall.Getrlimit(syscall.RLIMIT_FSIZE, &r) == nil && r.Cur < 1<<62 {
		f.FileSize = r.Cur
	}
}

func spaceIn(dir string) (s Space) {
	var st syscall.Statfs_t
	space, err := vfs.SpaceOf(vfs.OS(), dir)
	if err != nil || syscall.Statfs(dir, &st) != nil {
		return s
	}
	return Space{Known: true, Bytes: uint64(space.Free), Inodes: uint64(st.Ffree), Fixed: st.Files > 0}
}
