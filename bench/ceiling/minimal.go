package main

import (
	"encoding/binary"
	"errors"
	"os"
	"sync"

	"github.com/tidemark/tidemark/bench/load"
	"github.com/tidemark/tidemark/segment"
)

// minimal is a group commit and nothing else. Each goroutine adds its record with a checksum, and the last one
// writes and syncs them all. It has no LSNs, no index and no segments, and only the writer learns of an error.
type minimal struct {
	file *os.File
	size int64

	mu         sync.Mutex
	goroutines int // 0: the turn has ended
	missing    int
	group      []byte
	synced     chan struct{}
	off        int64
}

// newMinimal writes the whole file once, so that no later sync allocates blocks.
func newMinimal(path string, size int64) (*minimal, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 64<<10) // as the log writes them, since that shapes the page cache
	for off := int64(0); err == nil && off < size; off += int64(len(zeros)) {
		_, err = file.Write(zeros)
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &minimal{file: file, size: size}, nil
}

func (m *minimal) begin(goroutines int) {
	m.goroutines = goroutines
	m.nextGroup()
}

func (m *minimal) nextGroup() {
	m.missing = m.goroutines
	m.group = m.group[:0]
	m.synced = make(chan struct{})
}

func (m *minimal) append(record []byte) error {
	checksum := segment.Hash(record)
	m.mu.Lock()
	m.group = binary.LittleEndian.AppendUint64(m.group, checksum)
	m.group = append(m.group, record...)
	m.missing--
	synced := m.synced
	if m.missing > 0 || m.goroutines == 0 {
		m.mu.Unlock()
		<-synced
		return nil
	}
	err := m.write()
	m.nextGroup()
	m.mu.Unlock()
	close(synced)
	return err
}

func (m *minimal) write() error {
	if m.off+int64(len(m.group)) > m.size {
		m.off = 0
	}
	if _, err := m.file.WriteAt(m.group, m.off); err != nil {
		return err
	}
	m.off += int64(len(m.group))
	return load.SyncData(m.file)
}

// end gives up the last group, which may never be complete.
func (m *minimal) end() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.goroutines = 0
	close(m.synced)
	return nil
}
