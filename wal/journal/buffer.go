package journal

import (
	"math/bits"
	"sync"
)

// buffer has adjacent bytes of a segment. All segments share the memory, since a busy one fills and empties its buffer
// many times a second. So no slice of Data may outlive the next change. The zero value is empty.
type buffer struct {
	extent
	memory *[]byte // of Data; nil if that is nil
}

// memories has a pool for each power of two.
var memories [bits.UintSize]sync.Pool

// write writes p at off. The buffer must be empty, or join off.
func (b *buffer) write(p []byte, off int64) {
	if b.Data == nil {
		b.Off = off
	}
	if size := int(off-b.Off) + len(p); size > cap(b.Data) {
		b.move(b.extent, size)
	}
	b.Write(p, off)
}

// move makes a copy of e the content of b, with room for size bytes. e may be a part of b.
func (b *buffer) move(e extent, size int) {
	old := b.memory
	*b = buffer{}
	if size > 0 {
		b.memory = takeMemory(size)
		b.extent = extent{Off: e.Off, Data: append(*b.memory, e.Data...)}
	}
	if old != nil {
		memories[classOf(cap(*old))].Put(old)
	}
}

func takeMemory(size int) *[]byte {
	if memory, ok := memories[classOf(size)].Get().(*[]byte); ok {
		return memory
	}
	memory := make([]byte, 0, 1<<classOf(size))
	return &memory
}

func classOf(size int) int { return bits.Len(uint(size - 1)) }
