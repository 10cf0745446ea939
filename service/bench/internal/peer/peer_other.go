//go:build !linux

package peer

import (
	"io/fs"
	"time"
)

// CPU returns the user and system time of all threads of the server so far.
func (p *Process) CPU() (time.Duration, error) { return 0, errNeedsLinux }

func allocated(fs.FileInfo) int64 { return 0 }

func favour(int) {}

// SyncDisks writes all dirty pages of the machine.
func SyncDisks() {}
