package raft

import (
	"context"
	"sync/atomic"

	etcd "go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

// store has the entries and the state of a group, with or without files. It is safe for concurrent use.
// Its exported methods work like those of etcdraft.Storage.
type store struct {
	files    atomic.Pointer[etcdraft.Storage] // nil while the group is fileless
	fileless *filelessWriter                  // nil if the group had files at its Open
}

// pending is an update that may not be durable yet, such as an etcdraft.Pending.
type pending interface {
	Done() <-chan struct{}
	Wait(context.Context) error
}

func (s *store) hasFiles() bool { return s.files.Load() != nil }

// durable returns the result of the finished writes. Call it again for each read.
func (s *store) durable() etcd.Storage {
	if files := s.files.Load(); files != nil {
		return files
	}
	return s.fileless.durable.Load()
}

func (s *store) AppState() ([]byte, error) {
	if files := s.files.Load(); files != nil {
		return files.AppState()
	}
	return s.fileless.durable.Load().app, nil
}

func (s *store) SaveAsync(u etcdraft.Update) (pending, error) {
	if files := s.files.Load(); files != nil {
		return files.SaveAsync(u)
	}
	return s.fileless.submit(&request{Update: u})
}

func (s *store) Sync() error {
	if s.fileless != nil {
		if err := s.fileless.wait(); err != nil || !s.hasFiles() {
			return err
		}
	}
	return s.files.Load().Sync()
}

func (s *store) Close() error {
	if s.fileless != nil {
		if err := s.fileless.close(); !s.hasFiles() {
			return err
		}
	}
	return s.files.Load().Close()
}
