package main

import (
	"log"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/vfs"
)

// zeroed is the bytes at the start of the shared file that are written ahead. Their syncs need not allocate blocks.
// They last for the closed loops of a usual run. A pipelined load would lose more by zeros than it gains.
const zeroed = 256 << 20

// So many files of partitions are synced at a time.
const (
	urgentSyncs     = 32 // while clients wait for them
	checkpointSyncs = 2
)

// store makes requests durable, with a group commit.
type store struct {
	shared     vfs.File        // takes all requests, or is nil
	partitions *partitionFiles // or nil

	due chan struct{} // holds one if the group has requests

	mu      sync.Mutex
	group   []byte        // for shared
	durable chan struct{} // is closed after the sync of the group; nil: the group has no requests
}

// newStore takes the value of -files.
func newStore(files string) *store {
	s := &store{due: make(chan struct{}, 1), partitions: &partitionFiles{files: map[partition]*partitionFile{}}}
	switch files {
	case "one":
		s.partitions = nil
		s.shared = createShared()
		go s.commitToOneFile()
	case "journal":
		s.shared = createShared()
		go s.commitToJournal()
	case "each":
		go s.commit(func([]byte) { s.partitions.syncAll(urgentSyncs) })
	default:
		log.Fatalf("-files is %q, want one, journal or each", files)
	}
	return s
}

func createShared() vfs.File {
	file, err := vfs.OS().Create("data")
	must(err)
	_, err = file.Zero(0, zeroed)
	must(err)
	must(file.Sync())
	file.SyncsFollow()
	return file
}

// append copies the request in frame, and returns a channel that is closed once it is durable.
func (s *store) append(frame []byte, request *kmsg.ProduceRequest) <-chan struct{} {
	if s.partitions != nil {
		s.partitions.add(request)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.durable == nil {
		s.durable = make(chan struct{})
		s.due <- struct{}{}
	}
	if s.shared != nil {
		s.group = append(s.group, frame...)
	}
	return s.durable
}

// commit saves one group after the other.
func (s *store) commit(save func(group []byte)) {
	var group []byte
	for range s.due {
		s.mu.Lock()
		group, s.group = s.group, group[:0]
		durable := s.durable
		s.durable = nil
		s.mu.Unlock()

		save(group)
		close(durable)
	}
}

func (s *store) commitToOneFile() {
	var off int64
	s.commit(func(group []byte) { off = s.saveShared(group, off) })
}

// commitToJournal uses the two halves of the zeroed bytes in turn. While one fills, a checkpoint frees the other.
func (s *store) commitToJournal() {
	const half = zeroed / 2
	var start, off int64
	var checkpoint sync.WaitGroup
	s.commit(func(group []byte) {
		if off+int64(len(group)) > start+half {
			checkpoint.Wait()
			checkpoint.Go(func() { s.partitions.syncAll(checkpointSyncs) })
			start = half - start
			off = start
		}
		off = s.saveShared(group, off)
	})
}

func (s *store) saveShared(group []byte, off int64) (end int64) {
	n, err := s.shared.WriteAt(group, off)
	must(err)
	must(s.shared.Sync())
	return off + int64(n)
}
