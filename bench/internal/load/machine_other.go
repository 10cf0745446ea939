//go:build !unix

package load

import (
	"os"
	"time"
)

// These figures are 0 on other systems.

func deviceOf(os.FileInfo) string { return "" }

func allocated(info os.FileInfo) int64 { return info.Size() }

func process() (cpu time.Duration, switches uint64) { return 0, 0 }
