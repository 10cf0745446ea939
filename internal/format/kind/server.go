package kind

import (
	"path/filepath"
	"regexp"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file finds the logs of a Tidemark server. They have no row, since no meta tells them: an encrypted one is hidden, and
// that of a member is a raft node's. They are whole only together, so only the server's own tool can say what a loss means.

var (
	serverIdentity = regexp.MustCompile(`^\{"format":\d+,"server_id":"`)
	serverLog      = regexp.MustCompile(`/(meta|journal|logs/\d+/[\d.]+/(wal|runs/[^/]+))$`)
)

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
	return serverIdentity.Match(head[:n])
}

// ServerOf returns the data directory of the server that has the log in dir, or "".
func ServerOf(fsys vfs.FS, dir string) string {
	dir, err := fsys.Abs(dir)
	below := serverLog.FindString(filepath.ToSlash(dir))
	if err != nil || below == "" {
		return ""
	}
	root := filepath.Clean(dir[:len(dir)-len(below)+1])
	if !IsServer(fsys, root) {
		return ""
	}
	return root
}
