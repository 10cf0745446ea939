package inspect

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/recovery"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// Uncommitted is the end of a member's log that its files do not show as committed. The cluster may
// have committed these entries, or may replace them. A member stores its commit index with its next
// write, and when it stops.
type Uncommitted struct {
	LSN    wal.LSN `json:"lsn"`    // of the first entry
	Offset uint64  `json:"offset"` // of the first record, if there is one
}

// storedGroup is what a member keeps beside the entries of a raft group.
type storedGroup struct {
	etcdraft.Meta
	state    *pb.ReplicaState
	snapshot *raftpb.Snapshot // nil if there is none
}

// readGroup decodes the meta of the write-ahead log in dir, and reads its snapshot. It returns nil
// if the log still has a single server's meta, or is still being created.
func (d *directory) readGroup(dir string, meta []byte) (*storedGroup, error) {
	m, err := etcdraft.DecodeMeta(meta)
	if d.Identity().MemberID == 0 || errors.Is(err, etcdraft.ErrForeign) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	g := &storedGroup{Meta: m, state: new(pb.ReplicaState)}
	if proto.Unmarshal(m.AppState, g.state) != nil {
		return nil, fmt.Errorf("%w: %s has no state of a replica", wal.ErrCorrupt, dir)
	}
	if m.Snapshot != 0 {
		g.snapshot, err = etcdraft.ReadSnapshot(files.OS(), dir, m.Snapshot, d.Codec)
	}
	return g, err
}

// isOutdated reports whether a running member has replaced the snapshot of g.
func (g *storedGroup) isOutdated(d *directory, dir string) bool {
	plan, err := recovery.Examine(recovery.Config{FS: d.FS(), Dir: dir, Live: true})
	if g == nil || err != nil {
		return false
	}
	meta, _ := d.metaOf(plan) // DecodeMeta refuses nil
	now, err := etcdraft.DecodeMeta(meta)
	return err == nil && now.Snapshot > g.Snapshot
}

// checkBounds returns an error unless the write-ahead log in dir has all entries of g.
func (g *storedGroup) checkBounds(dir string, first, last wal.LSN) error {
	if uint64(first) > max(g.Compacted+1, g.Snapshot) || uint64(last) < g.Last {
		return fmt.Errorf("%w: %s has the entries %d to %d, want %d to %d", wal.ErrCorrupt, dir, first, last, g.Compacted+1, g.Last)
	}
	return nil
}

// checkIdentity compares a member's server.json, which has no checksum, with its roster. That may lack the founder,
// and a new member too.
func (d *directory) checkIdentity(head *Report) {
	id := d.Identity()
	differs := func(field, got, want string) {
		if id.MemberID != 0 && want != "" && got != want {
			problem := fmt.Sprintf("%s has the %s %q in server.json, and %q in its meta log", d.Path, field, got, want)
			head.add(Finding{Verdict: Damaged, Problem: problem})
		}
	}
	differs("cluster_id", id.ClusterID, rosters.PeerByID(d.roster, rosters.FounderID).GetServerId())
	differs("server_id", id.ServerID, rosters.PeerByID(d.roster, id.MemberID).GetServerId())
}

// forMember gives a report on the meta log or the journal the advice for a member. A member must never cut its log or go back to a
// copy, since the others rely on its entries and votes.
func (d *directory) forMember(r Report) Report {
	if d.Identity().MemberID == 0 {
		return r
	}
	r.Member = d.Identity().Name
	for i, f := range r.Findings {
		if f.needsRemedy() {
			r.Findings[i].Advice = d.MemberAdvice(f.Problem)
		}
	}
	return r
}
