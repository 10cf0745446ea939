package etcdraft

import (
	"bytes"
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/wal"
)

// Update is a change of a storage. A field that is nil changes nothing. The first three fields are
// those of raft.Ready.
//
// After a crash the storage has all of an update or nothing. There is one exception. If the entries
// exceed the log's limit for a batch, 64 MiB by default, a crash may leave only the first ones. The
// commit index is then at most the last of them. To raft that looks like a shorter message of the
// leader. ConfState and AppState go with the Snapshot if there is one, or else with the last entry.
type Update struct {
	// HardState must not lower the term or the commit index, nor change a vote within its term. The
	// commit index must not be above the last entry. An empty HardState is the same as nil.
	HardState *pb.HardState

	// Entries have consecutive indexes, and leave no gap after the stored ones. They replace all
	// stored entries from their first index on. That index must be above the stored commit index.
	// Entries that the storage has already compacted are ignored.
	Entries []*pb.Entry

	// Snapshot replaces all stored entries and the ConfState, before Entries are added. Its index
	// must be above the stored commit index, and raises it. An empty Snapshot is the same as nil.
	Snapshot *pb.Snapshot

	// ConfState replaces the members that InitialState returns. They must be the members as of
	// raft.Config.Applied. So an application that restarts from the snapshot never sets ConfState.
	// To create a group, see [NewGroup].
	ConfState *pb.ConfState

	// AppState replaces the value that [Storage.AppState] returns, such as the id of the node. It
	// has at most [MaxAppState] bytes. Keep it small, since each write repeats it.
	AppState []byte
}

// NewGroup returns the first update of a node that founds a group. It has a snapshot at index 1,
// with the members and with data as the first state of the application. Pass the same arguments on
// each founding node. A node that joins later starts with an empty storage instead, and gets the
// members with a snapshot of the leader. It ignores a snapshot that does not list it. So call
// [Storage.CreateSnapshot] after each ApplyConfChange that adds a member.
//
// If the storage already has a committed entry or a snapshot, Save returns raft.ErrSnapOutOfDate
// for this update and changes nothing.
func NewGroup(members *pb.ConfState, data []byte) Update {
	const first uint64 = 1
	metadata := &pb.SnapshotMetadata{Index: new(first), Term: new(first), ConfState: members}
	return Update{
		HardState: &pb.HardState{Term: new(first), Commit: new(first)},
		Snapshot:  &pb.Snapshot{Metadata: metadata, Data: data},
	}
}

// A node that joins would never learn such members, and could elect itself.
var errLooseMembers = invalid("the members are in no entry and no snapshot above index 0: create the group with NewGroup")

// step is the content of one batch of the log.
type step struct {
	snapshot *pb.Snapshot // to install before the entries; may be nil
	entries  []*pb.Entry
	size     int64 // bytes of the entries
	after    state
	frees    bool // it has upkeep, which must succeed on a full disk
}

// from returns the index of the first entry, or the index that it would have.
func (p *step) from() uint64 { return p.after.last + 1 - uint64(len(p.entries)) }

// follows reports whether one batch can have p after earlier.
func (p *step) follows(earlier *step) bool {
	return p.snapshot == nil && p.from() == earlier.after.last+1
}

// extend adds next, which follows p.
func (p *step) extend(next *step) {
	p.entries, p.size, p.after = append(p.entries, next.entries...), p.size+next.size, next.after
	p.frees = p.frees || next.frees
}

// limits has the most bytes that one entry, and all entries of a step, may have.
type limits struct{ entry, step int64 }

func limitsOf(o *wal.Options) limits {
	record := int64(cmp.Or(o.MaxRecordSize, wal.DefaultMaxRecordSize))
	step := max(cmp.Or(o.SegmentSize, wal.DefaultSegmentSize), record) - maxMeta
	return limits{entry: min(record, step), step: step}
}

// plan checks u against the state before, and makes the empty p the last step that stores it. If u is
// too large for one step, plan returns the earlier ones.
func (p *step) plan(before *state, u *Update, most limits) (earlier []step, err error) {
	st := &p.after
	*st = *before
	conf, app, err := u.values(st)
	if err != nil {
		return nil, err
	}
	if m := u.Snapshot.GetMetadata(); m.GetIndex() != 0 {
		if m.GetIndex() <= st.commit {
			return nil, raft.ErrSnapOutOfDate
		}
		if m.GetIndex() >= wal.MaxFirstLSN {
			return nil, invalid("a snapshot at index %d, want less than 2^63", m.GetIndex())
		}
		if len(m.GetConfState().GetVoters()) == 0 {
			return nil, invalid("snapshot %d has no voters", m.GetIndex())
		}
		st.install(m.GetIndex(), m.GetTerm())
		p.snapshot, st.bare, st.conf, st.app = u.Snapshot, bare(st.group, u.Snapshot), conf, app
	}
	entries, err := newEntries(st, u.Entries)
	if err != nil {
		return nil, err
	}
	commit := st.commit
	if hard := u.HardState; !raft.IsEmptyHardState(hard) {
		if err := checkHardState(st, hard); err != nil {
			return nil, err
		}
		st.term, st.vote, commit = hard.GetTerm(), hard.GetVote(), hard.GetCommit()
	}

	for i, e := range entries {
		size := int64(entrySize(e))
		if size > most.entry {
			return nil, fmt.Errorf("etcdraft: %w: entry %d has %d bytes, want at most %d: "+
				"raise Options.Log.MaxRecordSize", wal.ErrTooLarge, e.GetIndex(), size, most.entry)
		}
		if p.size+size > most.step {
			st.commit = min(commit, st.last)
			earlier = append(earlier, *p)
			*p = step{after: *st}
		}
		p.entries = entries[i-len(p.entries) : i+1 : i+1] // an append must not change u.Entries
		p.size += size
		st.add(e)
	}
	if commit > st.last {
		return nil, invalid("commit index %d is above the last entry, %d", commit, st.last)
	}
	if len(conf) > 0 && st.snapshot == 0 && st.confChange == 0 {
		return nil, errLooseMembers
	}
	st.commit, st.conf, st.app = commit, conf, app
	if u.ConfState != nil {
		st.confSaved = commit
	}
	return earlier, nil
}

// values returns the fields conf and app of st as they are after u.
func (u *Update) values(st *state) (conf, app []byte, err error) {
	if len(u.AppState) > MaxAppState {
		return nil, nil, fmt.Errorf("etcdraft: %w: an AppState of %d bytes, want at most %d",
			wal.ErrTooLarge, len(u.AppState), MaxAppState)
	}
	conf, app = st.conf, st.app
	if u.AppState != nil {
		app = bytes.Clone(u.AppState)
	}
	switch m := u.Snapshot.GetMetadata(); {
	case u.ConfState != nil:
		conf, err = encodeConf(u.ConfState)
	case m.GetIndex() != 0:
		conf, err = encodeConf(m.GetConfState())
	case len(m.GetConfState().GetVoters()) > 0:
		err = errLooseMembers
	}
	return conf, app, err
}

func encodeConf(members *pb.ConfState) ([]byte, error) {
	conf, err := proto.Marshal(members)
	if len(conf) > maxConfState {
		err = fmt.Errorf("%w: %d bytes, want at most %d", wal.ErrTooLarge, len(conf), maxConfState)
	}
	if err != nil {
		return nil, fmt.Errorf("etcdraft: ConfState: %w", err)
	}
	return conf, nil
}

// newEntries checks the indexes of entries, and returns the entries that st has not compacted.
func newEntries(st *state, entries []*pb.Entry) ([]*pb.Entry, error) {
	for i, e := range entries {
		if e.GetIndex() == 0 {
			return nil, invalid("Entries[%d] is nil or has no index", i)
		}
		if want := entries[0].GetIndex() + uint64(i); e.GetIndex() != want {
			return nil, invalid("gap or wrong order: entry %d follows entry %d", e.GetIndex(), want-1)
		}
	}
	for len(entries) > 0 && entries[0].GetIndex() <= st.compacted {
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil, nil
	}
	switch first := entries[0].GetIndex(); {
	case first > st.last+1:
		return nil, invalid("gap: entry %d follows the last stored entry, %d", first, st.last)
	case first <= st.commit:
		return nil, invalid("entry %d replaces a committed one: the commit index is %d", first, st.commit)
	}
	return entries, nil
}

func checkHardState(st *state, hard *pb.HardState) error {
	switch {
	case hard.GetTerm() < st.term:
		return invalid("wrong order: term %d follows term %d", hard.GetTerm(), st.term)
	case hard.GetCommit() < st.commit:
		return invalid("wrong order: commit index %d follows %d", hard.GetCommit(), st.commit)
	case hard.GetTerm() == st.term && st.vote != raft.None && hard.GetVote() != st.vote:
		return invalid("the vote in term %d changes from %d to %d", st.term, st.vote, hard.GetVote())
	}
	return nil
}

// mustSync reports whether p changes more of st than the commit index. It extends raft.MustSync to
// the other fields of an Update.
//
// The commit of a change of members needs a sync too. A node that forgot it would restart with the
// old members, and might wait for ever for the vote of a removed one.
func (p *step) mustSync(st *state) bool {
	return len(p.entries) > 0 || p.snapshot != nil ||
		p.after.commit > st.commit && st.commit < st.confChange ||
		p.after.term != st.term || p.after.vote != st.vote ||
		!bytes.Equal(p.after.conf, st.conf) || !bytes.Equal(p.after.app, st.app)
}
