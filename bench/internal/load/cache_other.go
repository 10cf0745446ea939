//go:build !(linux && (amd64 || arm64))

package load

import "errors"

func dropCache(string) error { return errors.New("no system call to drop files from the page cache") }
