package kind

import (
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file finds the logs of a Tidemark server. They have no row, since no meta tells them: an encrypted one is hidden, and
// that of a member is a raft node's. They are whole only together, so only the server's own tool can say what a loss means.

const digits = "0123456789"

// IsServer reports whether root is the data directory of a server.
func IsServer(fsys vfs.FS, root string) bool {
	// The file has the second name while a full disk holds up the migration of the directory.
	return isServerIdentity(fsys, filepath.Join(root, "server.json")) || isServerIdentity(fsys, filepath.Join(root, "server-migrating.json"))
}

func isServerIdentity(fsys vfs.FS, path string) bool {
	if !vfs.IsRegular(fsys, path) {
		return false
	}
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return false
	}
	defer file.Close() // it was only read
	head := make([]byte, 32)
	n, _ := file.ReadAt(head, 0) // the bytes decide
	rest, hasFormat := strings.CutPrefix(string(head[:n]), `{"format":`)
	format, _, hasID := strings.Cut(rest, `,"server_id":"`)
	return hasFormat && hasID && consistsOf(format, digits)
}

// ServerOf returns the data directory of the server that has the log in dir, or "".
func ServerOf(fsys vfs.FS, dir string) string {
	dir, err := fsys.Abs(dir)
	if err != nil {
		return ""
	}
	depth := depthInServer(strings.Split(filepath.ToSlash(dir), "/"))
	root := filepath.Join(dir, strings.Repeat("../", depth))
	if depth == 0 || !IsServer(fsys, root) {
		return ""
	}
	return root
}

// depthInServer returns how many of the last names of a path lead from a server's directory to one of its logs.
// It returns 0 if a server has no log at such a path.
func depthInServer(names []string) int {
	inPartition := func(depth int, entry string) bool { // logs/ID/PARTITION/entry
		if len(names) < depth {
			return false
		}
		below := names[len(names)-depth:]
		return below[0] == "logs" && consistsOf(below[1], digits) && consistsOf(below[2], digits+".") && below[3] == entry
	}
	switch last := names[len(names)-1]; {
	case inPartition(5, "runs"):
		return 5
	case inPartition(4, "wal"):
		return 4
	case last == "meta" || last == "journal":
		return 1
	}
	return 0
}

// consistsOf reports whether s has one or more of these characters, and no others.
func consistsOf(s, chars string) bool { return s != "" && strings.Trim(s, chars) == "" }
