package cluster

import (
	"container/heap"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// A full backlog still takes quietBytes of each flow, in a reserve.
const (
	quietBytes   = 64 << 10
	quietReserve = 16 << 20
)

// maxPassing is the size of the largest message that passes others, in bytes.
const maxPassing = 300 << 10

// backlog has the messages that wait for a busy connection, and decides their order. It does no I/O.
// The zero value is empty.
//
// A flow is the messages of one type in one group. They keep their order. The rank of a message is the
// number of bytes that its flow has added since the oldest waiting message came, with its own.
//
// The message with the lowest rank passes the oldest one, if it is small beside that one's rank. So a quiet
// group goes first. Such messages get at most half of the bytes, and none starves. The loaded groups keep
// the order of their turns in the engine. It is the same on all links, so no follower falls behind another.
type backlog struct {
	hello *peerpb.Hello // the newest one; it holds for all messages
	held  int           // bytes of memory

	byAge   []*waiter // begins with one that waits; later ones may have left
	byRank  rankHeap  // the first waiter of each flow
	flows   map[flowID]*flow
	dropped map[uint64]uint64 // by group: the last index of its last entries, if they were dropped
	added   uint64            // messages so far
	ahead   int               // the bytes that have left by rank, less those that have left by age
}

type flowID struct {
	group uint64
	kind  raftpb.MessageType
}

type flow struct {
	id      flowID
	bytes   int     // of its messages in byAge
	waiting int     // the bytes of those that have not left
	last    *waiter // nil if none waits
}

type waiter struct {
	message    engine.Message // zero once it has left
	number     uint64
	size, rank int
	rest       []byte // of the encoded message, once a piece has left

	flow  *flow
	next  *waiter // in the flow
	place int     // in byRank
}

// part is a whole message, or a piece of one.
type part struct {
	message engine.Message
	number  uint64 // of the message
	piece   []byte // nil: the message is whole
	size    int    // about its bytes on the wire
	last    bool   // it completes the message
}

func (b *backlog) isEmpty() bool { return len(b.byAge) == 0 }

// accepts reports whether the waiting messages may travel under a hello. The receiver must not take a
// message from before a forced promotion for a later one.
func (b *backlog) accepts(h *peerpb.Hello) bool {
	old := b.hello
	return b.isEmpty() || h == old || h.ClusterId == old.ClusterId && h.From.GetId() == old.From.GetId() &&
		h.ToId == old.ToId && h.ToServerId == old.ToServerId && proto.Equal(h.Takeover, old.Takeover)
}

// add takes the bulk messages of a packet. The backlog must accept its hello.
func (b *backlog) add(p engine.Packet) {
	if b.flows == nil {
		b.flows, b.dropped = map[flowID]*flow{}, map[uint64]uint64{}
	}
	b.hello = p.Hello
	for _, m := range p.Messages {
		if laneOf(m) == bulk {
			b.addMessage(m)
		}
	}
}

func (b *backlog) addMessage(m engine.Message) {
	id := flowID{m.Group, m.GetType()}
	f := b.flows[id]
	if f == nil {
		f = &flow{id: id}
	}
	if f.last != nil && repeats(m, f.last.message) {
		return
	}
	size := wireSizeOf(m)
	fits := b.held < maxQueuedBytes || f.waiting+size <= quietBytes && b.held < maxQueuedBytes+quietReserve
	if id.kind == raftpb.MsgApp && len(m.Entries) > 0 {
		// The follower would refuse the entries after a gap.
		if last, gap := b.dropped[m.Group]; !fits || gap && last == m.GetIndex() {
			b.dropped[m.Group] = m.GetIndex() + uint64(len(m.Entries))
			return
		}
		delete(b.dropped, m.Group)
	}
	if !fits {
		return
	}

	b.added++
	b.held += sizeOf(m)
	f.bytes += size
	f.waiting += size
	w := &waiter{message: m, number: b.added, size: size, rank: f.bytes, flow: f}
	if f.last == nil {
		heap.Push(&b.byRank, w)
	} else {
		f.last.next = w
	}
	f.last = w
	b.flows[id] = f
	b.byAge = append(b.byAge, w)
}

// repeats reports whether raft has sent m only because the previous message of the flow has no answer yet.
func repeats(m, previous engine.Message) bool {
	if m.GetTo() != previous.GetTo() || m.GetTerm() != previous.GetTerm() {
		return false
	}
	return m.GetType() == raftpb.MsgSnap || m.GetType() == raftpb.MsgApp && len(m.Entries)+len(previous.Entries) == 0 &&
		m.GetIndex() == previous.GetIndex() && m.GetCommit() == previous.GetCommit()
}

// next removes a part of at most limit bytes. The backlog must not be empty.
func (b *backlog) next(limit int) (p part, err error) {
	w, sign := b.byRank[0], 1
	if b.ahead > 0 || w.size > min(b.byAge[0].rank/3, maxPassing) {
		w, sign = b.byAge[0], -1
	}
	if w.rest == nil && w.size > limit {
		if w.rest, err = appendMessage(make([]byte, 0, w.size), w.message); err != nil {
			return p, err
		}
	}
	p = part{message: w.message, number: w.number, size: w.size}
	if w.rest != nil {
		p.size = min(limit, len(w.rest))
		p.piece, w.rest = w.rest[:p.size], w.rest[p.size:]
	}
	b.ahead = max(b.ahead+sign*p.size, -maxPassing)
	p.last = len(w.rest) == 0
	if p.last {
		b.remove(w)
	}
	return p, nil
}

func (b *backlog) remove(w *waiter) {
	heap.Remove(&b.byRank, w.place)
	if w.next == nil {
		w.flow.last = nil
	} else {
		heap.Push(&b.byRank, w.next)
	}
	w.flow.waiting -= w.size
	b.held -= sizeOf(w.message)
	w.message, w.rest = engine.Message{}, nil

	for len(b.byAge) > 0 && b.byAge[0].message.Message == nil {
		oldest := b.byAge[0]
		b.byAge = b.byAge[1:]
		oldest.flow.bytes -= oldest.size
		if oldest.flow.bytes == 0 {
			delete(b.flows, oldest.flow.id)
		}
	}
	if b.isEmpty() {
		b.byAge, b.ahead = nil, 0
		clear(b.dropped)
	}
}

// wireSizeOf returns about the bytes that appendMessage adds.
func wireSizeOf(m engine.Message) int {
	size := 32 + len(m.Context) + len(m.GetSnapshot().GetData())
	for _, e := range m.Entries {
		size += 12 + len(e.GetData())
	}
	return size
}

// rankHeap implements heap.Interface.
type rankHeap []*waiter

func (h rankHeap) Len() int { return len(h) }

func (h rankHeap) Less(i, j int) bool {
	return h[i].rank < h[j].rank || h[i].rank == h[j].rank && h[i].number < h[j].number
}

func (h rankHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *rankHeap) Push(x any) {
	w := x.(*waiter)
	w.place = len(*h)
	*h = append(*h, w)
}

func (h *rankHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
