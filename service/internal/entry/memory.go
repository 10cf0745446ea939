package entry

import (
	"math/bits"
	"sync"
	"weak"
)

// Sizes, in bytes.
const (
	leastScratch   = 64 << 10
	largestScratch = MaxKafkaExpanded + 2*zstdBlock // the block that exceeds the limit still fits
	decoderState   = 64 << 10
	encoderState   = 1 << 20
)

// ExpansionCost returns the bytes of memory that a walk over the records of e takes, beside the
// payload and the decoded records. It is 0 without compression. It expands nothing, and also holds
// for a payload that lies about its size.
func ExpansionCost(e Entry) int {
	switch c := KafkaCompression(e.Payload); {
	case e.Codec == Kafka && c != None:
		src := e.Payload[atRecords:]
		bound := c.kafkaBound(src)
		cost := decoderState + scratchSize(bound)
		if c == LZ4 {
			cost += 2 * lz4BlockSize(src) // the reader's own buffers
		} else if c == Zstd && bound == MaxKafkaExpanded {
			cost += largestScratch * 4 / 3 // the decoder outgrows the buffer once, before it gives up
		}
		return cost
	case e.Codec == Protobuf && e.Compression != None && len(e.Payload) >= sizePrefix:
		return decoderState + scratchSize(int(min(le.Uint32(e.Payload), maxCompacted)))
	}
	return 0
}

// CompressionCost returns about the bytes of memory that it takes to compress size bytes.
func CompressionCost(size int) int { return encoderState + 2*size }

// scratch is the memory for one decompressed batch. It never grows.
type scratch struct{ data []byte }

var scratches [32]pool[scratch] // by the number of bits in the capacity

func scratchSize(size int) int {
	if size > MaxKafkaExpanded/2 {
		return largestScratch
	}
	return 1 << bits.Len(uint(max(size, leastScratch)-1))
}

// newScratch returns an empty buffer with the capacity scratchSize(size).
func newScratch(size int) *scratch {
	size = scratchSize(size)
	s := scratches[bits.Len(uint(size))].get(func() *scratch { return &scratch{make([]byte, 0, size)} })
	s.data = s.data[:0]
	return s
}

func (s *scratch) recycle() { scratches[bits.Len(uint(cap(s.data)))].put(s) }

// pool has idle values until the next garbage collection. A sync.Pool would keep one for each
// processor, however few are in use at a time.
type pool[T any] struct {
	mu   sync.Mutex
	idle []weak.Pointer[T]
}

// get returns an idle value, or else a fresh one.
func (p *pool[T]) get(fresh func() *T) (v *T) {
	p.mu.Lock()
	for last := len(p.idle) - 1; last >= 0 && v == nil; last-- {
		v = p.idle[last].Value()
		p.idle = p.idle[:last]
	}
	p.mu.Unlock()
	if v == nil {
		return fresh()
	}
	return v
}

func (p *pool[T]) put(v *T) {
	idle := weak.Make(v)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, idle)
}
