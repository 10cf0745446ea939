// Package localpath keeps a command from taking a place on another machine for a directory on this one.
package localpath

import (
	"errors"
	"path/filepath"
	"strings"
)

// Check refuses a URL, HOST:/PATH and ~/PATH. Each would become a directory below the working one, so a backup would
// succeed and lie elsewhere. The error does not quote the path, since a URL may have a password.
func Check(path string) error {
	first, _, _ := strings.Cut(path, "/")
	switch {
	case strings.Contains(path, "://"):
		return errors.New("got a URL, want a path on this machine")
	case strings.HasSuffix(first, ":") && filepath.VolumeName(path) == "":
		return errors.New("got HOST:/PATH, want a path on this machine. If you mean one, write ./ before it")
	case first == "~":
		return errors.New("only a shell expands ~: write the path in full. If you mean a directory with that name, write ./ before it")
	}
	return nil
}
