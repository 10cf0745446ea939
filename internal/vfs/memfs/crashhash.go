package memfs

import (
	"encoding/binary"
	"maps"
	"path/filepath"
	"sync"
)

// hasher is the cache of [State.Hash].
type hasher struct {
	mu    sync.Mutex
	names map[uint64][]named           // by a hash of the picks for names
	files map[*inode]map[uint64]uint64 // hashes of contents, by a hash of the picks for the file
	key   []byte
	data  []byte
}

// named is a name after the crash. If ino is nil, it is that of a directory.
type named struct {
	sum uint64 // hash of the path
	ino *inode
}

// Hash returns the [Mem.Hash] of the Image with these picks. It is much faster than Image if most
// picks are the same as in earlier calls.
func (s *State) Hash(picks []int) uint64 {
	s.init()
	s.check(picks)
	s.hasher.mu.Lock()
	defer s.hasher.mu.Unlock()
	var sum uint64
	for _, n := range s.named(picks) {
		h := n.sum
		if n.ino != nil {
			h = mix(h^s.fileHash(n.ino, picks), hashKey)
		}
		sum += h
	}
	return sum
}

// named returns the names after the crash. Requires hasher.mu.
func (s *State) named(picks []int) []named {
	key := s.hasher.key[:0]
	for i := range picks {
		if s.choices[i].What == "entry" {
			key = append(key, byte(picks[i]))
		}
	}
	s.hasher.key = key
	of := hash(0, key)
	list, ok := s.hasher.names[of]
	if !ok {
		for path, e := range s.roots {
			list = s.namedIn(path, e, picks, list)
		}
		if s.hasher.names == nil {
			s.hasher.names, s.hasher.files = map[uint64][]named{}, map[*inode]map[uint64]uint64{}
		}
		s.hasher.names[of] = list
	}
	return list
}

// namedIn appends the names in and below a directory after the crash.
func (s *State) namedIn(path string, e *entries, picks []int, list []named) []named {
	for name, n := range s.namesLeft(e, picks) {
		full := filepath.Join(path, name)
		list = append(list, named{hash(hashKey, []byte(filepath.ToSlash(full))), n.file})
		if n.dir != nil {
			list = s.namedIn(full, n.dir, picks, list)
		}
	}
	return list
}

// namesLeft returns the names in a directory after the crash.
func (s *State) namesLeft(e *entries, picks []int) names {
	d := names{}
	maps.Copy(d, s.dirs[e].durable)
	for k, i := range s.byDir[e] {
		if s.keeps(i, picks) {
			s.dirs[e].changes[k].apply(e, d)
		}
	}
	return d
}

// fileHash returns the hash of the content of a file after the crash. Requires hasher.mu.
func (s *State) fileHash(ino *inode, picks []int) uint64 {
	picked := s.byFile[ino]
	if len(picked) == 0 {
		_, sum := s.files[ino].content()
		return sum
	}
	key := s.hasher.key[:0]
	for _, i := range picked {
		key = binary.AppendUvarint(key, uint64(picks[i]))
	}
	s.hasher.key = key
	of := hash(0, key)
	sums := s.hasher.files[ino]
	if sums == nil {
		sums = map[uint64]uint64{}
		s.hasher.files[ino] = sums
	}
	sum, ok := sums[of]
	if !ok {
		s.hasher.data = s.fileLeft(ino, picks, s.hasher.data[:0])
		sum = hash(0, s.hasher.data)
		sums[of] = sum
	}
	return sum
}

// fileLeft appends the content of a file after the crash to buf.
func (s *State) fileLeft(ino *inode, picks []int, buf []byte) []byte {
	f := s.files[ino]
	base, _ := f.content()
	size := f.sizes[0].bytes
	for _, i := range s.byFile[ino] {
		if c := &s.choices[i]; c.What == "size" {
			size = c.sizes[picks[i]].bytes
		}
	}
	data := append(buf, base[:size]...)
	for _, i := range s.byFile[ino] {
		if c := &s.choices[i]; c.What == "block" && picks[i] > 0 && c.Off < size {
			c.fill(data[c.Off:min(c.Off+s.unit, size)], picks[i], s.stale)
		}
	}
	return data
}
