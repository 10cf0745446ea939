package human

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
)

var (
	urlForm    = regexp.MustCompile(`^(?i:[a-z][a-z0-9+.-]+:[/\\]{2}|s3:)`)
	remoteForm = regexp.MustCompile(`^(?:[\w.:-]+@[\w.-]+:|(?:[\w.-]+@)?\[[0-9a-fA-F:.]+\]:|\w[\w.-]*:(?:[/~:]|$))`)
	clockForm  = regexp.MustCompile(`\d\d:\d\d\b`)
)

// Local returns an error if a path looks like a URL, or like a path on another host. The error does not
// repeat the text, which may have a password.
func Local(path string) error {
	const advice = "which is no path on this machine. If you mean one, write ./ before it"
	text := strings.TrimLeftFunc(path, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("\"'\ufeff", r) })
	head, _, _ := strings.Cut(text, "/")
	switch {
	case filepath.VolumeName(path) != "" && path[0] != '[': // a drive of Windows; Go also sees one in [::1]
	case urlForm.MatchString(text):
		return fmt.Errorf("got a URL that begins with %q, %s", path[:strings.IndexByte(path, ':')+1], advice)
	case remoteForm.MatchString(text) && !isStamped(head):
		return errors.New("got HOST:PATH, " + advice)
	}
	return nil
}

// isStamped reports whether the colons in a name are those of a time, as in db@2026-01-31T12:00.
func isStamped(name string) bool {
	return clockForm.MatchString(name) && !strings.HasSuffix(name, ":")
}
