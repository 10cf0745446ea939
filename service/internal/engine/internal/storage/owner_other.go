//go:build !unix

package storage

// GiveRestored does nothing, since a new file inherits its rights from the directory.
func (d *Dir) GiveRestored() (rootKeeps bool) { return false }
