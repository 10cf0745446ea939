package etcdraft

import (
	"bytes"
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/wal"
)

// MaxAppState is the most bytes that [Update.AppState] may have.
const MaxAppState = 4 << 10

const (
	metaName  = "etcdraft/"
	metaLine  = metaName + "1\n"
	groupLine = metaName + "g1\n" // in the place of metaLine, for one of Groups

	// In bytes.
	maxConfState = 2 << 10                               // at least 180 members
	maxFixed     = 160                                   // either line, and all numbers and sizes
	maxMeta      = maxFixed + maxConfState + MaxAppState // without bare
	maxBare      = 255
)

// state is all that a storage knows, except for the entries and the content of the snapshot. Each
// batch has it as its meta, so it always agrees with the records.
//
// Invariant: compacted <= snapshot <= commit <= last.
type state struct {
	term, vote, commit uint64 // raft's HardState

	compacted, compactedTerm uint64 // the entry before the first one
	last, lastTerm           uint64 // the newest entry; the compacted one if there is none
	lastTermFrom             uint64 // all entries from this index on have lastTerm
	snapshot                 uint64 // its index; 0: there is none

	confChange uint64 // no later entry changes the members
	confSaved  uint64 // the commit index at the last Update.ConfState

	group uint64 // in the names of its snapshot files; 0: the storage has its own log

	// Copies of a state share these bytes, which never change.
	conf []byte // a raftpb.ConfState
	app  []byte
	bare []byte // a raftpb.SnapshotMetadata, if the snapshot has no file: see [bare]
}

// file returns the index of the snapshot file; 0: there is none.
func (st *state) file() uint64 {
	if len(st.bare) > 0 {
		return 0
	}
	return st.snapshot
}

// metaSize returns at least the number of bytes that encode appends.
func (st *state) metaSize() int64 {
	return int64(maxFixed + len(st.conf) + len(st.app) + len(st.bare))
}

func (st *state) numbers() [11]*uint64 {
	return [...]*uint64{
		&st.term, &st.vote, &st.commit, &st.compacted, &st.compactedTerm,
		&st.last, &st.lastTerm, &st.lastTermFrom, &st.snapshot, &st.confChange, &st.confSaved,
	}
}

// encode appends the meta to b: metaLine, the numbers and the size of conf as unsigned varints,
// conf, and app. In the place of metaLine, a group has groupLine, its number in 8 bytes,
// little-endian, the size of bare in one byte, and bare.
func (st *state) encode(b []byte) []byte {
	if st.group == 0 {
		b = append(b, metaLine...)
	} else {
		b = binary.LittleEndian.AppendUint64(append(b, groupLine...), st.group)
		b = append(append(b, byte(len(st.bare))), st.bare...)
	}
	for _, number := range st.numbers() {
		b = binary.AppendUvarint(b, *number)
	}
	b = binary.AppendUvarint(b, uint64(len(st.conf)))
	return append(append(b, st.conf...), st.app...)
}

// visibleMeta returns the size of the line and the numbers in meta. With these, walctl finds the
// snapshot file of an encrypted log, and needs no key.
func visibleMeta(meta []byte) int {
	st, err := decodeState(meta)
	if err != nil {
		return 0
	}
	return len(meta) - len(st.conf) - len(st.app)
}

// decodeState is the reverse of encode. The result shares the bytes of meta.
func decodeState(meta []byte) (state, error) {
	var st state
	rest, ok := bytes.CutPrefix(meta, []byte(metaLine))
	if head, isGroup := bytes.CutPrefix(meta, []byte(groupLine)); isGroup {
		rest, ok = st.decodeGroup(head), true
	}
	if !ok {
		kind := ErrForeign
		if bytes.HasPrefix(meta, []byte(metaName)) {
			kind = wal.ErrVersion
		}
		return state{}, fmt.Errorf("%w: the meta begins with %.16q, want %q or %q", kind, meta, metaLine, groupLine)
	}
	next := func() uint64 {
		number, size := binary.Uvarint(rest)
		rest, ok = rest[max(size, 0):], ok && size > 0
		return number
	}
	for _, number := range st.numbers() {
		*number = next()
	}
	size := next()
	ordered := st.compacted <= st.snapshot && st.snapshot <= st.commit && st.commit <= st.last
	if !ok || size > uint64(len(rest)) || !ordered {
		return state{}, fmt.Errorf("%w: the meta %.64q is not valid", wal.ErrCorrupt, meta)
	}
	st.conf, st.app = rest[:size], rest[size:]
	return st, nil
}

// decodeGroup sets group and bare from the start of b, and returns the rest; nil: b is too short.
func (st *state) decodeGroup(b []byte) (rest []byte) {
	const start = 8 + 1 // of bare
	if len(b) < start || len(b) < start+int(b[start-1]) {
		return nil
	}
	end := start + int(b[start-1])
	st.group, st.bare = binary.LittleEndian.Uint64(b), b[start:end]
	return b[end:]
}

// Meta is the state of a storage, as the meta of its log has it.
type Meta struct {
	Term, Vote uint64
	Commit     uint64 // a running node may know a higher one
	Compacted  uint64 // the index before the first entry. The log may still have older records
	Snapshot   uint64 // its index; 0: there is none
	Last       uint64 // the index of the newest entry
	AppState   []byte
}

// DecodeMeta decodes the result of [wal.Log.Meta], or the meta of a group's stream. It is for tools
// that open the log read-only. The result shares the memory of meta. The errors are [ErrForeign],
// [wal.ErrVersion] and [wal.ErrCorrupt]. A single storage that has saved nothing has an empty meta,
// which counts as foreign.
func DecodeMeta(meta []byte) (Meta, error) {
	st, err := decodeState(meta)
	return Meta{st.term, st.vote, st.commit, st.compacted, st.snapshot, st.last, st.app}, err
}

// install replaces all entries by a snapshot.
func (st *state) install(index, term uint64) {
	st.compacted, st.snapshot, st.commit = index, index, index
	st.last, st.lastTermFrom = index, index
	st.compactedTerm, st.lastTerm = term, term
}

// add makes e the last entry.
func (st *state) add(e *pb.Entry) {
	if e.GetTerm() != st.lastTerm || e.GetIndex() < st.lastTermFrom {
		st.lastTermFrom = e.GetIndex()
	}
	if e.GetType() != pb.EntryNormal {
		st.confChange = e.GetIndex()
	}
	st.last, st.lastTerm = e.GetIndex(), e.GetTerm()
}
