package main

import (
	"encoding/binary"
	"errors"
	"sync"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/wal"
)

// minimal does only the work that etcdraft.Groups cannot avoid. It is for one writer.
//
//   - The API: the updates come in a map. Each group has a lock, since raft reads it meanwhile.
//   - The promises: a wrong update changes no group. Readers see only durable state, and can find each entry.
//   - The format: a save is an op with the meta and one with the entry. A recap repeats both without the data.
//
// It has no queues, writes no snapshots, pads or index, and never compacts.
type minimal struct {
	*wal.Log
	groups  []minimalGroup
	updates map[*minimalGroup]etcdraft.Update

	// The memory of a step.
	changes             []minimalChange
	batch               wal.Batch
	body, record, recap []byte
}

type minimalGroup struct {
	sync.Mutex
	id        uint64
	durable   numbers
	positions []wal.LSN
}

type minimalChange struct {
	group *minimalGroup
	after numbers
}

// numbers is the part of a meta that a save changes.
type numbers struct{ term, vote, commit, last, lastTerm uint64 }

// restOfMeta stands for the other fields, which take at least so many bytes.
var restOfMeta [28]byte

func openMinimal(dir string, groups int) (stepper, error) {
	l, err := wal.Open(dir, nil)
	m := &minimal{Log: l, groups: make([]minimalGroup, groups), updates: map[*minimalGroup]etcdraft.Update{}}
	for i := range m.groups {
		m.groups[i].id = uint64(i + 1)
	}
	return m, err
}

func (m *minimal) step(saves []save) error {
	clear(m.updates)
	for _, s := range saves {
		m.updates[&m.groups[s.group]] = s.update()
	}
	m.batch.Reset()
	m.changes = m.changes[:0]
	m.recap = m.recap[:0]
	for g, u := range m.updates {
		if err := m.encode(g, &u); err != nil {
			return err
		}
	}
	m.batch.Add(m.recap)
	first, err := m.AppendBatch(&m.batch)
	if err != nil {
		return err
	}
	for i, c := range m.changes {
		c.group.Lock()
		c.group.durable = c.after
		c.group.positions = append(c.group.positions, first+wal.LSN(2*i+1))
		c.group.Unlock()
	}
	return nil
}

func (m *minimal) encode(g *minimalGroup, u *etcdraft.Update) error {
	g.Lock()
	before := g.durable
	g.Unlock()
	e, hard := u.Entries[0], u.HardState
	n := numbers{hard.GetTerm(), hard.GetVote(), hard.GetCommit(), e.GetIndex(), e.GetTerm()}
	if n.last != before.last+1 || n.term < before.term || n.commit < before.commit {
		return errors.New("an update does not follow the one before")
	}
	m.changes = append(m.changes, minimalChange{g, n})

	m.body = appendVarints(append(m.body[:0], restOfMeta[:]...), n.term, n.vote, n.commit, n.last, n.lastTerm)
	m.add(&streamop.Op{Kind: streamop.Meta, Stream: g.id, Body: m.body})
	const termTag, indexTag, dataTag = 2 << 3, 3 << 3, 4<<3 | 2
	m.body = append(appendVarints(m.body[:0], termTag, n.lastTerm, indexTag, n.last, dataTag, uint64(len(e.Data))), e.Data...)
	m.add(&streamop.Op{Kind: streamop.Append, Stream: g.id, LSN: wal.LSN(n.last), Body: m.body})
	return nil
}

func (m *minimal) add(o *streamop.Op) {
	m.record = append(o.AppendHeader(m.record[:0]), o.Body...)
	m.batch.Add(m.record)
	m.recap = o.AppendBrief(m.recap)
}

func appendVarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (*minimal) settle() error { return nil }
