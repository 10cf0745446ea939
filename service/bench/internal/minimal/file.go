package main

import (
	"log"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
)

// zeroed is the bytes at the start of the file that are written ahead. Their syncs need not allocate blocks.
// They last for the closed loops of a usual run. A pipelined load would lose more by zeros than it gains.
const zeroed = 256 << 20

// groupFile is a file with a group commit.
type groupFile struct {
	due chan struct{} // holds one if the group has bytes

	mu      sync.Mutex
	group   []byte
	durable chan struct{} // is closed after the sync of group
}

func createGroupFile(path string) (*groupFile, error) {
	file, err := vfs.OS().Create(path)
	if err != nil {
		return nil, err
	}
	if _, err := file.Zero(0, zeroed); err != nil {
		return nil, err
	}
	if err := file.Sync(); err != nil {
		return nil, err
	}
	file.SyncsFollow()
	f := &groupFile{due: make(chan struct{}, 1), durable: make(chan struct{})}
	go func() { log.Fatal(f.commit(file)) }()
	return f, nil
}

// append copies p, and returns a channel that is closed once p is durable.
func (f *groupFile) append(p []byte) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.group) == 0 {
		f.due <- struct{}{}
	}
	f.group = append(f.group, p...)
	return f.durable
}

// commit writes and syncs one group after the other, until that fails.
func (f *groupFile) commit(file vfs.File) error {
	var group []byte
	for off := int64(0); ; off += int64(len(group)) {
		<-f.due
		f.mu.Lock()
		group, f.group = f.group, group[:0]
		durable := f.durable
		f.durable = make(chan struct{})
		f.mu.Unlock()

		if _, err := file.WriteAt(group, off); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		close(durable)
	}
}
