package memfs

import (
	"encoding/binary"
	"maps"
	"math/bits"
	"path/filepath"
)

// Clone returns a copy of the file system with the same names, ids, links and contents. In the copy
// nothing is open or locked, and there is no limit. The two share contents until one of them
// changes them.
func (m *Mem) Clone() *Mem {
	m.mu.RLock()
	defer m.mu.RUnlock()
	clone := NewMem()
	clone.zeros, clone.disk.copies = m.zeros, m.disk.copies
	copies := map[*inode]*inode{}
	for path, dir := range m.dirs {
		d := maps.Clone(dir)
		clone.dirs[path] = d
		for name, ino := range d {
			if ino == nil {
				continue
			}
			if copies[ino] == nil {
				copies[ino] = ino.clone(&clone.disk)
			}
			copies[ino].links++
			d[name] = copies[ino]
		}
	}
	return clone
}

func (ino *inode) clone(d *disk) *inode {
	ino.mu.Lock()
	defer ino.mu.Unlock()
	ino.shared = true
	d.used += ino.length()
	c := &inode{disk: d, id: ino.id}
	c.blocks.held = ino.length()
	c.data, c.shared, c.sum, c.summed = ino.flat(), true, ino.sum, ino.summed
	return c
}

// Hash returns a hash of all names, sizes and contents. It is the same in every process and
// release. It does not depend on which names are links of one file. Hashes of unchanged files are
// cached.
func (m *Mem) Hash() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var sum uint64 // a sum, since the order of a map changes
	for path, dir := range m.dirs {
		for name, ino := range dir {
			h := hash(hashKey, []byte(filepath.ToSlash(filepath.Join(path, name))))
			if ino != nil {
				h = mix(h^ino.hash(), hashKey)
			}
			sum += h
		}
	}
	return sum
}

func (ino *inode) hash() uint64 {
	ino.mu.Lock()
	defer ino.mu.Unlock()
	if !ino.summed {
		ino.sum, ino.summed = hash(0, ino.flat()), true
	}
	return ino.sum
}

// Odd numbers with evenly spread bits: the golden ratio and the fractions of square
// roots of primes.
const (
	hashKey  = 0x9e3779b97f4a7c15
	hashKey0 = 0x6a09e667f3bcc909
	hashKey1 = 0xbb67ae8584caa73b
	hashKey2 = 0x3c6ef372fe94f82b
	hashKey3 = 0xa54ff53a5f1d36f1
)

// hash is a hash of p in two lanes of folded multiplications, as in wyhash.
func hash(seed uint64, p []byte) uint64 {
	n := uint64(len(p))
	a, b := seed^hashKey, seed^hashKey1 // unlike in hashLanes: a factor of 0 would lose the rest
	for len(p) >= 32 {
		a, b = hashLanes(a, b, (*[32]byte)(p))
		p = p[32:]
	}
	if len(p) > 0 {
		var rest [32]byte
		copy(rest[:], p)
		a, b = hashLanes(a, b, &rest)
	}
	return mix(mix(a^n, hashKey0^b), hashKey)
}

func hashLanes(a, b uint64, p *[32]byte) (uint64, uint64) {
	le := binary.LittleEndian
	a = mix(le.Uint64(p[0:])^hashKey0^a, le.Uint64(p[8:])^hashKey1)
	b = mix(le.Uint64(p[16:])^hashKey2^b, le.Uint64(p[24:])^hashKey3)
	return a, b
}

// mix folds the product of a and b.
func mix(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}
