package raft

import (
	"cmp"
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// maxMarks bounds a history. An election adds up to two marks.
const maxMarks = 512

// History identifies a range of a log by a few of its entries, the marks. The marks are raft's own
// entries, and each entry that follows one of these.
//
// Two logs can part only where a leader begins its term, and it begins with a no-op. If members
// have forgotten their votes, two leaders may write the same no-op. Their next entries still differ,
// at least in the time. So two logs that have the same marks in a range are equal there.
//
// A History is a value: its methods never change what a copy sees.
type History struct {
	after, last  uint64   // it has all marks with after < index <= last
	indexes      []uint64 // rising
	fingerprints []uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// fingerprint returns a number that is equal on all members that have the entry. It is never 0,
// and it is odd for raft's own entries. It is stored, so it must never change.
func fingerprint(e entry.Entry) uint64 {
	var own uint64
	if isOwnKind(e.Kind) { // each member gives these their offset and their time by itself
		own, e.Base, e.Time = 1, 0, 0
	}
	sum := uint64(crc32.Checksum(e.Payload, castagnoli))
	for _, n := range [...]uint64{uint64(e.Kind), e.Term, e.Base, uint64(e.Time), e.Producer.ID} {
		sum = (sum ^ n) * 0x9e3779b97f4a7c15
		sum ^= sum >> 32
	}
	return sum<<2 | 2 | own
}

func isOwnKind(k entry.Kind) bool { return k == entry.KindNoop || k == entry.KindConf }

// note adds the next entry. After a gap, the history begins again.
func (h *History) note(index uint64, e entry.Entry) {
	own := isOwnKind(e.Kind)
	if index != h.last+1 {
		if *h = (History{after: index}); own {
			h.after--
		}
	}
	h.last = index
	if before, print := h.newest(); own || before == index-1 && print&1 == 1 {
		h.indexes = append(slices.Clip(h.indexes), index)
		h.fingerprints = append(slices.Clip(h.fingerprints), fingerprint(e))
	}
	if len(h.indexes) > maxMarks {
		h.after, h.indexes, h.fingerprints = h.indexes[0], h.indexes[1:], h.fingerprints[1:]
	}
}

// newest returns the last mark, or zeros.
func (h History) newest() (index, fingerprint uint64) {
	if n := len(h.indexes); n > 0 {
		return h.indexes[n-1], h.fingerprints[n-1]
	}
	return 0, 0
}

// within returns the part of h with after < index <= last.
func (h History) within(after, last uint64) History {
	after, last = max(after, h.after), min(last, h.last)
	if after >= last {
		return History{}
	}
	i, _ := slices.BinarySearch(h.indexes, after+1)
	j, _ := slices.BinarySearch(h.indexes, last+1)
	return History{after, last, h.indexes[i:j], h.fingerprints[i:j]}
}

// Covers reports whether the entry with that index is in the range.
func (h History) Covers(index uint64) bool { return h.after < index && index <= h.last }

// Fork returns the index of the first entry that differs in two histories, or 0 if they show none.
func (h History) Fork(other History) uint64 {
	a, b := h.within(other.after, other.last), other.within(h.after, h.last)
	for i := range max(len(a.indexes), len(b.indexes)) {
		switch {
		case i == len(a.indexes):
			return b.indexes[i]
		case i == len(b.indexes):
			return a.indexes[i]
		case a.indexes[i] != b.indexes[i] || a.fingerprints[i] != b.fingerprints[i]:
			return min(a.indexes[i], b.indexes[i])
		}
	}
	return 0
}

// Message returns h as it is stored and sent. The caller must not change it.
func (h History) Message() *pb.History {
	return &pb.History{After: h.after, Last: h.last, Indexes: h.indexes, Fingerprints: h.fingerprints}
}

// HistoryOf undoes [History.Message]. The history is empty if m is nil or malformed.
func HistoryOf(m *pb.History) History {
	if m == nil || len(m.Indexes) != len(m.Fingerprints) || !slices.IsSorted(m.Indexes) || m.Last >= 1<<63 {
		return History{}
	}
	return History{m.After, m.Last, m.Indexes, m.Fingerprints}.within(0, m.Last)
}

// withHistory adds a history to the state of a snapshot. Protobuf merges messages that follow one
// another, and a machine ignores the field.
func withHistory(state []byte, h History) []byte {
	state, _ = proto.MarshalOptions{}.MarshalAppend(slices.Clip(state), &pb.SnapshotHistory{History: h.Message()}) // it has only numbers
	return state
}

// historyIn returns the history in the state of a snapshot, which may have none.
func historyIn(state []byte) History {
	var found pb.SnapshotHistory
	if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(state, &found) != nil {
		return History{} // the machine reports that
	}
	return HistoryOf(found.History)
}

// Recall is instead of Scan if the caller has stored the result of [Group.HistoryUpTo] for the index
// that Load gets. It reports whether the group now has its history up to there.
func (g *Group) Recall(stored []byte, applied uint64) bool {
	if h := historyIn(stored); h.last == applied && h.last > g.history.last {
		g.history = h
	}
	return g.history.last >= applied
}

// HistoryUpTo returns the history up to an applied entry, as a [pb.SnapshotHistory].
func (g *Group) HistoryUpTo(index uint64) []byte {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	return withHistory(nil, g.history.within(0, index))
}

// Scan reads all entries, and returns an error if one is damaged. Call it before Load, with the
// index that Load gets. Otherwise the group's history may lack the entries up to there.
func (g *Group) Scan(applied uint64) error {
	log := g.storage.Log()
	for record, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return err
		}
		if index := uint64(record.LSN); g.history.last < index && index <= applied {
			if e, malformed := entry.Decode(record.Data); malformed == nil {
				g.history.note(index, e)
			}
		}
	}
	return nil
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
	if slices.ContainsFunc(other.indexes, func(index uint64) bool { return index <= a.Applied && !a.History.Covers(index) }) {
		a.group.loop.turn.Lock()
		defer a.group.loop.turn.Unlock()
		catch(func() { early = a.group.spotCheck(other) }) // the scrub reports damage
	}
	return cmp.Or(early, a.History.Fork(other))
}

// fingerprints are those of applied entries, by index. They never change.
type fingerprints map[uint64]uint64

// spotCheck returns the first mark of other that differs from an applied entry outside the group's
// history, or 0. So a member that has skipped Scan still notices a fork, at one read for each mark.
func (g *Group) spotCheck(other History) uint64 {
	for i, index := range other.indexes {
		if index > g.applied.index || g.history.Covers(index) {
			continue
		}
		if g.spotChecks == nil {
			g.spotChecks = fingerprints{}
		}
		if g.spotChecks[index] == 0 {
			g.spotChecks[index] = g.fingerprintAt(index)
		}
		if mine := g.spotChecks[index]; mine != 0 && mine != other.fingerprints[i] {
			return index
		}
	}
	return 0
}

// Accounts returns the accounts of all groups, by id.
func (l *Loop) Accounts() []Account {
	l.turn.Lock()
	defer l.turn.Unlock()
	all := make([]Account, len(l.groups))
	for i, g := range l.groups {
		all[i] = Account{g.ID, g.history, g.node.BasicStatus().GetTerm(), g.applied.index, g.leadership.Here, g.last, g.seats.Voters, g.target.Placement, g}
	}
	return all
}
