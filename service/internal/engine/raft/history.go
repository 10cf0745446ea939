package raft

import (
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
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

type mark struct{ index, fingerprint uint64 }

func (m mark) isRaftsOwn() bool { return m.fingerprint&1 == 1 }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// fingerprint returns a number that is equal on all members that have the entry. It is never 0,
// and it is odd for raft's own entries. It is stored, so it must never change.
func fingerprint(e entry.Entry) uint64 {
	var own uint64
	if isRaftsOwnKind(e.Kind) {
		own = 1
		// Each member gives these their offset and their time by itself.
		e.Base = 0
		e.Time = 0
	}
	sum := uint64(crc32.Checksum(e.Payload, castagnoli))
	for _, n := range [...]uint64{uint64(e.Kind), e.Term, e.Base, uint64(e.Time), e.Producer.ID} {
		sum = (sum ^ n) * 0x9e3779b97f4a7c15
		sum ^= sum >> 32
	}
	return sum<<2 | 2 | own
}

// note adds the next entry. After a gap, the history begins again.
func (h *History) note(index uint64, e entry.Entry) {
	own := isRaftsOwnKind(e.Kind)
	if index != h.last+1 {
		*h = History{after: index}
		if own { // for any other entry, only the one before it could tell whether it is a mark
			h.after--
		}
	}
	h.last = index
	if newest := h.newest(); own || newest.index == index-1 && newest.isRaftsOwn() {
		h.indexes = append(slices.Clip(h.indexes), index)
		h.fingerprints = append(slices.Clip(h.fingerprints), fingerprint(e))
	}
	if len(h.indexes) > maxMarks {
		h.after = h.indexes[0]
		h.indexes = h.indexes[1:]
		h.fingerprints = h.fingerprints[1:]
	}
}

// newest returns the last mark, or the zero value.
func (h History) newest() mark {
	if n := len(h.indexes); n > 0 {
		return mark{h.indexes[n-1], h.fingerprints[n-1]}
	}
	return mark{}
}

// within returns the part of h with after < index <= last.
func (h History) within(after, last uint64) History {
	after = max(after, h.after)
	last = min(last, h.last)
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
	a := h.within(other.after, other.last)
	b := other.within(h.after, h.last)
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
	field := &pb.SnapshotHistory{History: h.Message()}
	state, _ = proto.MarshalOptions{}.MarshalAppend(slices.Clip(state), field) // it has only numbers
	return state
}

// historyIn returns the history in the state of a snapshot, which may have none.
func historyIn(state []byte) History {
	var found pb.SnapshotHistory
	err := proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(state, &found)
	if err != nil {
		return History{} // the machine reports that
	}
	return HistoryOf(found.History)
}
