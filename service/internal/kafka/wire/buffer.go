package wire

import (
	"math/bits"
	"sync"
)

// Buffer is a slice that can be reused.
type Buffer struct{ Bytes []byte }

// buffers has one pool for each power of two, up to 8 MiB. A buffer counts against a budget with
// its capacity, so a small message must not get a large buffer.
var buffers [24]sync.Pool

// NewBuffer returns an empty buffer for about size bytes. Its capacity is below 4*size, and may be 0.
func NewBuffer(size int) *Buffer {
	class := bits.Len(uint(size))
	for _, class := range []int{class + 1, class} {
		if class < len(buffers) {
			if b, ok := buffers[class].Get().(*Buffer); ok {
				return b
			}
		}
	}
	return new(Buffer)
}

// Recycle gives b to a later caller of NewBuffer. Nothing may use its bytes afterwards.
func (b *Buffer) Recycle() {
	if class := bits.Len(uint(cap(b.Bytes))); class < len(buffers) {
		b.Bytes = b.Bytes[:0]
		buffers[class].Put(b)
	}
}
