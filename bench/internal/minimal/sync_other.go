//go:build !linux

package minimal

import "os"

// SyncData syncs a file with the call that the log uses.
func SyncData(file *os.File) error { return file.Sync() }
