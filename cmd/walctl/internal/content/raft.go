package content

import (
	"context"
	"slices"

	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal/streams"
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

// HasGroupSnapshots reports whether the log is a set of etcdraft groups with snapshot files. Only the
// adapter knows which of them belong to one state of the set.
func (l Log) HasGroupSnapshots(ctx context.Context) bool {
	names, _ := l.FS.List(l.Path) // the command reports that error when it reads the log
	if slices.ContainsFunc(names, raftfile.IsGroupName) {
		return l.IsSet(ctx, nil)
	}
	if !l.IsSet(ctx, nil) {
		return false
	}
	set, err := l.ReadSet() // the files may be missing
	if err != nil {
		return false
	}
	defer set.Close()
	return slices.ContainsFunc(set.Streams(), func(st *streams.Stream) bool {
		_, named := raftfile.NamedByGroup(st.Meta())
		return named
	})
}
