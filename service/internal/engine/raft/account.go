package raft

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// Recall is instead of Scan if the caller has stored the result of [Group.HistoryUpTo] for the index
// that Load gets. It reports whether the group now has its history up to there.
func (g *Group) Recall(stored []byte, applied uint64) bool {
	if h := historyIn(stored); h.last == applied && h.last > g.log.history.last {
		g.log.history = h
	}
	return g.log.history.last >= applied
}

// HistoryUpTo returns the history up to an applied entry, as a [pb.SnapshotHistory].
func (g *Group) HistoryUpTo(index uint64) []byte {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	return withHistory(nil, g.log.history.within(0, index))
}

// Scan reads all entries, and returns an error if one is damaged. Call it before Load, with the
// index that Load gets. Otherwise the group's history may lack the entries up to there.
func (g *Group) Scan(applied uint64) error {
	if !g.storage.hasFiles() {
		return nil
	}
	log := g.Storage().Log()
	for record, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return err
		}
		if index := uint64(record.LSN); g.log.history.last < index && index <= applied {
			if e, malformed := entry.Decode(record.Data); malformed == nil {
				g.log.history.note(index, e)
			}
		}
	}
	return nil
}

// Fork returns the index of the first entry that differs from a history, or 0 if that shows none.
// It includes the entries that are not committed. The group may have stopped.
func (g *Group) Fork(other History) (index uint64, err error) {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	err = catch(func() {
		index = cmp.Or(g.log.spotCheck(other), g.log.wholeHistory().Fork(other))
	})
	return index, err
}

// Account is what a member knows about the committed entries of a group.
type Account struct {
	Group         uint64
	History       History // of the applied entries
	Term, Applied uint64
	Leads         bool
	Last          uint64   // the index of its last entry
	Voters        []uint64 // do not change them
	Placement     *pb.Placement

	group *Group
}

// Fork is [History.Fork], and also compares the applied entries that the history does not cover.
func (a Account) Fork(other History) uint64 {
	var early uint64
	isUncovered := func(index uint64) bool { return index <= a.Applied && !a.History.Covers(index) }
	if slices.ContainsFunc(other.indexes, isUncovered) {
		a.group.loop.stepMu.Lock()
		defer a.group.loop.stepMu.Unlock()
		catch(func() { // the scrub reports damage
			early = a.group.log.spotCheck(other)
		})
	}
	return cmp.Or(early, a.History.Fork(other))
}

// Accounts returns the accounts of all groups, by id.
func (l *Loop) Accounts() []Account {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	all := make([]Account, len(l.groups))
	for i, g := range l.groups {
		all[i] = Account{
			Group:     g.ID,
			History:   g.log.history,
			Term:      g.term(),
			Applied:   g.log.applied.index,
			Leads:     g.leadership.Here,
			Last:      g.log.last,
			Voters:    g.members.conf.Voters,
			Placement: g.members.target.Placement,
			group:     g,
		}
	}
	return all
}
