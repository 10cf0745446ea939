package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	proposeEvery   = 500 * time.Millisecond // raft may drop a proposal silently
	proposeTimeout = 5 * time.Second
)

// lowSpaceSnapshotEvery is the most bytes of commands after which a member that is short of space makes a
// snapshot of the meta log. Commits of offsets would otherwise use up the space that it keeps for a full disk.
const lowSpaceSnapshotEvery = 256 << 10

// AnyTerm is the term of a proposal that any leader may commit.
const AnyTerm = 0

// Meta is the meta log of a member, and the machine of raft group 0. It applies the committed commands to
// the catalog, and tells each caller of Propose its outcome.
//
// Raft does not say what became of a proposal. So each command has a random nonce, and Apply looks for it.
// A proposal waits until the first of these events:
//
//	event                                      for one term      for AnyTerm
//	its last command takes effect              nil               nil
//	that command meets another version         ErrOvertaken      ErrOvertaken
//	an entry of a later term is applied        NotLeader (*)     waits on
//	raft abandons this member's proposals      UnknownOutcome    waits on
//	a snapshot replaces the catalog            UnknownOutcome    UnknownOutcome, if it has another version
//	its time runs out, or the member stops     UnknownOutcome    UnknownOutcome
//
// NotLeader promises that nothing has changed. So (*) is UnknownOutcome once the first command has taken effect.
type Meta struct {
	// ReadMeta sets these.
	Group    *raft.Group
	lifetime *Lifetime
	dir      *storage.Dir
	catalog  *catalog.State
	peers    *peers.Table
	backlog  *Backlog

	mu struct { // is also held while the catalog changes
		sync.Mutex
		leadership raft.Leadership
		waiting    map[uint64]*metaProposal // by lastNonce
	}
}

// metaProposal is one call of Propose that waits for its outcome.
type metaProposal struct {
	term, version         uint64 // as in Propose
	firstNonce, lastNonce uint64 // of its first and its last command
	outcome               chan error

	firstTookEffect bool // under Meta.mu
}

// Propose proposes encoded commands for one version of the catalog, and waits for the last one.
//
// With a term, it proposes them only once, and only if this member leads in that term. With AnyTerm, it repeats
// the proposal. The command must then raise the version: that keeps a repetition from taking effect.
func (m *Meta) Propose(ctx context.Context, term, version uint64, payloads ...[]byte) error {
	p := &metaProposal{term: term, version: version, outcome: make(chan error, 1)}
	var entries [][]byte
	for _, payload := range payloads {
		nonce := catalog.RandomID()
		p.firstNonce = cmp.Or(p.firstNonce, nonce)
		p.lastNonce = nonce
		entries = append(entries, p.encode(payload, nonce))
	}
	if err := m.submit(p, entries); err != nil {
		return err
	}
	defer m.forget(p)

	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for {
		select {
		case err := <-p.outcome:
			return err
		case <-time.After(proposeEvery):
			if term == AnyTerm {
				m.Group.Propose(term, entries...)
			}
		case <-m.lifetime.Life.Done():
			return reason.New(reason.UnknownOutcome, "the server has stopped before it knew the outcome of the change")
		case <-ctx.Done():
			return reason.New(reason.UnknownOutcome,
				"%s has not confirmed the change in time, and may still make it", storage.MetaName)
		}
	}
}

// encode returns the entry for one command.
func (p *metaProposal) encode(payload []byte, nonce uint64) []byte {
	// Protobuf merges messages that follow one another.
	payload, _ = proto.MarshalOptions{}.MarshalAppend(slices.Clip(payload), &pb.Command{Version: p.version, Nonce: nonce})
	e := entry.Entry{
		Header:  entry.Header{Kind: entry.KindCommand, Term: p.term, Time: time.Now().UnixMilli()},
		Payload: payload,
	}
	return e.Append(nil)
}

func (m *Meta) submit(p *metaProposal, entries [][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.mu.leadership; p.term != AnyTerm && (!l.Here || l.Term != p.term) {
		return m.notLeader()
	}
	m.mu.waiting[p.lastNonce] = p
	m.Group.Propose(p.term, entries...) // under mu, so that no transfer begins in between
	return nil
}

func (m *Meta) forget(p *metaProposal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.waiting, p.lastNonce)
}

// Leadership says who leads the meta log. A nil Meta has no leader.
func (m *Meta) Leadership() raft.Leadership {
	if m == nil {
		return raft.Leadership{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.leadership
}

// Apply implements raft.Machine.
func (m *Meta) Apply(index uint64, e entry.Entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endTermsBefore(e.Term)
	before, _ := m.catalog.Current()
	command, tookEffect, err := m.catalog.Apply(index, e)
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	if command == nil {
		return nil
	}
	if version, roster := m.catalog.Current(); version != before {
		m.announce(version, roster)
	}
	for _, p := range m.mu.waiting {
		switch {
		case command.Nonce == p.lastNonce && tookEffect:
			m.finish(p, nil)
		case command.Nonce == p.lastNonce:
			m.finish(p, catalog.ErrOvertaken)
		case command.Nonce == p.firstNonce:
			p.firstTookEffect = tookEffect
		}
	}
	return nil
}

// Accept implements raft.Machine.
func (m *Meta) Accept(raft.Offer) bool { return true }

// Locate implements raft.Machine.
func (m *Meta) Locate([]byte) (entry.Header, error) { return entry.Header{}, nil }

// Restore implements raft.Machine.
func (m *Meta) Restore(index uint64, snapshot []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.catalog.Restore(index, snapshot); err != nil {
		return err
	}
	version, roster := m.catalog.Current()
	for _, p := range m.mu.waiting {
		if p.term != AnyTerm || p.version != version { // the snapshot may include the command
			m.giveUp(p)
		}
	}
	m.announce(version, roster)
	return nil
}

// Lead implements raft.Machine.
func (m *Meta) Lead(l raft.Leadership) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.leadership = l
}

// Abandon implements raft.Machine. A proposal for AnyTerm keeps waiting: any leader can commit it,
// and it may be newer than the change of the leader.
func (m *Meta) Abandon() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.mu.waiting {
		if p.term != AnyTerm {
			m.giveUp(p)
		}
	}
}

// Diverged implements raft.Guard. The member stops, since it may disagree with the others on which log has which id.
func (m *Meta) Diverged(index uint64) {
	m.lifetime.Fail(reason.New(reason.Corrupt, "%s: %w: the other members have another entry %d. %s. "+
		"They may lack records too, so get those of this member with tidemark dump",
		storage.MetaName, ErrDiverged, index, likelyCause))
}

// Keep implements raft.Guard. The meta log goes on even if the file cannot be written. Otherwise no
// command could free a full disk.
func (m *Meta) Keep(entries []entry.Entry, saved func()) {
	m.lifetime.Go(func() {
		defer saved()
		if err := saveCommands(m.dir, entries); err != nil {
			m.Group.Logger.Error("dropping commands that the leader lacks, without a copy",
				"commands", len(entries), "error", err)
		}
	})
}

// announce passes on a new version of the catalog. The version goes first. So a caller that has seen the new
// roster cannot mistake the groups of an older version for all groups.
func (m *Meta) announce(version uint64, roster *pb.Roster) {
	m.backlog.noteApplied(version)
	m.peers.SetRoster(roster)
}

// endTermsBefore ends the wait for the commands of earlier terms. Terms never fall along a log, so
// they cannot be committed any more. The caller holds mu.
func (m *Meta) endTermsBefore(term uint64) {
	for _, p := range m.mu.waiting {
		if p.term == AnyTerm || p.term >= term {
			continue
		}
		if p.firstTookEffect {
			m.giveUp(p)
		} else {
			m.finish(p, m.notLeader())
		}
	}
}

// notLeader returns the error for commands that certainly have no effect. The caller holds mu.
func (m *Meta) notLeader() error {
	if err := describeLeader(m.peers, m.mu.leadership).Err(storage.MetaName); err != nil {
		return err
	}
	return partition.Leader{}.Err(storage.MetaName) // this member leads again
}

// giveUp ends a wait without an outcome. The caller holds mu.
func (m *Meta) giveUp(p *metaProposal) {
	m.finish(p, reason.New(reason.UnknownOutcome,
		"%s has changed its leader, which may or may not have the change", storage.MetaName))
}

// finish ends a wait. The caller holds mu.
func (m *Meta) finish(p *metaProposal, outcome error) {
	p.outcome <- outcome
	delete(m.mu.waiting, p.lastNonce)
}

// SnapshotIfDue replaces the commands of the meta log by a snapshot.
func (h *Host) SnapshotIfDue() error {
	meta := h.Meta()
	if meta == nil || h.Life.Err() != nil || meta.Group.Stall() != nil {
		return nil
	}
	limit := h.Env.CheckpointEvery
	if h.Peers.IsShort() {
		limit = min(limit, lowSpaceSnapshotEvery, h.Dir.Space.Ballast.Wanted()/8)
	}
	if !h.Catalog.SnapshotDue(limit) {
		return nil
	}
	state, index := h.Catalog.Snapshot()
	if h.Meta() != meta { // the state may be that of the next incarnation
		return nil
	}
	snapshot, err := proto.Marshal(state)
	if err == nil {
		err = h.Dir.Space.Ballast.Lend(storage.ForMetaLog, func() error {
			return meta.Group.Truncate(index, snapshot)
		})
	}
	h.Catalog.NoteSnapshot(len(snapshot))
	return storage.Translate(storage.MetaName, err)
}
