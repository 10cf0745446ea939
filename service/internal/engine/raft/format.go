package raft

import (
	"bytes"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// format stores a raft entry as an entry of package entry. The storage gets only entries that
// raftLog.append has returned, whose data is the record.
type format struct{}

func (format) Append(dst []byte, e *raftpb.Entry) []byte { return append(dst, e.GetData()...) }

func (format) Entry(index uint64, record []byte) (*raftpb.Entry, error) {
	stored, err := entry.Decode(record)
	if err != nil {
		return nil, err
	}
	e := &raftpb.Entry{Index: &index, Term: new(stored.Term)}
	switch stored.Kind {
	case entry.KindNoop:
	case entry.KindConf:
		e.Type = raftpb.EntryConfChangeV2.Enum()
		e.Data = bytes.Clone(stored.Payload)
	default:
		e.Data = bytes.Clone(record)
	}
	return e, nil
}

// isRaftsOwn reports whether raft has made e: a no-op, or a change of the configuration. It then has no header.
func isRaftsOwn(e *raftpb.Entry) bool {
	return e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0
}

func isRaftsOwnKind(k entry.Kind) bool { return k == entry.KindNoop || k == entry.KindConf }

// decode returns e as it is stored after an entry with that header.
func decode(e *raftpb.Entry, previous entry.Header) (entry.Entry, error) {
	if !isRaftsOwn(e) {
		decoded, err := entry.Decode(e.GetData())
		decoded.Term = e.GetTerm()
		return decoded, err
	}
	h := entry.Header{
		Kind:    entry.KindNoop,
		Term:    e.GetTerm(),
		Base:    previous.Next(),
		Time:    previous.Time,
		MaxTime: previous.MaxTime,
	}
	if e.GetType() != raftpb.EntryNormal {
		h.Kind = entry.KindConf
	}
	return entry.Entry{Header: h, Payload: e.GetData()}, nil
}

// payloadBytes returns the size of the entries with records and commands. No limit counts the other
// entries, since elections, trims and the ends of transactions need them.
func payloadBytes(entries []*raftpb.Entry) (size int64) {
	for _, e := range entries {
		if isRaftsOwn(e) {
			continue
		}
		if decoded, err := entry.Decode(e.GetData()); err == nil && decoded.Kind != entry.KindTrim && decoded.Kind != entry.KindMarker {
			size += int64(len(e.GetData()))
		}
	}
	return size
}
