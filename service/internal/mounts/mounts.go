// Package mounts notices that a file has been replaced outside the container that reads it.
//
// A bind mount holds a file or a directory, and not its name. Many editors save a new file under the old
// name. The container then reads the old file until it restarts, and gets no error. But Linux lists the
// present name of each mount's source, and that changes when the source is renamed or deleted.
package mounts

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A Watch remembers the mount of a file. The zero Watch reports nothing.
type Watch struct {
	table  string      // the file that lists the mounts
	point  string      // the mount point: the file itself, or a directory above it
	source string      // its name outside
	held   fs.FileInfo // of point
}

// Of returns a Watch for the file. It returns the zero Watch if the file is under no bind mount, or if
// the system does not tell.
func Of(path string) Watch { return watch("/proc/self/mountinfo", path) }

func watch(table, path string) Watch {
	path, err := filepath.Abs(path)
	if err != nil {
		return Watch{}
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return Watch{}
	}
	point, source := find(table, path)
	held, err := os.Stat(point)
	if err != nil || source == "/" {
		return Watch{}
	}
	return Watch{table: table, point: point, source: source, held: held}
}

// Err returns an error if the source of the mount has lost its name since [Of].
func (w Watch) Err() error {
	if w.held == nil {
		return nil
	}
	point, source := find(w.table, w.point)
	if point != w.point || source == w.source {
		return nil
	}
	if now, err := os.Stat(point); err != nil || !os.SameFile(now, w.held) { // a new mount
		return nil
	}
	return fmt.Errorf("%s has been replaced outside the container, but its mount still shows the old content: "+
		"restart the container. To avoid that, mount a directory, and replace only the files in it", point)
}

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// find returns the innermost mount below the root that has the path. Of two mounts at one point, the
// later hides the earlier.
func find(table, path string) (point, source string) {
	text, _ := os.ReadFile(table) // only Linux has it
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(line, " ", 6) // id, parent, device, source, point, and the rest
		if len(fields) < 6 {
			continue
		}
		at := unescape.Replace(fields[4])
		if len(at) >= len(point) && strings.HasPrefix(path+"/", at+"/") {
			point, source = at, fields[3]
		}
	}
	return point, source
}
