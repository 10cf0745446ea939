// Package codectest has a compressor and keys for the tests of the core, which must not import
// adapter/compress.
package codectest

import (
	"errors"
	"sync"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
)

// Runs is a [codec.Compressor] that calls itself S2. It stores each run of a byte as a count and that
// byte.
type Runs struct{}

// Method returns S2.
func (Runs) Method() segment.Codec { return segment.CodecS2 }

// Compress appends the runs of src to dst.
func (Runs) Compress(dst, src []byte) []byte {
	for len(src) > 0 {
		n := 1
		for n < min(len(src), 255) && src[n] == src[0] {
			n++
		}
		dst, src = append(dst, byte(n), src[0]), src[n:]
	}
	return dst
}

// Decompress fills dst with the runs in src.
func (Runs) Decompress(_ segment.Codec, dst, src []byte) error {
	for ; len(src) >= 2 && int(src[0]) <= len(dst); src = src[2:] {
		for i := range src[0] {
			dst[i] = src[1]
		}
		dst = dst[src[0]:]
	}
	if len(dst)+len(src) > 0 {
		return errors.New("the runs have another size")
	}
	return nil
}

// Keys is a list of keys that a test may change. A key is a number, and then zeros.
type Keys struct {
	mu    sync.Mutex
	list  []codec.Key
	calls int
}

// NewKeys returns a list with these keys.
func NewKeys(numbers ...byte) *Keys {
	k := new(Keys)
	k.Set(numbers...)
	return k
}

// Set replaces the keys.
func (k *Keys) Set(numbers ...byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list = nil
	for _, n := range numbers {
		k.list = append(k.list, codec.Key{n})
	}
}

// Get is for CodecOptions.Keys.
func (k *Keys) Get() ([]codec.Key, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calls++
	return k.list, nil
}

// Calls returns how often Get was called.
func (k *Keys) Calls() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.calls
}
