package cluster

import (
	"fmt"
	"io"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// errOutdated ends a connection, so that both sides drop its unfinished messages. It counts as a hang-up.
var errOutdated = fmt.Errorf("the waiting messages are for an earlier cluster or server: %w", io.EOF)

// outlet is the sending side of one connection. Bulk messages that do not fit in its window wait in its backlog.
type outlet struct {
	frames  packetWriter
	window  window
	backlog backlog
}

// send takes packets, and makes about one write. It reports whether it could write more at once.
func (o *outlet) send(packets []engine.Packet) (more bool, err error) {
	if o.frames.lane == urgent {
		return false, o.frames.write(packets)
	}
	room, largest := o.window.room()
	if size := bulkSizeOf(packets); o.backlog.isEmpty() && size <= room {
		if err := o.frames.addPackets(packets); err != nil {
			return false, err
		}
		return false, o.flush(size)
	}

	for _, p := range packets {
		if !o.backlog.accepts(p.Hello) {
			return false, errOutdated
		}
		o.backlog.add(p)
	}
	if o.backlog.isEmpty() {
		return false, o.flush(0)
	}
	if err := o.frames.addHello(o.backlog.hello); err != nil { // the acceptor is silent until it has one
		return false, err
	}
	size := 0
	for size < min(room, largest, writeSize) && !o.backlog.isEmpty() {
		p, err := o.backlog.next(largest)
		if err == nil {
			err = o.frames.addPart(p)
		}
		if err != nil {
			return false, err
		}
		size += p.size
	}
	return size > 0 && !o.backlog.isEmpty(), o.flush(size)
}

// flush writes the frames, which have messages of that size.
func (o *outlet) flush(size int) error {
	if o.window.send(size, time.Now()) {
		if err := o.frames.addFrame(kindMark, nil); err != nil {
			return err
		}
	}
	return o.frames.flush()
}

func bulkSizeOf(packets []engine.Packet) (size int) {
	for _, p := range packets {
		for _, m := range p.Messages {
			if laneOf(m) == bulk {
				size += wireSizeOf(m)
			}
		}
	}
	return size
}
