package vfs

// The test adds this file to package vfs, and sends each read of the operating system's files here. See disk_test.go.

import (
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
)

const sectorSize = 4096 // bytes

var sectorList = os.Getenv("OPERATOR_BAD_SECTORS")

// readBesideSector reads as Linux does: it returns the bytes before the bad sector, and then EIO.
func (f *osFile) readBesideSector(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	info, _ := f.Stat()                                                      // a closed file has read nothing
	target, _ := os.Readlink(filepath.Join(sectorList, fmt.Sprint(info.ID))) // a sound file has no link
	bad, none := strconv.ParseInt(target, 10, 64)
	if none != nil || n == 0 || off+int64(n) <= bad || off >= bad+sectorSize {
		return n, err
	}
	n = int(max(bad-off, 0))
	for i := n; i < len(p); i++ {
		p[i] = 0xdb // the caller must not use these bytes
	}
	return n, &fs.PathError{Op: "read", Path: f.File.Name(), Err: syscall.EIO}
}

func readFileBesideSector(name string) ([]byte, error) {
	opened, err := os.Open(name)
	f, err := newOSFile(opened, new(atomic.Uint64), err)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
}
