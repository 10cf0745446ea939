package human

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
)

var (
	urlForm      = regexp.MustCompile(`^(?i:[a-z][a-z0-9+.-]+:[/\\]{2}|s3:)`)
	remoteForm   = regexp.MustCompile(`^(?:[^/\s]+@)?(?:[\pL\pN_][\pL\pN_.-]*|\[[^/\s]*:[^/\s]*\]):(?:[^\\]|$)`)
	homeForm     = regexp.MustCompile(`^~(?:[\w.-]*[/\\]|$)`)
	clockForm    = regexp.MustCompile(`^[^:]*\d\d:\d\d(?:\D|$)`)
	numberedForm = regexp.MustCompile(`^[\w-]+:\d[^@/]*$`) // such as orders:0, which is more often a name than a host
)

// Local returns an error if a path looks like a URL, like a path on another host, or like one in a home
// directory that no shell has expanded. The error does not repeat the text, which may have a password.
//
// Except for a URL, Local accepts such a path if its first name exists, since a program may have its data
// there. The caller should then print [PlaceWarning].
func Local(path string) error {
	text := unquoted(path)
	first, _, _ := strings.Cut(path, "/")
	switch doubt := doubtAbout(path); {
	case isDrive(path):
	case urlForm.MatchString(text):
		return fmt.Errorf("got a URL that begins with %q, which is no path on this machine. If you mean one, write ./ before it",
			path[:strings.IndexByte(path, ':')+1])
	case doubt != "" && !numberedForm.MatchString(text) && !exists(first):
		return errors.New("got " + doubt + ". If you mean a local path, write ./ before it")
	}
	return nil
}

// PlaceWarning returns a warning if [Local] accepts a path that may be meant for another place, or else "".
func PlaceWarning(path string) string {
	doubt := doubtAbout(path)
	if doubt == "" || Local(path) != nil {
		return ""
	}
	return "using a path below the working directory. It looks like " + doubt + ". If you mean the local path, write ./ before it"
}

// doubtAbout says which other place the path looks like, and how to reach that. It returns "" for a plain path.
func doubtAbout(path string) string {
	switch text := unquoted(path); {
	case isDrive(path):
	case homeForm.MatchString(text):
		return "a home directory, but only a shell expands ~. Write that path in full"
	case remoteForm.MatchString(text) && !isStamped(text):
		return "HOST:PATH, but this program opens no files of other hosts. Mount that directory here, or run the command there"
	}
	return ""
}

func unquoted(path string) string {
	return strings.TrimLeftFunc(path, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("\"'\ufeff", r) })
}

// isDrive reports whether the path begins with a drive of Windows. Go also sees one in [::1].
func isDrive(path string) bool { return filepath.VolumeName(path) != "" && path[0] != '[' }

// isStamped reports whether the first colon of a path is that of a time, as in db@2026-01-31T12:00.
func isStamped(path string) bool {
	name, _, _ := strings.Cut(path, "/")
	host, _, _ := strings.Cut(name, ":")
	_, notAnAddress := netip.ParseAddr(host[strings.LastIndexByte(host, '@')+1:])
	return clockForm.MatchString(name) && !strings.HasSuffix(name, ":") && notAnAddress != nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
