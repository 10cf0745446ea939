package hosted

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// acceptInvitation joins the cluster that has added this server, or rejoins it after a takeover.
// The caller holds changing.
func (g *Groups) acceptInvitation(hello *peerpb.Hello) error {
	logger := g.host.Dir.Logger
	id := *g.host.Dir.Identity()
	known := id.Takeover
	heard := hello.Takeover
	switch {
	case id.MemberID == 0:
		logger.Info("joining a cluster", "cluster", hello.ClusterId, "member", hello.ToId)
		id.ClusterID = hello.ClusterId
		id.MemberID = hello.ToId
	case hello.ClusterId == id.ClusterID && takeovers.Compare(heard, known) > 0:
		logger.Warn("another member was promoted by force; rejoining as a learner", "incarnation", heard.Incarnation)
		id.Rejoining = true
		// The forks say nothing about the logs of a member that has missed a takeover, or has followed another one.
		id.Unrelated = heard.Incarnation != known.GetIncarnation()+1 || heard.PreviousBy != known.GetBy()
	default:
		return nil
	}
	id.Takeover = heard
	return g.restart(id)
}

// dropLostEntries drops the entries that the last takeover has lost. No group may be running. It removes the
// meta log last, since that log names the partitions.
func (g *Groups) dropLostEntries() error {
	meta, err := g.host.ReadMeta()
	if err != nil {
		return err
	}
	rewindErr := g.rewindClosed(g.host.Dir.Identity())
	closeErr := meta.Group.Close()
	if err := cmp.Or(rewindErr, closeErr); err != nil {
		return err
	}
	g.host.Backlog.NoteWithdrawn()
	return g.host.Dir.RemoveAtOnce(g.host.Dir.Meta().Dir)
}

// rewindClosed rewinds the replicas that have files and are not open, for the takeover in id.
func (g *Groups) rewindClosed(id *storage.Identity) error {
	view := g.host.Catalog.View()
	root := filepath.Join(g.host.Dir.Path, storage.LogsDir)
	// The new incarnation may give the id of a deleted log to another one. So no crash must bring its files back.
	if err := g.host.Dir.SyncDir(root); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names, err := g.host.Dir.List(root)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := g.rewindLog(view, name, id); err != nil {
			return err
		}
	}
	return nil
}

// rewindLog is rewindClosed for one name in the directory of all logs.
func (g *Groups) rewindLog(view logs.View, name string, id *storage.Identity) error {
	dir := g.host.Dir
	logID, _ := strconv.ParseUint(name, 10, 64)
	if logID == 0 {
		return nil
	}
	log := view.ByID(logID)
	wasDeleted := log == nil && logID < view.NextLogID
	if log == nil { // after an earlier rejoin, the meta log may not know all logs yet
		log = &pb.LogCommand{LogId: logID, Log: "@" + name, Config: new(pb.LogConfig)}
	}

	if _, err := dir.List(dir.LogDir(logID)); err != nil { // it may be a file
		return nil
	}
	copies, others, err := dir.Replicas(logID)
	if err != nil {
		return err
	}
	for _, other := range others {
		if err := dir.RemoveAtOnce(filepath.Join(dir.Path, storage.LogsDir, name, other)); err != nil {
			return err
		}
	}
	for _, c := range copies {
		s := logs.Slot{Log: log, N: c.Partition}
		p := g.open.At(s)
		isOpen := p != nil && raft.GenerationOf(p.Group.Self) == c.Generation
		var err error
		if wasDeleted {
			err = dir.LocateCopy(log, c).Remove(dir)
		} else if !isOpen {
			err = g.host.Rewind(s, c.Generation, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
