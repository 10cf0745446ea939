package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const maxInFlight = 4 << 20 // bytes that may wait for their commit before Append blocks

// groupID returns the id of a partition's raft group. The meta log has 0.
func groupID(logID uint64, partition int) uint64 { return logID<<16 | uint64(partition) }

// replica is a partition in a cluster, and the machine of its raft group. An entry is committed once
// raft says so.
//
// A leader takes appends only after it has applied all entries of earlier terms. From then on, its
// flights are exactly the records and trims at the end of its log, in order.
type replica struct {
	ledger
	member *member
	group  *raft.Group
	order  gate.Mutex // is held while an append takes its place

	// Guarded by mu.
	leadership raft.Leadership
	inFlight   int  // bytes
	installing bool // a snapshot of the leader
	spared     spared
}

// openReplica opens a partition, and makes its files unless they must exist. It does not start the
// group.
func (m *member) openReplica(c *pb.LogCommand, n int, made uint64) (*replica, error) {
	p := &replica{member: m, order: gate.New()}
	p.init(m.engine, p, m.engine.place(c, n), c.Config)
	saved, err := p.loadCheckpoint()
	if err != nil {
		return nil, err
	}
	founding := foundingOf(c, n)
	options := etcdraft.Options{Log: *p.options()}
	options.Log.MustExist, options.Log.ExpectLSN = founding.Version < made, saved.lsn
	options.Adopt = func(log *wal.Log) (etcdraft.Adoption, error) { return p.adopt(log, saved) }
	config := raft.Config{ID: groupID(c.LogId, n), Name: p.name, Logger: p.logger, Gather: !m.options.Stepped}
	if p.group, err = m.openGroup(config, p.walDir(), options, p.owner, founding); err != nil {
		return nil, err
	}
	p.log = p.group.Storage().Log()
	if err = p.load(saved); err != nil {
		p.closeRuns()
		p.group.Close()
		return nil, translate(p.name, err)
	}
	return p, nil
}

// load builds the committed state from the checkpoint or the snapshot, and the entries after it.
func (p *replica) load(s state) error {
	snapshot, err := p.group.Storage().Snapshot()
	if err != nil {
		return err
	}
	if index := snapshot.GetMetadata().GetIndex(); index > uint64(s.lsn) {
		if s, err = decodeSnapshot(snapshot.GetData()); err != nil {
			return err
		}
	} else if index < uint64(s.lsn) {
		if h, err := p.header(s.lsn, new([]byte)); err != nil {
			return err
		} else if after(s.lsn, h) != s.position {
			return reason.New(reason.Corrupt, "%s: the checkpoint is of another copy of the log", p.name)
		}
	}
	p.mu.committed = s
	if err := p.group.Load(p, uint64(s.lsn), s.header()); err != nil {
		return err
	}
	if err := p.openRuns(p.group.State().Owner); err != nil {
		return err
	}
	p.mu.committed.start = max(p.mu.committed.start, p.manifest().Start)
	if p.member.options.SkipScan {
		return nil
	}
	return p.scan()
}

// scan reads all entries, so that a damaged member takes no part.
func (p *ledger) scan() error {
	for _, err := range p.log.Records(p.log.FirstLSN()) {
		if err != nil {
			return translate(p.name, err)
		}
	}
	if runs := p.runs.Load(); runs != nil {
		for _, err := range runs.Clean(0) {
			if err != nil {
				return translate(p.name, err)
			}
		}
	}
	return nil
}

// adopt takes over the write-ahead log of a single server, in place.
func (p *replica) adopt(log *wal.Log, saved state) (a etcdraft.Adoption, err error) {
	old := p.engine.newLocal(p.place, p.config.Load())
	old.log = log
	if err = old.openRuns(string(log.Meta())); err == nil {
		err = old.replay(saved)
	}
	if old.closeRuns(); err != nil {
		return a, err
	}
	a.AppState = adoptedState(log)
	if first := log.FirstLSN(); first > 1 {
		h, err := old.header(first, new([]byte))
		if err != nil {
			return a, err
		}
		a.Snapshot = adoptedSnapshot(first-1, encodeSnapshot(old.mu.committed, position{first - 1, h.Base, h.Time, h.MaxTime}))
	}
	return a, nil
}

// adoptedState returns the state of a replica for the log of a single server. An empty log gets its
// seats as a new one does.
func adoptedState(log *wal.Log) []byte {
	s := &pb.ReplicaState{Owner: string(log.Meta())}
	if log.LastLSN() > 0 {
		s.Seats = &pb.Seats{Voters: []uint64{founderID}}
	}
	data, _ := proto.Marshal(s) // the caller has checked the owner
	return data
}

func adoptedSnapshot(lsn wal.LSN, data []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(lsn)), Term: new(uint64(localTerm)), ConfState: &raftpb.ConfState{Voters: []uint64{founderID}},
	}}
}

// encodeSnapshot returns the snapshot for a log that starts after an earlier position of s.
func encodeSnapshot(s state, at position) []byte {
	s.position, s.start = at, min(s.start, at.next)
	c := s.message()
	c.Compacted = s.start < at.next
	data, _ := proto.Marshal(c) // it has only numbers
	return data
}

func decodeSnapshot(data []byte) (state, error) {
	c := new(pb.Checkpoint)
	if err := proto.Unmarshal(data, c); err != nil {
		return state{}, fmt.Errorf("%w: the snapshot: %w", entry.ErrMalformed, err)
	}
	return stateOf(c)
}

func (p *replica) Leader() Leader {
	p.mu.Lock()
	l := p.leadership
	p.mu.Unlock()
	return p.member.leader(l)
}

// notLeader returns the error for an entry that this member has not added.
func (p *replica) notLeader(l raft.Leadership) error {
	if l.Here { // it leads again, in a later term
		l = raft.Leadership{}
	}
	return p.member.leader(l).Err(p.name)
}

func (p *replica) ReadBarrier(ctx context.Context) error {
	err := p.group.Barrier(ctx)
	if _, _, closed := p.view(); closed != nil {
		return closed
	}
	return p.member.unanswered(p.name, p.Leader(), err)
}

// Append repeats a refusal after a barrier. A deposed leader may not know the latest entries, and this
// member may not know the latest epoch of a named producer.
func (p *replica) Append(b entry.Batch, c Conditions) (Ticket, error) {
	t, err := p.ledger.Append(b, c)
	switch reason.Of(err) {
	case reason.Conflict, reason.SequenceGap, reason.Fenced:
		err = p.ReadBarrier(context.Background())
	case reason.Invalid:
		err = p.member.barrier(context.Background())
	default:
		return t, err
	}
	if err != nil {
		return nil, err
	}
	return p.ledger.Append(b, c)
}

// Cursor says BeyondEnd only after a barrier, since the caller may have read further on another member.
func (p *replica) Cursor(offset uint64) (Cursor, error) {
	c, err := p.ledger.Cursor(offset)
	if reason.Of(err) != reason.BeyondEnd {
		return c, err
	}
	if err := p.ReadBarrier(context.Background()); err != nil {
		return nil, err
	}
	return p.ledger.Cursor(offset)
}

func (p *replica) Trim(ctx context.Context, before uint64) (uint64, error) {
	if _, _, closed := p.view(); closed != nil {
		return 0, closed
	} else if err := p.Leader().Err(p.name); err != nil {
		return 0, err
	} else if err := p.ReadBarrier(ctx); err != nil {
		return 0, err
	}
	return p.ledger.Trim(ctx, before)
}

func (p *replica) submit(prepare preparation) (Ticket, error) {
	p.order.Lock()
	defer p.order.Unlock()
	at, l, err := p.awaitRoom()
	if err != nil {
		return nil, err
	}
	now := max(time.Now().UnixMilli(), at.time)
	e, repeated, err := prepare(at, now)
	var data []byte
	if err == nil && repeated == nil {
		e.Term, e.Base, e.Time = l.Term, at.next, now
		data = e.Append(make([]byte, 0, e.Size()))
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.leadership != l: // prepare may have missed abandoned flights
		return nil, p.notLeader(p.leadership)
	case err != nil:
		return nil, err
	case repeated != nil:
		return repeated, nil
	}
	f := &flight{header: e.Header, start: e.Start(), size: len(data), landed: make(chan struct{})}
	p.addFlight(f)
	p.inFlight += f.size
	p.group.Propose(l.Term, data)
	return &ticket{p, f, Result{Base: e.Base, Time: e.Time}}, nil
}

// awaitRoom returns the position after the flights, once this member may add one.
func (p *replica) awaitRoom() (position, raft.Leadership, error) {
	for {
		p.mu.Lock()
		at, l, closed, full := p.head(), p.leadership, p.mu.closed, p.inFlight > maxInFlight
		var oldest *flight
		if full {
			oldest = p.mu.flights[0]
		}
		p.mu.Unlock()
		switch {
		case closed != nil:
			return at, l, closed
		case !l.Here:
			return at, l, p.notLeader(l)
		case !full:
			return at, l, nil
		}
		<-oldest.landed
	}
}

func (p *replica) wait(ctx context.Context, f *flight) error {
	select {
	case <-f.landed:
	case <-ctx.Done():
		if !f.done.Load() {
			return translate(p.name, ctx.Err())
		}
	}
	return f.err
}

// land ends the oldest n flights. The caller holds mu.
func (p *replica) land(n int, err error) {
	for _, f := range p.mu.flights[:n] {
		f.err = err
		f.done.Store(true)
		close(f.landed)
		p.inFlight -= f.size
	}
	clear(p.mu.flights[:n])
	if p.mu.flights = p.mu.flights[n:]; err != nil {
		clear(p.mu.ahead)
		p.mu.lost += uint64(n)
	}
}

// Apply implements raft.Machine.
func (p *replica) Apply(index uint64, e entry.Entry) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.mu.committed.checkNext(p.place, wal.LSN(index), e); err != nil {
		return err
	}
	p.commit(e.Header, e.Start(), e.Size())
	if len(p.mu.flights) > 0 {
		switch oldest := p.mu.flights[0].header; {
		case e.Term > oldest.Term: // terms never fall along a log, so no flight can be committed now
			p.land(len(p.mu.flights), p.notLeader(p.leadership))
		case e.Term == oldest.Term && e.Kind == oldest.Kind:
			p.land(1, nil)
		}
	}
	p.wake()
	return nil
}

// Locate implements raft.Machine.
func (p *replica) Locate(snapshot []byte) (entry.Header, error) {
	s, err := decodeSnapshot(snapshot)
	return s.header(), err
}

// Restore implements raft.Machine.
func (p *replica) Restore(_ uint64, snapshot []byte) error {
	s, err := decodeSnapshot(snapshot)
	if err != nil {
		return err
	}
	p.Abandon()
	p.mu.Lock()
	defer p.mu.Unlock()
	s.start = max(s.start, p.mu.committed.start, p.manifest().Start)
	p.mu.committed = s
	p.wake()
	return nil
}

// Lead implements raft.Machine.
func (p *replica) Lead(l raft.Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leadership, p.mu.epoch = l, l.Term
	p.wake()
}

// Abandon implements raft.Machine.
func (p *replica) Abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.mu.flights); n > 0 {
		p.land(n, reason.New(reason.UnknownOutcome, "%s: this server no longer leads, and the next leader may or may not have the append", p.name))
	}
}

func (p *replica) settle()        {}
func (p *replica) sync() error    { return p.group.Sync() }
func (p *replica) failure() error { return p.member.failure() }

func (p *replica) setOwner(owner string) error {
	return p.group.Save(nil, func(s *pb.ReplicaState) { s.Owner = owner })
}

func (p *replica) noteDamage(err error) {
	if errors.Is(err, wal.ErrCorrupt) {
		p.member.fail(translate(p.name, err))
	}
}

// truncateFront makes a snapshot at the entry before first, and drops the entries up to there.
func (p *replica) truncateFront(first wal.LSN) error {
	have, err := p.group.Storage().FirstIndex()
	if uint64(first) > have && p.runs.Load() != nil {
		first = p.spare(first)
	}
	if err != nil || uint64(first) <= have {
		return err
	}
	h, err := p.header(first-1, new([]byte))
	if errors.Is(err, wal.ErrTruncated) { // a snapshot of the leader was faster
		return nil
	} else if err != nil {
		return err
	}
	p.mu.Lock()
	snapshot := encodeSnapshot(p.mu.committed, after(first-1, h))
	p.mu.Unlock()
	return p.group.Truncate(uint64(first-1), snapshot)
}

func (p *replica) close(cause error) error {
	p.mu.Lock()
	closed := p.mu.closed
	p.mu.closed = cmp.Or(closed, cause) // so no caller mistakes the stop for a change of the leader
	p.mu.Unlock()
	if closed != nil {
		return nil
	}
	p.group.Stop() // first, since the holder of upkeep may wait for a flight
	p.upkeep.Lock()
	defer p.upkeep.Unlock()
	p.shut(cause)
	defer p.engine.readers.forget(p.log)
	return translate(p.name, p.group.Close())
}

// foundingOf returns how a partition began. Those of a single server began with the founder.
func foundingOf(c *pb.LogCommand, partition int) *pb.Founding {
	if partition < len(c.GetFoundings()) {
		return c.Foundings[partition]
	}
	return &pb.Founding{Voters: []uint64{founderID}}
}

// found names the first voters of the partitions that log c has and old lacks. They are the voters of
// the meta log. A member that is still catching up joins later, so it cannot hold up the new groups.
func (m *member) found(all *catalog, c, old *pb.LogCommand) {
	seated := m.metaLog.Load().group.State().Seats.Voters
	voters := slices.DeleteFunc(slices.Clone(seated), func(id uint64) bool { return peerByID(all.roster, id).GetRole() != pb.Peer_VOTER })
	m.mu.Lock()
	live := slices.DeleteFunc(m.live(), func(id uint64) bool { return !slices.Contains(voters, id) })
	m.mu.Unlock()
	if 2*len(live) <= len(voters) { // the meta log still needs a voter that is leaving
		voters = seated
	}
	founding := &pb.Founding{Version: all.version + 1, Voters: voters, Incarnation: all.roster.Incarnation}
	for n := range int(c.Config.Partitions) {
		if n < int(old.GetConfig().GetPartitions()) {
			c.Foundings = append(c.Foundings, foundingOf(old, n))
		} else {
			c.Foundings = append(c.Foundings, founding)
		}
	}
}

// openGroup opens the storage of a raft group, and gives a new one its owner and its seats.
func (m *member) openGroup(c raft.Config, dir string, options etcdraft.Options, owner string, f *pb.Founding) (*raft.Group, error) {
	c.Self, options.Files, options.Log.FS = m.self.Load().Id, nil, m.disk.Logs
	if m.disk.Logs != nil {
		options.Files = m.disk.Files
	}
	if !options.Log.MustExist {
		if err := m.disk.mkdir(dir); err != nil {
			return nil, translate(c.Name, err)
		}
	}
	g, err := m.loop.Open(c, dir, options)
	switch {
	case errors.Is(err, wal.ErrLocked):
		return nil, reason.New(reason.Failed, "another server is using %s: %w", m.engine.options.Dir, err)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, etcdraft.ErrForeign):
		return nil, reason.New(reason.Corrupt, "%s: its files are missing: %w", c.Name, err)
	case err != nil:
		return nil, translate(c.Name, err)
	}
	if have := g.State().Owner; have != owner+withRuns && (have != "" || options.Log.MustExist) {
		err = checkOwner(have, dir, owner)
	}
	if err == nil {
		err = m.seat(g, owner, f)
	}
	if err != nil {
		g.Close()
		return nil, translate(c.Name, err)
	}
	return g, nil
}
