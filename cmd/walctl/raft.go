package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
)

// This file recognizes the nodes of etcdraft in a log that is archived or restored.

// raftUse is what a directory shows of etcdraft.
type raftUse struct {
	isRaft     bool  // it has a node, or a set of groups
	needsFiles bool  // a meta names a snapshot file
	unknown    error // it has a set whose streams cannot be read
}

func (t *tool) raftUseOf(dir string) (u raftUse) {
	plan, err := recovery.Examine(recovery.Config{FS: t.fsys, Dir: dir, Live: true})
	if err != nil { // the command meets that error itself
		return u
	}
	if meta := visibleMeta(plan); !streamop.IsRoot(meta) {
		_, named := raftfile.Named(meta)
		return raftUse{isRaft: raftfile.IsNode(meta), needsFiles: named}
	}
	if slices.ContainsFunc(plan.Report.Strays, raftfile.IsGroupName) {
		return raftUse{isRaft: true, needsFiles: true}
	}
	set, err := t.openSet(dir, readOnly)
	if err != nil {
		return raftUse{unknown: err}
	}
	defer set.Close()
	for _, st := range set.Streams() {
		_, named := raftfile.NamedByGroup(st.Meta())
		u.isRaft = u.isRaft || raftfile.IsGroup(st.Meta())
		u.needsFiles = u.needsFiles || named
	}
	return u
}

// warnOfRaft warns if dir has a node or groups of etcdraft.
func (t *tool) warnOfRaft(dir string) {
	if t.raftUseOf(dir).isRaft {
		fmt.Fprintf(t.stderr, "walctl: %s has a raft node. Never start a node from a restored log: it has lost its votes, and has entries that were never committed. "+
			"An archive serves it for \"walctl repair -from\", and has no snapshot files\n", dir)
	}
}

// needsNoFiles returns an error if the restored log in dir names snapshot files, which no archive has.
func (t *tool) needsNoFiles(dir string) error {
	switch u := t.raftUseOf(dir); {
	case u.needsFiles:
		return errors.New("the log is that of a raft node or of raft groups, and the archive lacks their snapshot files: to get the log without them, pass -log-only")
	case u.unknown != nil:
		fmt.Fprintf(t.stderr, "walctl: %s. If they are raft groups, they lack their snapshot files\n", uncheckedNote(u.unknown))
	}
	return nil
}
