package vfs

// The test adds this file to package vfs, and gives walctl this file system. See stops_test.go.

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
)

// Stopping returns the operating system's file system. If OPERATOR_STOP is "kill N", the process dies before its call
// number N that changes something. With "fill N", the disk is full from that call on. With "count 0", each such call prints "<call>".
func Stopping() FS {
	var how string
	var at int64
	if _, err := fmt.Sscan(os.Getenv("OPERATOR_STOP"), &how, &at); err != nil {
		return OS()
	}
	var calls atomic.Int64
	return Wrap(OS(), func(c Call, do func(int) (int, error)) (int, error) {
		needsSpace := c.Op == Mkdir || c.Op == Create || c.Op == Link || c.Op == WriteAt || c.Op == Allocate
		switch {
		case !c.Op.Mutates() || calls.Add(1) <= at:
		case how == "count":
			fmt.Fprint(os.Stderr, "<call>")
		case how == "kill":
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {}
		case needsSpace:
			return 0, PathError(c.Op.String(), c.Name, syscall.ENOSPC)
		}
		return do(int(c.Size))
	})
}
