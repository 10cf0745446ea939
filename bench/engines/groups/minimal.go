package main

import (
	"encoding/binary"
	"errors"
	"strconv"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// minimal does only the work that etcdraft.Groups cannot avoid on a wal.Log. It is for one writer.
//
//   - The API: the updates come in a map. Each group has a lock, since raft reads it meanwhile.
//   - The promises: a wrong update changes no group. Readers see only durable state, and can find each entry.
//   - The format: etcdraft opens the result. A save is an op with the meta and one with the entry. After each
//     MiB, a recap repeats the ops without the data.
//
// A snapshot and its compaction are part of their save, as in Pebble. So they need no goroutine and no sync.
// It has no queues. It writes no index and drops no segment: in a short round, each still has live entries.
type minimal struct {
	*wal.Log
	groups  []minimalGroup
	updates map[*minimalGroup]etcdraft.Update

	root     streamop.Root
	next     wal.LSN // the position of the next op
	recap    []byte  // the ops from root.Covered on
	recapDue int     // after so many more bytes

	// The memory of a step.
	changes []minimalChange
	batch   wal.Batch
	record  []byte
}

type minimalGroup struct {
	id      uint64
	compact uint64 // as in the save of this step

	sync.Mutex
	durable   minimalState
	positions []wal.LSN
}

type minimalChange struct {
	group    *minimalGroup
	after    minimalState
	data     []byte
	position wal.LSN
}

// minimalState is the part of a meta that this load changes. All its entries have one term.
type minimalState struct {
	term, vote, commit, compacted, last uint64
	snapshot                            []byte
}

const recapEvery = 1 << 20 // bytes

var (
	pad               [4 << 10]byte
	encodedMembers, _ = proto.Marshal(members)
)

func openMinimal(dir string, groups int) (stepper, error) {
	l, err := wal.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	m := &minimal{
		Log: l, groups: make([]minimalGroup, groups), updates: map[*minimalGroup]etcdraft.Update{},
		root: streamop.Root{Start: 1, Covered: 1, Next: uint64(groups + 1)}, next: 1, recapDue: recapEvery,
	}
	for i := range m.groups {
		g := &m.groups[i]
		g.id = uint64(i + 1)
		body := streamop.Description{Name: strconv.Itoa(i), Meta: g.durable.appendMeta(nil, g.id)}
		m.add(streamop.Op{Kind: streamop.Describe, Stream: g.id, LSN: 1, Arg: 1}, body.Append)
	}
	m.batch.SetMeta(m.root.Append(nil))
	if _, err := l.AppendBatch(&m.batch); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return m, nil
}

func (m *minimal) step(saves []save) error {
	clear(m.updates)
	for _, s := range saves {
		g := &m.groups[s.group]
		g.compact = s.compact
		m.updates[g] = s.update()
	}
	m.changes = m.changes[:0]
	for g, u := range m.updates {
		if err := m.plan(g, &u); err != nil {
			return err
		}
	}
	m.batch.Reset()
	if m.recapDue <= 0 {
		m.addRecap()
	}
	for i := range m.changes {
		m.encode(&m.changes[i])
	}
	m.recapDue -= m.batch.Size()
	if _, err := m.AppendBatch(&m.batch); err != nil {
		return err
	}
	for i := range m.changes {
		m.changes[i].show()
	}
	return nil
}

func (m *minimal) plan(g *minimalGroup, u *etcdraft.Update) (err error) {
	st, e, hard := g.durable, u.Entries[0], u.HardState // only this goroutine changes g
	if e.GetIndex() != st.last+1 || hard.GetTerm() < st.term || hard.GetCommit() < st.commit {
		return errors.New("an update does not follow the one before")
	}
	st = minimalState{hard.GetTerm(), hard.GetVote(), hard.GetCommit(), st.compacted, e.GetIndex(), st.snapshot}
	if g.compact != 0 {
		st.compacted = g.compact
		st.snapshot, err = proto.Marshal(save{entry: e, compact: g.compact}.compacted())
	}
	m.changes = append(m.changes, minimalChange{group: g, after: st, data: e.Data})
	return err
}

func (m *minimal) encode(c *minimalChange) {
	g, st := c.group, &c.after
	m.add(streamop.Op{Kind: streamop.Meta, Stream: g.id}, func(b []byte) []byte { return st.appendMeta(b, g.id) })
	c.position = m.next
	m.add(streamop.Op{Kind: streamop.Append, Stream: g.id, LSN: wal.LSN(st.last)}, func(b []byte) []byte {
		const termTag, indexTag, dataTag = 2 << 3, 3 << 3, 4<<3 | 2
		return append(appendVarints(b, termTag, st.term, indexTag, st.last, dataTag, uint64(len(c.data))), c.data...)
	})
	if g.compact != 0 {
		m.add(streamop.Op{Kind: streamop.Front, Stream: g.id, LSN: wal.LSN(g.compact + 1)}, copyOf(nil))
	}
}

// addRecap must begin a batch.
func (m *minimal) addRecap() {
	size, before := len(m.recap), m.root
	m.root.Covered = m.next
	m.add(streamop.Op{Kind: streamop.Pad}, copyOf(pad[:]))
	m.root.Recap = m.next
	m.add(streamop.Op{Kind: streamop.Recap, LSN: before.Covered, Arg: before.Recap}, copyOf(m.recap[:size]))
	m.batch.SetMeta(m.root.Append(nil))
	m.recap = append(m.recap[:0], m.recap[size:]...)
	m.recapDue = recapEvery
}

func (m *minimal) add(o streamop.Op, appendBody func([]byte) []byte) {
	header := o.AppendHeader(m.record[:0])
	m.record = appendBody(header)
	m.batch.Add(m.record)
	o.Body = m.record[len(header):]
	m.recap = o.AppendBrief(m.recap)
	m.next++
}

func (*minimal) settle() error { return nil }

// show lets readers see c.
func (c *minimalChange) show() {
	g := c.group
	g.Lock()
	defer g.Unlock()
	g.positions = append(g.positions[c.after.compacted-g.durable.compacted:], c.position)
	g.durable = c.after
}

func (st *minimalState) appendMeta(b []byte, group uint64) []byte {
	var conf []byte
	var compactedTerm uint64
	if st.compacted != 0 {
		conf = encodedMembers
		compactedTerm = st.term
	}
	b = binary.LittleEndian.AppendUint64(append(b, "etcdraft/g1\n"...), group)
	b = append(append(b, byte(len(st.snapshot))), st.snapshot...)
	b = appendVarints(b, st.term, st.vote, st.commit, st.compacted, compactedTerm,
		st.last, st.term, min(st.last, 1), st.compacted, 0, 0, uint64(len(conf)))
	return append(b, conf...)
}

func copyOf(body []byte) func([]byte) []byte {
	return func(b []byte) []byte { return append(b, body...) }
}

func appendVarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}
