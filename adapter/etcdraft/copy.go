package etcdraft

import (
	"cmp"
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// This file is about a node that starts from a copy.

// warnOfCopy tells the operator if Open has found log to be a copy. A program without a logger must not miss that.
func warnOfCopy(log *wal.Log, logger *slog.Logger) {
	if r := log.Recovery(); r.Copy {
		cmp.Or(logger, slog.Default()).Warn("etcdraft: the node starts from a backup or a repaired log, and may have lost votes and entries. "+
			"If other nodes of its group have run meanwhile, stop it, and let it join again as a new node", "dir", r.Dir)
	}
}

// asideExt ends the name of a file that the log has set aside.
const asideExt = ".quarantined"

// discarder returns the function that gets rid of a snapshot file that no meta names. list is its directory.
// Segments that the log has set aside may name that file, so then it is set aside too.
func discarder(on files.FS, list []fs.DirEntry) func(path string) error {
	if !slices.ContainsFunc(list, func(file fs.DirEntry) bool { return strings.HasSuffix(file.Name(), asideExt) }) {
		return on.Remove
	}
	return func(path string) error {
		to := path + asideExt
		for _, err := on.Stat(to); err == nil; _, err = on.Stat(to) {
			to += asideExt
		}
		return on.Rename(path, to)
	}
}
