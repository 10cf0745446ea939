package content

import (
	"slices"

	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/recovery"
)

// RaftUse is what a directory shows of etcdraft.
type RaftUse struct {
	IsRaft     bool  // it has a node, or a set of groups
	NeedsFiles bool  // a meta names a snapshot file
	Unknown    error // it has a set whose streams cannot be read
}

// RaftUse looks for a node or for groups of etcdraft in the log.
func (l Log) RaftUse() (u RaftUse) {
	plan, err := recovery.Examine(l.Config())
	if err != nil { // the command meets that error itself
		return u
	}
	if meta := VisibleMeta(plan); !streamop.IsRoot(meta) {
		_, named := raftfile.Named(meta)
		return RaftUse{IsRaft: raftfile.IsNode(meta), NeedsFiles: named}
	}
	if slices.ContainsFunc(plan.Report.Strays, raftfile.IsGroupName) {
		return RaftUse{IsRaft: true, NeedsFiles: true}
	}
	set, err := l.ReadSet()
	if err != nil {
		return RaftUse{Unknown: err}
	}
	defer set.Close()
	for _, st := range set.Streams() {
		_, named := raftfile.NamedByGroup(st.Meta())
		u.IsRaft = u.IsRaft || raftfile.IsGroup(st.Meta())
		u.NeedsFiles = u.NeedsFiles || named
	}
	return u
}

// hasGroupFiles reports whether the directory has snapshot files of etcdraft groups. That needs no key.
func (l Log) hasGroupFiles() bool {
	names, _ := l.FS.List(l.Path) // the command reports that error when it reads the log
	return slices.ContainsFunc(names, raftfile.IsGroupName)
}
