//go:build !linux

package load

import "os"

// syncData syncs a file with the call that the log uses.
func syncData(file *os.File) error { return file.Sync() }
