package kafka

import (
	"math/bits"
	"sync"
)

// buffer is a slice that can be reused.
type buffer struct{ bytes []byte }

// buffers has one pool for each power of two, up to 8 MiB. A buffer counts against a budget with
// its capacity, so a small message must not get a large buffer.
var buffers [24]sync.Pool

// newBuffer returns an empty buffer for about size bytes. Its capacity is below 4*size, and may be 0.
func newBuffer(size int) *buffer {
	class := bits.Len(uint(size))
	for _, class := range []int{class + 1, class} {
		if class < len(buffers) {
			if b, ok := buffers[class].Get().(*buffer); ok {
				return b
			}
		}
	}
	return new(buffer)
}

func (b *buffer) recycle() {
	if class := bits.Len(uint(cap(b.bytes))); class < len(buffers) {
		b.bytes = b.bytes[:0]
		buffers[class].Put(b)
	}
}
