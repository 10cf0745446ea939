package replica

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Presence says what it means if a replica has no files.
type Presence int

const (
	MustExist     Presence = iota // it is damage: the replica may have voted, and empty files would forget that
	MayCreate                     // the replica is new
	MayBeFileless                 // it is new, and gets its files with its first record
)

// OpenReplica opens the replica with that raft id. It does not start the group.
func (h *Host) OpenReplica(s logs.Slot, id uint64, presence Presence) (*Replica, error) {
	at := locate(h.Dir, s, id)
	if err := h.Dir.CheckLink(at); err != nil {
		return nil, err
	}
	p := &Replica{host: h, command: s.Log}
	env := h.Env
	env.Annex = func(lsn wal.LSN) []byte { return p.Group.HistoryUpTo(uint64(lsn)) }
	env.Admit = func(where string, size int64, c *pb.LogConfig) error {
		if !p.HasWAL() {
			size += storage.NewPartitionSize
		}
		return h.Peers.AdmitBytes(where, size, c, p.Group.Voters)
	}
	p.Log = partition.New(env, at, s.Log.Config, &committer{Replica: p, Mutex: gate.New()})

	checkpoint, err := p.LoadCheckpoint()
	if marked := at.CheckMark(h.Dir); marked != nil { // the mark has the first cause
		return nil, marked
	}
	if err != nil {
		return nil, err
	}

	options := storage.GroupOptions{
		At:        at,
		Config:    s.Log.Config,
		MustExist: presence == MustExist,
		ExpectLSN: checkpoint.LSN,
		Fileless:  presence == MayBeFileless,
		Made:      p.SetWAL,
		Adopt: func(log *wal.Log) (etcdraft.Adoption, error) {
			return adoptPartition(h.Dir, at, log, checkpoint)
		},
	}
	config := raft.Config{ID: s.Group(), Self: id, Logger: p.Logger, Gather: !h.Options.Stepped, Guard: p, Isolator: p}
	p.Group, err = h.openGroup(config, options, s.Founding())
	if err != nil {
		return nil, err
	}
	p.copier = &runCopier{host: h, log: p.Log, group: p.Group}
	p.Follow(s)

	if err := p.load(checkpoint); err != nil {
		p.CloseRuns()
		p.Group.Close()
		return nil, storage.Translate(p.Name, err)
	}
	if p.Group.State().Diverged {
		p.markDiverged()
	}
	p.state.Lock()
	defer p.state.Unlock()
	p.state.opened = true
	return p, nil
}

// locate returns the directory of the replica with that raft id.
func locate(dir *storage.Dir, s logs.Slot, id uint64) storage.Location {
	return dir.LocateCopy(s.Log, storage.Copy{Partition: s.N, Generation: raft.GenerationOf(id)})
}

// load builds the committed state from the checkpoint or the snapshot, and the entries after it.
func (p *Replica) load(checkpoint committed.State) error {
	if files := p.Group.Storage(); files != nil {
		p.SetWAL(files.Log())
	} else if err := p.BeginWithoutWAL(); err != nil {
		return err
	}
	s, err := p.newestState(checkpoint)
	if err != nil {
		return err
	}
	hasHistory := p.Group.Recall(s.Annex, uint64(s.LSN))
	s.Annex = nil
	p.Reset(s)
	if !hasHistory { // the checkpoint is of an older version, or of a single server
		if err := p.Group.Scan(uint64(s.LSN)); err != nil {
			return err
		}
	}
	if err := p.Group.Load(p, uint64(s.LSN), s.Header()); err != nil {
		return err
	}
	return p.LoadRuns(p.Group.State().Owner)
}

// newestState returns the checkpoint, or raft's snapshot if that covers more entries.
func (p *Replica) newestState(checkpoint committed.State) (committed.State, error) {
	snapshot, err := p.Group.Stored().Snapshot()
	if err != nil {
		return committed.State{}, err
	}
	switch index := snapshot.GetMetadata().GetIndex(); {
	case index > uint64(checkpoint.LSN):
		return committed.DecodeSnapshot(snapshot.GetData())
	case index == uint64(checkpoint.LSN):
		return checkpoint, nil
	}
	header, err := p.Header(checkpoint.LSN, new([]byte))
	if err != nil {
		return committed.State{}, err
	}
	if committed.After(checkpoint.LSN, header) != checkpoint.Position {
		return committed.State{}, reason.New(reason.Corrupt, "%s: the checkpoint is of another copy of the log", p.Name)
	}
	return checkpoint, nil
}

// OpenMeta makes the result of ReadMeta the meta log of the host. It does not start the group.
func (h *Host) OpenMeta() (*Meta, error) {
	meta, err := h.ReadMeta()
	if err != nil {
		return nil, err
	}
	h.meta.Store(meta)
	return meta, nil
}

// CloseMeta undoes OpenMeta. Without a meta log, it does nothing.
func (h *Host) CloseMeta() error {
	meta := h.meta.Swap(nil)
	if meta == nil {
		return nil
	}
	return storage.Translate(storage.MetaName, meta.Group.Close())
}

// ReadMeta opens the meta log, and replaces the catalog by its own. No other caller finds it, so this one closes its group.
func (h *Host) ReadMeta() (*Meta, error) {
	meta := &Meta{lifetime: h.Lifetime, dir: h.Dir, catalog: h.Catalog, peers: h.Peers, backlog: h.Backlog}
	meta.mu.waiting = map[uint64]*metaProposal{}
	options := storage.GroupOptions{
		At:        h.Dir.Meta(),
		MustExist: !h.Dir.Identity().Rejoining,
		Adopt:     func(log *wal.Log) (etcdraft.Adoption, error) { return adoptMeta(h.Dir, log) },
	}
	config := raft.Config{Logger: h.Dir.Logger.With("partition", storage.MetaName), Forward: true, Guard: meta}
	err := h.Dir.Space.Ballast.Lend(storage.ForMetaLog, func() (err error) {
		meta.Group, err = h.openGroup(config, options, logs.FoundingOf(nil, 0))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := meta.load(); err != nil {
		meta.Group.Close()
		return nil, storage.Translate(storage.MetaName, err)
	}
	return meta, nil
}

// load verifies all records, and builds the catalog from the snapshot and the committed entries after it.
func (m *Meta) load() error {
	log := m.Group.Storage().Log()
	for _, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return err
		}
	}
	snapshot, err := m.Group.Storage().Snapshot()
	if err != nil {
		return err
	}
	index := snapshot.GetMetadata().GetIndex()
	if err := m.Restore(index, snapshot.GetData()); err != nil {
		return err
	}
	return m.Group.Load(m, index, entry.Header{})
}

// openGroup opens the storage of a raft group, and bootstraps the group if it needs that.
func (h *Host) openGroup(c raft.Config, o storage.GroupOptions, f *pb.Founding) (*raft.Group, error) {
	c.Self = cmp.Or(c.Self, h.Peers.Self().Id)
	c.Name = o.At.Name
	g, err := h.Dir.OpenGroup(h.Loop, c, o)
	if err != nil {
		return nil, err
	}
	if err := bootstrap(g, h.Dir.Identity(), o.At.Owner, f); err != nil {
		g.Close()
		return nil, storage.Translate(c.Name, err)
	}
	return g, nil
}

// bootstrap gives a group its first voters and its first term, and declares all its entries committed.
// It does so if the group is new, or if this member has taken it over since it last ran.
func bootstrap(g *raft.Group, id *storage.Identity, owner string, f *pb.Founding) error {
	hard, _, err := g.Stored().InitialState()
	if err != nil {
		return err
	}
	last, err := g.Stored().LastIndex()
	if err != nil {
		return err
	}
	t := id.Takeover
	origin, incarnation := takeovers.FirstVoters(t, g.ID, f)
	firstTerm := takeovers.FirstTerm(incarnation)
	isNew := g.State().Seats == nil
	isTakenOver := hard.GetTerm() < firstTerm && t.GetBy() == id.MemberID && !takeovers.ForkOf(t, g.ID).GetAbsent()
	if !isNew && !isTakenOver {
		return nil
	}
	return g.Save(&raftpb.HardState{Term: &firstTerm, Commit: &last}, func(s *pb.ReplicaState) {
		s.Owner = cmp.Or(s.Owner, owner)
		s.Seats = origin
		s.Diverged = false
	})
}
