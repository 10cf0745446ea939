// Package localpath keeps a command from taking a place on another machine for a directory on this one.
package localpath

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
)

// remote matches HOST:PATH. A colon before a digit is more often that of a time, as in db-2026-01-31T12:00.
var remote = regexp.MustCompile(`^[^/]*:(\D|$)`)

// Check refuses a URL, HOST:PATH and ~/PATH. Each would become a directory below the working one, so a backup would
// succeed and lie elsewhere. The error does not quote the path, since a URL may have a password.
func Check(path string) error {
	first, _, _ := strings.Cut(path, "/")
	switch {
	case strings.Contains(path, "://"):
		return errors.New("got a URL, want a path on this machine")
	case remote.MatchString(path) && filepath.VolumeName(path) == "":
		return errors.New("got HOST:PATH, want a path on this machine. If you mean one, write ./ before it")
	case first == "~":
		return errors.New("only a shell expands ~: write the path in full. If you mean a directory with that name, write ./ before it")
	}
	return nil
}
