package rounds

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Machine describes the machine and the file system of dir in one line.
func Machine(dir string) string {
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	mount := "unknown file system"
	mounts, _ := os.ReadFile("/proc/self/mounts")
	longest := 0
	abs, _ := filepath.Abs(dir)
	for line := range strings.Lines(string(mounts)) {
		f := strings.Fields(line)
		if len(f) > 3 && strings.HasPrefix(abs, f[1]) && len(f[1]) > longest {
			longest = len(f[1])
			mount = fmt.Sprintf("%s on %s (%s)", f[2], f[0], f[3])
		}
	}
	return fmt.Sprintf("%s, %s/%s, %d CPUs, kernel %s, %s", runtime.Version(), runtime.GOOS, runtime.GOARCH,
		runtime.GOMAXPROCS(0), strings.TrimSpace(string(kernel)), mount)
}
