package etcdraft

import (
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal/files"
)

// This file is about a node that starts from a copy.

// warnOfCopy tells the operator that the option AcceptRestored has had an effect.
func warnOfCopy(logger *slog.Logger, dir string) {
	warnings.OrDefault(logger).Warn("etcdraft: the node starts from a backup or a repaired log, and may have lost votes and entries. "+
		"If other nodes of its group have run meanwhile, stop it, and let it join again as a new node", "dir", dir)
}

// acceptCopy ends the marks of all groups. Without the option AcceptRestored, streams.Open has refused a set with one.
func (g *Groups) acceptCopy() error {
	if g.set.CheckRestored() == nil {
		return nil
	}
	warnOfCopy(g.options.Log.Logger, g.dir)
	return g.set.AcceptRestored(g.set.Streams()...)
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
