package compact

import (
	"crypto/rand"
	"crypto/sha256"
)

const saltSize = 16 // bytes

// keyTable has the position of the newest item of each key.
//
// It stores 128 bits of a salted SHA-256 instead of the key, so its size does not depend on the
// keys. A collision would drop a live item. An attacker cannot craft a collision without the salt.
// Among 2^32 keys, the chance of a collision is 2^-65.
type keyTable struct {
	newest map[[16]byte]uint64
	buffer []byte // the salt, and then the last key
}

func newKeyTable() *keyTable {
	t := &keyTable{newest: map[[16]byte]uint64{}, buffer: make([]byte, saltSize)}
	rand.Read(t.buffer)
	return t
}

func (t *keyTable) hash(key []byte) [16]byte {
	t.buffer = append(t.buffer[:saltSize], key...)
	sum := sha256.Sum256(t.buffer)
	return [16]byte(sum[:])
}

func (t *keyTable) add(item Item) {
	if item.Key != nil {
		t.newest[t.hash(item.Key)] = item.Position
	}
}

// replaces reports whether the table has a newer item with the key of item.
func (t *keyTable) replaces(item Item) bool {
	return item.Key != nil && t.newest[t.hash(item.Key)] > item.Position
}
