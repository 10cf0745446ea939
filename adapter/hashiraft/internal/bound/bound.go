// Package bound lets an import use the stores and callbacks of its caller only until that has left. The import itself may
// still wait for the disk then.
package bound

import (
	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/wal"
)

// Dir is the directory of a new store.
type Dir struct {
	FS   wal.FS
	Path string
}

// Source has the methods of Store that an import calls.
type Source struct {
	Caller *detach.Caller
	Store  interface {
		raft.LogStore
		raft.StableStore
	}
}

func (s Source) FirstIndex() (uint64, error) { return detach.Get(s.Caller, s.Store.FirstIndex) }

func (s Source) LastIndex() (uint64, error) { return detach.Get(s.Caller, s.Store.LastIndex) }

func (s Source) GetLog(index uint64, e *raft.Log) error {
	return s.Caller.Do(func() error { return s.Store.GetLog(index, e) })
}

func (s Source) Get(key []byte) ([]byte, error) {
	return detach.Get(s.Caller, func() ([]byte, error) { return s.Store.Get(key) })
}

func (s Source) GetUint64(key []byte) (uint64, error) {
	return detach.Get(s.Caller, func() (uint64, error) { return s.Store.GetUint64(key) })
}

// Snapshots binds List of store, which may be nil. An import calls no other method.
func Snapshots(c *detach.Caller, store raft.SnapshotStore) raft.SnapshotStore {
	if store == nil {
		return nil
	}
	return snapshots{store, c}
}

type snapshots struct {
	raft.SnapshotStore
	caller *detach.Caller
}

func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	return detach.Get(s.caller, s.SnapshotStore.List)
}

// Progress binds report, which may be nil.
func Progress(c *detach.Caller, report func(step string, done, total uint64)) func(step string, done, total uint64) {
	if report == nil {
		return nil
	}
	return func(step string, done, total uint64) { c.Notify(func() { report(step, done, total) }) }
}
