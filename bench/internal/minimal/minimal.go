// Package minimal has a group commit and nothing else. It is the ceiling of the benchmarks.
package minimal

import (
	"encoding/binary"
	"sync"

	"github.com/tidemark/tidemark/segment"
)

// Commit is told how many goroutines append. Each one adds its record with a checksum, and the last one writes and
// syncs them all. Only that one learns of an error. Nothing can read the records.
type Commit struct {
	store  store
	header int // bytes of room before the records of a group; above 0, they are drafts of package segment

	mu         sync.Mutex
	goroutines int
	waiting    int
	group      []byte
	synced     chan struct{}
}

// store makes groups durable.
type store interface {
	write(group []byte) error
	close() error
}

func newCommit(s store, header int) *Commit {
	return &Commit{store: s, header: header, group: make([]byte, header, 1<<20), synced: make(chan struct{})}
}

// Expect says that n goroutines are about to append. Each must call Leave at its end.
func (c *Commit) Expect(n int) { c.goroutines = n }

// Leave says that the caller appends no more.
func (c *Commit) Leave() error {
	c.mu.Lock()
	c.goroutines--
	if c.waiting == 0 || c.waiting < c.goroutines {
		c.mu.Unlock()
		return nil
	}
	return c.writeAndUnlock()
}

// Append returns once record is durable.
func (c *Commit) Append(record []byte) error {
	checksum := segment.Hash(record)
	c.mu.Lock()
	if c.header > 0 {
		c.group = appendDraft(c.group, record, checksum)
	} else {
		c.group = binary.LittleEndian.AppendUint64(c.group, checksum)
		c.group = append(c.group, record...)
	}
	c.waiting++
	if c.waiting >= c.goroutines {
		return c.writeAndUnlock()
	}
	synced := c.synced
	c.mu.Unlock()
	<-synced
	return nil
}

// appendDraft is [segment.AppendDraft] for a record that was hashed outside the lock.
func appendDraft(group, record []byte, hash uint64) []byte {
	group = binary.LittleEndian.AppendUint64(group, uint64(segment.TypeRecord)<<32|uint64(len(record)))
	group = binary.LittleEndian.AppendUint64(group, hash)
	group = append(group, record...)
	return append(group, make([]byte, -len(record)&7)...)
}

func (c *Commit) writeAndUnlock() error {
	err := c.store.write(c.group)
	synced := c.synced
	c.waiting = 0
	c.group = c.group[:c.header]
	c.synced = make(chan struct{})
	c.mu.Unlock()
	close(synced)
	return err
}

// Close closes the files.
func (c *Commit) Close() error { return c.store.close() }
