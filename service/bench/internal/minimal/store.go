package main

import (
	"log"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
)

// zeroed is the bytes at the start of the file that are written ahead. Their syncs need not allocate blocks.
// They last for the closed loops of a usual run. A pipelined load would lose more by zeros than it gains.
const zeroed = 256 << 20

// store makes requests durable in one file, with a group commit.
type store struct {
	file vfs.File
	due  chan struct{} // holds one if the group has requests

	mu      sync.Mutex
	group   []byte
	durable chan struct{} // is closed after the sync of the group; nil: the group has no requests
}

func newStore() *store {
	file, err := vfs.OS().Create("data")
	must(err)
	_, err = file.Zero(0, zeroed)
	must(err)
	must(file.Sync())
	file.SyncsFollow()
	s := &store{file: file, due: make(chan struct{}, 1)}
	go s.commit()
	return s
}

// append copies the request in frame, and returns a channel that is closed once it is durable.
func (s *store) append(frame []byte) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.durable == nil {
		s.durable = make(chan struct{})
		s.due <- struct{}{}
	}
	s.group = append(s.group, frame...)
	return s.durable
}

// commit saves one group after the other.
func (s *store) commit() {
	var group []byte
	var off int64
	for range s.due {
		s.mu.Lock()
		group, s.group = s.group, group[:0]
		durable := s.durable
		s.durable = nil
		s.mu.Unlock()

		n, err := s.file.WriteAt(group, off)
		must(err)
		must(s.file.Sync())
		off += int64(n)
		close(durable)
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
