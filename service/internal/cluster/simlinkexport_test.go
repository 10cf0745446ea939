package cluster

import (
	"slices"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// Backlog lets the links of the simulation order their messages as a connection does.
type Backlog struct{ backlog }

func (b *Backlog) Held() int { return b.held }

// Add takes the bulk messages of a packet, and returns the others.
func (b *Backlog) Add(p engine.Packet) engine.Packet {
	if !b.accepts(p.Hello) {
		b.backlog = backlog{}
	}
	b.add(p)
	p.Messages = slices.DeleteFunc(slices.Clone(p.Messages), func(m engine.Message) bool { return laneOf(m) == bulk })
	return p
}

// Next removes about limit bytes. It returns their number, and the messages that they complete.
func (b *Backlog) Next(limit int) (size int, p engine.Packet) {
	p.Hello = b.hello
	for size < limit && !b.isEmpty() {
		part, err := b.next(limit)
		if err != nil {
			panic(err)
		}
		size += part.size
		if part.last {
			p.Messages = append(p.Messages, part.message)
		}
	}
	return size, p
}
