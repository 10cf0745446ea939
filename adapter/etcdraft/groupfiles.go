package etcdraft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file handles the snapshot files of all groups together.

var groupSnapshotName = regexp.MustCompile(`^snapshot-\d{20}-(\d+)(` + regexp.QuoteMeta(files.TempSuffix) + `)?$`)

// groupState returns the state in the meta of a stream.
func groupState(of *streams.Stream) (state, error) {
	st, err := decodeState(of.Meta())
	if err == nil && st.group == 0 {
		err = fmt.Errorf("%w: it has the meta of a single log", ErrForeign)
	}
	if err != nil {
		return st, fmt.Errorf("stream %q: %w", of.Name(), err)
	}
	return st, nil
}

// removeOrphans removes the files that no meta names. A crash or a failed save has left them. A
// group that lacks its own file keeps the others.
func (g *Groups) removeOrphans() error {
	named, lacks := map[string]bool{}, map[uint64]bool{}
	for _, of := range g.set.Streams() {
		st, err := groupState(of)
		if err != nil {
			return err
		}
		on := g.snapshots(g.dir, &st)
		named[filepath.Base(on.path(st.file()))], lacks[st.group] = true, on.find(st.file()) != nil
	}
	return g.removeFiles(func(name string, group uint64) bool { return !named[name] && !lacks[group] })
}

// snapshots returns the files in dir of the group with that state.
func (g *Groups) snapshots(dir string, st *state) snapshots {
	on := g.options.snapshots(dir)
	on.group = st.group
	return on
}

// removeFiles removes the snapshot files that are needless.
func (g *Groups) removeFiles(needless func(name string, group uint64) bool) error {
	list, err := g.options.Files.ReadDir(g.dir)
	discard := discarder(g.options.Files, list)
	for _, file := range list {
		if m := groupSnapshotName.FindStringSubmatch(file.Name()); m != nil {
			if group, err := strconv.ParseUint(m[1], 10, 64); err == nil && needless(file.Name(), group) {
				_ = discard(filepath.Join(g.dir, file.Name())) // it only takes space
			}
		}
	}
	return err
}

// Checkpoint copies all groups with their snapshots to the new directory dir, where [OpenGroups]
// opens them. The copy has the groups as they were at one moment, with every save that returned
// before the call. It is verified and durable when Checkpoint returns. Saves go on meanwhile, but
// Delete and Close wait.
//
// Checkpoint writes to dir+".tmp", and then renames that. So dir is whole or absent. After a crash,
// remove the temporary directory.
//
// If either directory exists, the error is fs.ErrExist. If a snapshot is damaged or missing, it is
// [wal.ErrCorrupt]. The other errors are those of [streams.Set.Checkpoint].
//
// A node must not go on from a copy under its old id: it would forget votes and entries.
func (g *Groups) Checkpoint(dir string) error {
	if err := g.checkpoint(filepath.Clean(dir)); err != nil {
		return fmt.Errorf("etcdraft: checkpoint in %s: %w", dir, err)
	}
	return nil
}

func (g *Groups) checkpoint(dir string) error {
	defer g.maintenance.take()()
	on, temp := g.options.Files, dir+files.TempSuffix
	for _, path := range []string{dir, temp} {
		if _, err := on.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return cmp.Or(err, fmt.Errorf("%s: %w, want a new directory", path, fs.ErrExist))
		}
	}
	defer g.keepFiles()()
	defer owner.CopiesRest(g.set.Log(), temp)()
	err := g.set.Checkpoint(temp)
	if err == nil {
		err = g.copySnapshots(temp)
	}
	if err == nil {
		err = on.Rename(temp, dir) // the commit point
	}
	if err != nil {
		_ = on.RemoveAll(temp) // err is the one to report
		return err
	}
	return on.SyncDir(filepath.Dir(dir))
}

// copySnapshots copies the files that the metas of the set in dir name.
func (g *Groups) copySnapshots(dir string) error {
	set, err := streams.Open(dir, &streams.Options{Log: wal.Options{FS: g.options.Log.FS, ReadOnly: true, Codec: g.options.Log.Codec}})
	if err != nil {
		return err
	}
	defer set.Close() // nothing was written to it
	for _, of := range set.Streams() {
		st, err := groupState(of)
		if err != nil {
			return err
		}
		if err := g.snapshots(g.dir, &st).copyTo(g.snapshots(dir, &st), st.file()); err != nil {
			return fmt.Errorf("group %q: %w", of.Name(), err)
		}
	}
	return nil
}

// keepFiles puts off the removal of replaced snapshot files until the call of end.
func (g *Groups) keepFiles() (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.copying = true
	return func() {
		g.mu.Lock()
		kept := g.mu.kept
		g.mu.copying, g.mu.kept = false, nil
		g.mu.Unlock()
		for _, path := range kept {
			_ = g.options.Files.Remove(path) // or the next OpenGroups does
		}
	}
}

// keeps reports whether a Checkpoint may need the replaced file. It then removes the file later.
func (g *Groups) keeps(path string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.copying {
		g.mu.kept = append(g.mu.kept, path)
	}
	return g.mu.copying
}
