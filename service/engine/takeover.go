package engine

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// A takeover is the one step that raft does not make safe. A member declares all its entries
// committed, and goes on as the only voter. That begins a new incarnation of the cluster.
//
// Each hello names the incarnation, and members of different ones never step each other's messages.
// When a member hears of a newer one, it rejoins. It saves the records that the new leader lacks, and
// cuts its logs where they fork. Its meta log starts again from nothing.
//
// For both, server.json is the commit point. The other steps can be repeated, and Open finishes them.

const (
	// termsPerIncarnation keeps the terms of two incarnations apart. So an index and a term still name
	// one entry.
	termsPerIncarnation = 1_000_000_000

	divergedSuffix = ".diverged"
	goneSuffix     = ".gone" // of a directory on its way out
)

var errTakeover = reason.New(reason.Stopping, "the server opens its logs again, after a forced promotion")

func firstTerm(t *pb.Takeover) uint64 { return uint64(t.GetIncarnation()) * termsPerIncarnation }

// forkOf returns nil if the new leader did not have the group.
func forkOf(t *pb.Takeover, group uint64) *pb.Fork {
	i, found := slices.BinarySearchFunc(t.GetForks(), group, func(f *pb.Fork, group uint64) int { return cmp.Compare(f.Group, group) })
	if !found {
		return nil
	}
	return t.Forks[i]
}

func seatsAfter(t *pb.Takeover, group uint64) *pb.Seats {
	return &pb.Seats{Voters: []uint64{t.By}, Index: forkOf(t, group).GetIndex()}
}

// seat gives a group its seats if it is new, or if this member has taken over since it last ran.
func (m *member) seat(g *raft.Group, owner string, f *pb.Founding) error {
	id, seats := m.identity.Load(), g.State().Seats
	hard, _, err := g.Storage().InitialState()
	if err != nil {
		return err
	}
	last, err := g.Storage().LastIndex()
	if err != nil {
		return err
	}
	switch t := id.Takeover; {
	case seats == nil && f.Incarnation >= t.GetIncarnation():
		seats = &pb.Seats{Voters: f.Voters}
	case seats == nil, hard.GetTerm() < firstTerm(t) && t.By == id.MemberID:
		seats = seatsAfter(t, g.ID)
	default:
		return nil
	}
	hard = &raftpb.HardState{Term: new(firstTerm(id.Takeover)), Commit: &last}
	return g.Save(hard, func(s *pb.ReplicaState) { s.Owner, s.Seats = cmp.Or(s.Owner, owner), seats })
}

// afterTakeover returns the roster in which all other members are learners.
func (m *member) afterTakeover(old *pb.Roster, t *pb.Takeover) *pb.Roster {
	r := new(pb.Roster)
	proto.Merge(r, old)
	for _, p := range r.Members {
		if p.Id == t.By {
			p.Role = pb.Peer_VOTER
		} else if p.Role == pb.Peer_VOTER {
			p.Role = pb.Peer_LEARNER
		}
	}
	r.Promoted, r.Incarnation = t.By, t.Incarnation
	return r
}

// ends returns where the logs of this member end, and what a takeover there may lose. The caller holds
// stewarding.
func (m *member) ends() (forks []*pb.Fork, losses []*pb.Loss, err error) {
	l := m.metaLog.Load()
	if l == nil || m.life.Err() != nil {
		return nil, nil, errStopping
	}
	end, err := l.group.End()
	forks = append(forks, end.Fork)
	for _, p := range m.replicas() {
		if err != nil {
			break
		}
		end, err = p.group.End()
		loss := &pb.Loss{Log: m.open[p.group.ID>>16].command.Log, Partition: uint32(uint16(p.group.ID)), FirstLost: end.Next}
		loss.FirstDoubtful = end.Committed // even a lone voter sends an entry before it has synced it
		forks, losses = append(forks, end.Fork), append(losses, loss)
	}
	return forks, losses, err
}

// force takes over, unless the members that this one reaches can elect leaders.
func (m *member) force(ctx context.Context) ([]*pb.Loss, error) {
	known := m.identity.Load().Takeover
	wait, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	_, err := m.confirm(wait)
	if err == nil && m.await(wait, m.allLed) == nil {
		return nil, reason.New(reason.Conflict, "a majority answers, so nothing need be lost: promote %s without --force", m.self.Load().Name)
	} else if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	m.stewarding.Lock()
	defer m.stewarding.Unlock()
	m.mu.Lock()
	listed := peerByID(m.mu.roster, m.self.Load().Id) != nil
	m.mu.Unlock()
	if m.life.Err() != nil {
		return nil, errStopping
	} else if m.identity.Load().Takeover != known || !listed { // it may have rejoined, with an empty meta log
		return nil, reason.New(reason.Conflict, "%s has just learned of another forced promotion: see tidemark status", m.self.Load().Name)
	}
	losses, err := m.takeOver()
	if err != nil {
		m.fail(err)
		return nil, reason.New(reason.UnknownOutcome, "the server has failed during the promotion, and may finish it at its next start: %w", err)
	}
	return losses, nil
}

func (m *member) allLed() bool {
	return !slices.ContainsFunc(m.loop.Survey(), func(g raft.Standing) bool { return g.Leader == 0 })
}

// takeOver begins a new incarnation. The caller holds stewarding.
func (m *member) takeOver() ([]*pb.Loss, error) {
	m.deafen()
	groups := []*raft.Group{m.metaLog.Load().group}
	for _, p := range m.replicas() {
		groups = append(groups, p.group)
	}
	for _, g := range groups {
		g.Stop()
		if err := g.Storage().Sync(); err != nil {
			return nil, err
		}
	}
	forks, losses, err := m.ends()
	if err != nil {
		return nil, err
	}
	id := *m.identity.Load()
	id.Takeover = &pb.Takeover{Incarnation: id.Takeover.GetIncarnation() + 1, By: id.MemberID, PreviousBy: id.Takeover.GetBy(), Forks: forks}
	for _, loss := range losses {
		m.engine.options.Logger.Warn("forced promotion: later records may be lost", "log", loss.Log, "partition", loss.Partition,
			"first_lost", loss.FirstLost, "first_doubtful", loss.FirstDoubtful)
	}
	if err := m.rewindClosed(m.metaLog.Load(), &id); err != nil { // or a new log would get their records
		return nil, err
	}
	if err := m.restart(id); err != nil {
		return nil, err
	}
	for _, p := range m.replicas() { // the meta log may have had commands that were not applied yet
		if forkOf(id.Takeover, p.group.ID) == nil {
			losses = append(losses, &pb.Loss{Log: m.open[p.group.ID>>16].command.Log, Partition: uint32(uint16(p.group.ID))})
		}
	}
	return losses, nil
}

// deafen stops all traffic, until start.
func (m *member) deafen() {
	m.mu.Lock()
	m.mu.deaf = true
	clear(m.mu.contacts)
	m.mu.Unlock()
	m.loop.Discard()
}

// restart closes all groups, and starts them under a new identity. The caller holds stewarding.
func (m *member) restart(id Identity) error {
	m.deafen()
	if err := m.closeGroups(errTakeover); err != nil {
		return err
	}
	if err := m.saveIdentity(id); err != nil { // the commit point
		return err
	}
	if m.held != nil {
		m.held.Close()
		m.held = nil
	}
	if id.Rejoining {
		m.engine.logs.Store(&map[string]*Log{})
	}
	return m.start()
}

// obey joins the cluster that has added this server, or rejoins it after a takeover. The caller holds
// stewarding.
func (m *member) obey(h *pb.Hello) error {
	id, logger := *m.identity.Load(), m.engine.options.Logger
	old, t := id.Takeover, h.Takeover
	switch {
	case id.MemberID == 0:
		logger.Info("joining a cluster", "cluster", h.ClusterId, "member", h.ToId)
		id.Format, id.ClusterID, id.MemberID = memberLayout, h.ClusterId, h.ToId
	case compareTakeovers(t, old) > 0:
		logger.Warn("another member was promoted by force; rejoining as a learner", "incarnation", t.Incarnation)
		id.Rejoining = true
		id.Unrelated = t.Incarnation != old.GetIncarnation()+1 || t.PreviousBy != old.GetBy()
	default:
		return nil
	}
	id.Takeover = t
	return m.restart(id)
}

// rejoin drops what the last takeover has lost. No group runs. The meta log goes last, since it names
// the partitions.
func (m *member) rejoin() error {
	e := m.engine
	l, err := m.openMeta()
	if err != nil {
		return err
	}
	err = m.rewindClosed(l, m.identity.Load())
	if err = cmp.Or(err, l.group.Close()); err != nil {
		return err
	}
	m.mu.Lock()
	m.mu.published = 0
	m.mu.Unlock()
	return m.removeAtOnce(filepath.Join(e.options.Dir, metaDir))
}

// rewindClosed rewinds the partitions that have files and are not open, for the takeover in id. After
// an earlier rejoin, the meta log may not know them all yet. The id of such a log stands for its name.
func (m *member) rewindClosed(l *metaLog, id *Identity) error {
	logs, _ := l.sortedLogs()
	l.mu.Lock()
	next := l.nextLogID
	l.mu.Unlock()
	root := filepath.Join(m.engine.options.Dir, logsDir)
	names, err := m.disk.list(root)
	for _, name := range names {
		logID, _ := strconv.ParseUint(name, 10, 64)
		c := &pb.LogCommand{LogId: logID, Log: "@" + name, Config: new(pb.LogConfig)}
		if i := slices.IndexFunc(logs, func(c *pb.LogCommand) bool { return c.LogId == logID }); i >= 0 {
			c = logs[i]
		}
		partitions, _ := m.disk.list(filepath.Join(root, name)) // it may be a file
		for _, partition := range partitions {
			switch n, other := strconv.ParseUint(partition, 10, 16); {
			case err != nil:
				return err
			case other != nil || c.Config.Partitions == 0 && logID < next: // left from a deletion
				err = m.removeAtOnce(filepath.Join(root, name, partition))
			case m.open[logID] == nil || int(n) >= len(m.open[logID].replicas):
				err = m.rewind(c, int(n), id)
			}
		}
	}
	return err
}

// divergedFile returns the name of the file for a partition's lost records. Two members may force the
// same incarnation, and the second must not replace the file of the first.
func divergedFile(log string, partition int, id *Identity) string {
	name := fmt.Sprintf("%s-%d.%d", log, partition, id.Takeover.Incarnation)
	if id.Unrelated {
		name += fmt.Sprint("-", id.Takeover.By)
	}
	return name + divergedSuffix
}

// removeAtOnce removes a directory so that a crash leaves all of it or nothing.
func (m *member) removeAtOnce(dir string) error {
	if err := m.disk.remove(dir + goneSuffix); err != nil {
		return err
	}
	if err := m.disk.Files.Rename(dir, dir+goneSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := m.disk.syncDir(filepath.Dir(dir)); err != nil {
		return err
	}
	return m.disk.remove(dir + goneSuffix)
}

// rewind saves the records of a partition that the new leader lacks, and cuts them off. If a snapshot
// or a compaction has used them, it removes the partition instead, and the leader sends all of it.
func (m *member) rewind(c *pb.LogCommand, n int, id *Identity) error {
	p, err := m.openReplica(c, n, 0)
	if err != nil {
		return err
	}
	t, storage := id.Takeover, p.group.Storage()
	common, err := p.commonPrefix(id)
	if err == nil {
		err = p.saveTail(common, filepath.Join(m.engine.options.Dir, divergedFile(c.Log, n, id)))
	}
	cut := err == nil && p.mayCutAt(common)
	if cut {
		err = p.removeCheckpoint()
	}
	if cut && err == nil {
		state := proto.CloneOf(p.group.State())
		state.Seats = seatsAfter(t, p.group.ID)
		app, _ := proto.Marshal(state) // it was encoded before
		commit := min(common, uint64(p.mu.committed.lsn))
		err = storage.Rewind(common, &raftpb.HardState{Term: new(firstTerm(t)), Commit: &commit}, app)
	}
	if err = cmp.Or(err, p.close(wasDeleted(c.Log))); err != nil || cut { // that cause writes no checkpoint
		return translate(p.name, err)
	}
	return m.removeAtOnce(p.dir)
}

// commonPrefix returns the index up to which the new leader is known to have this member's entries.
func (p *replica) commonPrefix(id *Identity) (uint64, error) {
	storage := p.group.Storage()
	fork := forkOf(id.Takeover, p.group.ID)
	if fork == nil || id.Unrelated {
		return 0, nil
	}
	last, err := storage.LastIndex()
	// Only one leader writes entries of a term. So if the terms agree, the logs agree up to there.
	index := min(last, fork.Index)
	if term, err := storage.Term(index); err == nil && term == fork.Term {
		return index, nil
	}
	return min(fork.Commit, uint64(p.mu.committed.lsn)), err
}

func (p *replica) mayCutAt(index uint64) bool {
	snapshot, err := p.group.Storage().Snapshot()
	if err != nil || index == 0 || uint64(p.manifest().Seen) > index {
		return false
	} else if snapshot.GetMetadata().GetIndex() == 0 {
		return true
	}
	s, err := decodeSnapshot(snapshot.GetData())
	return err == nil && uint64(s.covered) <= index
}

func (p *replica) removeCheckpoint() error {
	if err := p.member.disk.remove(p.checkpointFile()); err != nil {
		return err
	}
	return p.member.disk.syncDir(p.dir)
}

// saveTail writes the records after the entry with that index to a file, as lines of JSON. If there
// are none, it makes no file. The last ones may never have been acknowledged.
func (p *replica) saveTail(index uint64, path string) error {
	entries := func(yield func(entry.Entry, error) bool) {
		from := max(wal.LSN(index+1), p.manifest().Tail, p.log.FirstLSN())
		if runs := p.runs.Load(); runs != nil && from > wal.LSN(index+1) { // their offsets are unknown, so save them all
			for r, err := range runs.Clean(0) {
				e, malformed := decodeKept(r)
				if !yield(e, cmp.Or(err, malformed)) {
					return
				}
			}
		}
		for record, err := range p.log.Records(from) {
			e, malformed := p.decode(record.LSN, record.Data)
			if (err != nil || e.Count > 0 || malformed != nil) && !yield(e, cmp.Or(err, malformed)) {
				return
			}
		}
	}
	for range entries {
		p.logger.Warn("saving the records that the new leader lacks", "file", path)
		return files.Replace(p.member.disk.Files, path, 0o640, func(w io.Writer) error { return writeRecords(w, entries) })
	}
	return nil
}

func writeRecords(w io.Writer, entries func(func(entry.Entry, error) bool)) error {
	out := bufio.NewWriter(w)
	for e, err := range entries {
		if err != nil {
			return err
		}
		for r, err := range entry.Records(e) {
			if err != nil {
				return err
			}
			out.Write(append(plain.Append(out.AvailableBuffer(), r), '\n')) // Flush returns the error
		}
	}
	return out.Flush()
}
