package raft

import "slices"

// outbox collects the messages of all groups, so that each member gets them in one batch.
type outbox struct {
	send    func(to uint64, messages []Message)
	batches []batch
}

type batch struct {
	member   uint64
	messages []Message
}

func (o *outbox) add(m Message) {
	member := MemberOf(m.GetTo())
	i := slices.IndexFunc(o.batches, func(b batch) bool { return b.member == member })
	if i < 0 {
		i = len(o.batches)
		o.batches = append(o.batches, batch{member: member})
	}
	o.batches[i].messages = append(o.batches[i].messages, m)
}

// flush sends all batches. It does not reuse their slices, so send may keep them.
func (o *outbox) flush() {
	for _, b := range o.batches {
		o.send(b.member, b.messages)
	}
	clear(o.batches)
	o.batches = o.batches[:0]
}
