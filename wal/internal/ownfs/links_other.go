//go:build !unix

package ownfs

import "io/fs"

// linksOf returns 1 and false: a FileInfo of this system does not count the names of its file.
func linksOf(fs.FileInfo) (links int, isCounted bool) { return 1, false }
