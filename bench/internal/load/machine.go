package load

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// Disk has the counters of the device under a directory, since the machine was started.
type Disk struct {
	Writes  uint64 // requests
	Sectors uint64 // of 512 bytes, written
	Flushes uint64 // requests that empty the device's cache
}

func (d Disk) less(b Disk) Disk {
	return Disk{d.Writes - b.Writes, d.Sectors - b.Sectors, d.Flushes - b.Flushes}
}

// diskOf returns the counters of the device under dir. It returns zeros if the system has none,
// as in a container, or if the system is not Linux.
func diskOf(dir string) (d Disk) {
	info, err := os.Stat(dir)
	if err != nil {
		return d
	}
	dev := deviceOf(info)
	text, err := os.ReadFile(filepath.Join("/sys/dev/block", dev, "stat"))
	if err != nil {
		return d
	}
	var f [17]uint64
	n, _ := fmt.Sscan(string(text), &f[0], &f[1], &f[2], &f[3], &f[4], &f[5], &f[6], &f[7], &f[8],
		&f[9], &f[10], &f[11], &f[12], &f[13], &f[14], &f[15], &f[16])
	if n < 16 {
		return d
	}
	return Disk{Writes: f[4], Sectors: f[6], Flushes: f[15]}
}

// usage is what the process and the device have done so far.
type usage struct {
	cpu      time.Duration // user and system
	switches uint64        // context switches
	allocs   uint64
	disk     Disk
}

func usageOf(dir string) (u usage) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	u.allocs, u.disk = m.Mallocs, diskOf(dir)
	u.cpu, u.switches = process()
	return u
}

// resident returns the memory of the process in bytes.
func resident() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, pages int64
	_, _ = fmt.Sscan(string(text), &size, &pages)
	return pages * int64(os.Getpagesize())
}

// sizeOf returns the space on the disk that the files in dir take, in bytes.
func sizeOf(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			bytes += allocated(info)
		}
		return nil
	})
	return bytes
}
