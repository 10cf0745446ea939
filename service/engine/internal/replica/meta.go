package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	proposeEvery   = 500 * time.Millisecond // raft may drop a proposal silently
	proposeTimeout = 5 * time.Second
)

// shortSnapshot is the most bytes of commands after which a member that is short of space makes a
// snapshot of the meta log. Commits of offsets would otherwise use up the ballast.
const shortSnapshot = 256 << 10

// Meta is the meta log of a member, and the machine of raft group 0.
type Meta struct {
	host  *Host
	Group *raft.Group

	// mu is held while the state changes, and guards these fields.
	mu      sync.Mutex
	lead    raft.Leadership
	waiting map[uint64]*proposed // by the nonce of the last command
}

// proposed is one call of Propose that waits for its outcome.
type proposed struct {
	term, version uint64 // as in Propose
	first         uint64 // the nonce of the first command
	begun         bool   // that command has taken effect
	done          chan error
}

// OpenMeta opens the meta log, and replaces the catalog by its own. It does not start the group.
func (h *Host) OpenMeta() (*Meta, error) {
	l := &Meta{host: h, waiting: map[uint64]*proposed{}}
	options := storage.GroupOptions{At: h.Dir.Meta(), MustExist: !h.Dir.Identity().Rejoining, Adopt: l.adopt}
	config := raft.Config{Logger: h.Dir.Logger.With("partition", storage.MetaName), Forward: true, Guard: l}
	err := h.Dir.Space.Ballast.Lend(storage.ForMetaLog, func() (err error) {
		l.Group, err = h.openGroup(config, options, logs.FoundingOf(nil, 0))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := l.load(); err != nil {
		l.Group.Close()
		return nil, storage.Translate(storage.MetaName, err)
	}
	return l, nil
}

func (l *Meta) load() error {
	log := l.Group.Storage().Log()
	for _, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return err
		}
	}
	snapshot, err := l.Group.Storage().Snapshot()
	if err != nil {
		return err
	}
	index := snapshot.GetMetadata().GetIndex()
	if err := l.Restore(index, snapshot.GetData()); err != nil {
		return err
	}
	return l.Group.Load(l, index, entry.Header{})
}

// adopt takes over the meta log of a single server, in place.
func (l *Meta) adopt(log *wal.Log) (a etcdraft.Adoption, err error) {
	if err := l.host.Dir.Meta().CheckOwner(string(log.Meta())); err != nil {
		return a, err
	}
	old := catalog.New(0)
	_, err = old.Replay(log.Records, log.FirstLSN(), catalog.NoRaft)
	if a.AppState = adoptedState(log); err != nil || log.LastLSN() == 0 {
		return a, err
	}
	saved, _ := old.Snapshot()
	state, err := proto.Marshal(saved)
	a.Snapshot = adoptedSnapshot(log.LastLSN(), state)
	return a, err
}

// Apply implements raft.Machine.
func (l *Meta) Apply(index uint64, e entry.Entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endTermsBefore(e.Term)
	before, _ := l.host.Catalog.Current()
	c, taken, err := l.host.Catalog.Apply(index, e)
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	} else if c == nil {
		return nil
	}
	if version, roster := l.host.Catalog.Current(); version != before {
		l.announce(version, roster)
	}
	for last, p := range l.waiting {
		switch {
		case c.Nonce == last && taken:
			l.finish(last, nil)
		case c.Nonce == last:
			l.finish(last, catalog.ErrOvertaken)
		case c.Nonce == p.first:
			p.begun = taken
		}
	}
	return nil
}

// announce passes on a new version of the catalog. The version goes first: see the member's survey.
func (l *Meta) announce(version uint64, roster *pb.Roster) {
	l.host.OnCatalog(version)
	l.host.Peers.SetRoster(roster)
}

// endTermsBefore ends the wait for the commands of earlier terms. Terms never fall along a log, so
// they cannot be committed now. The caller holds mu.
func (l *Meta) endTermsBefore(term uint64) {
	for nonce, p := range l.waiting {
		switch {
		case p.term == 0 || p.term >= term:
		case p.begun:
			l.giveUp(nonce)
		default:
			l.finish(nonce, l.notLeader())
		}
	}
}

// notLeader returns the error for commands that certainly have no effect. The caller holds mu.
func (l *Meta) notLeader() error {
	return cmp.Or(l.host.Leader(l.lead).Err(storage.MetaName), partition.Leader{}.Err(storage.MetaName)) // it may lead again
}

// Accept implements raft.Machine.
func (l *Meta) Accept(raft.Offer) bool { return true }

// Locate implements raft.Machine.
func (l *Meta) Locate([]byte) (entry.Header, error) { return entry.Header{}, nil }

// Restore implements raft.Machine.
func (l *Meta) Restore(index uint64, snapshot []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.host.Catalog.Restore(index, snapshot); err != nil {
		return err
	}
	version, roster := l.host.Catalog.Current()
	for nonce, p := range l.waiting {
		if p.term != 0 || p.version != version { // the snapshot may include the command
			l.giveUp(nonce)
		}
	}
	l.announce(version, roster)
	return nil
}

// Lead implements raft.Machine.
func (l *Meta) Lead(lead raft.Leadership) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lead = lead
}

// Abandon implements raft.Machine. A command without a term keeps waiting: any leader can commit it,
// and it may be newer than the change of the leader.
func (l *Meta) Abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for nonce, p := range l.waiting {
		if p.term != 0 {
			l.giveUp(nonce)
		}
	}
}

// giveUp ends a wait without an outcome. The caller holds mu.
func (l *Meta) giveUp(nonce uint64) {
	l.finish(nonce, reason.New(reason.UnknownOutcome, "%s has changed its leader, which may or may not have the change", storage.MetaName))
}

func (l *Meta) finish(nonce uint64, err error) {
	l.waiting[nonce].done <- err
	delete(l.waiting, nonce)
}

func (l *Meta) Leadership() raft.Leadership {
	if l == nil {
		return raft.Leadership{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lead
}

// Propose proposes encoded commands for one version of the catalog, and waits for the last one. If
// term is not 0, it proposes them only once, and only if this member leads in that term. If term
// is 0, the command must raise the version: that keeps a repeated proposal from taking effect.
func (l *Meta) Propose(ctx context.Context, term, version uint64, payloads ...[]byte) error {
	var nonce uint64
	var entries [][]byte
	p := &proposed{term: term, version: version, done: make(chan error, 1)}
	for _, payload := range payloads {
		nonce = catalog.RandomID()
		p.first = cmp.Or(p.first, nonce)
		// Protobuf merges messages that follow one another.
		payload, _ = proto.MarshalOptions{}.MarshalAppend(slices.Clip(payload), &pb.Command{Version: version, Nonce: nonce})
		e := entry.Entry{Header: entry.Header{Kind: entry.KindCommand, Term: term, Time: time.Now().UnixMilli()}, Payload: payload}
		entries = append(entries, e.Append(nil))
	}
	l.mu.Lock()
	if term != 0 && (!l.lead.Here || l.lead.Term != term) {
		defer l.mu.Unlock()
		return l.notLeader()
	}
	l.waiting[nonce] = p
	l.Group.Propose(term, entries...) // under mu, so that no transfer begins in between
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waiting, nonce)
	}()

	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for {
		select {
		case err := <-p.done:
			return err
		case <-time.After(proposeEvery):
			if term == 0 {
				l.Group.Propose(term, entries...)
			}
		case <-l.host.Life.Done():
			return reason.New(reason.UnknownOutcome, "the server has stopped before it knew the outcome of the change")
		case <-ctx.Done():
			return reason.New(reason.UnknownOutcome, "%s has not confirmed the change in time, and may still make it", storage.MetaName)
		}
	}
}

// SnapshotIfDue replaces the commands of the meta log by a snapshot.
func (h *Host) SnapshotIfDue() error {
	l := h.Meta.Load()
	if l == nil || h.Life.Err() != nil || l.Group.Stall() != nil {
		return nil
	}
	limit := h.Env.CheckpointEvery
	if h.Peers.IsShort() {
		limit = min(limit, shortSnapshot, h.Dir.Space.Ballast.Wanted()/8)
	}
	if !h.Catalog.SnapshotDue(limit) {
		return nil
	}
	state, index := h.Catalog.Snapshot()
	if h.Meta.Load() != l { // the state may be that of the next incarnation
		return nil
	}
	snapshot, err := proto.Marshal(state)
	if err == nil {
		err = h.Dir.Space.Ballast.Lend(storage.ForMetaLog, func() error { return l.Group.Truncate(index, snapshot) })
	}
	h.Catalog.NoteSnapshot(len(snapshot))
	return storage.Translate(storage.MetaName, err)
}
