//go:build !linux

package load

import "os"

const directFlags = os.O_SYNC

func addressOf([]byte) uintptr { return 0 }
