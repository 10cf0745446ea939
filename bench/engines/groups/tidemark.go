package main

import (
	"errors"
	"strconv"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

var members = &pb.ConfState{Voters: []uint64{1, 2, 3}}

// ours compacts beside the steps, since Compact waits for a sync.
type ours struct {
	*etcdraft.Groups
	storages    []*etcdraft.Storage
	updates     map[*etcdraft.Storage]etcdraft.Update // only a lone writer has steps of several groups
	compactions sync.WaitGroup

	mu  sync.Mutex
	err error // of the compactions
}

func openGroups(dir string, n int) (store, error) {
	g, err := etcdraft.OpenGroups(dir, nil)
	if err != nil {
		return nil, err
	}
	names := make([]string, n)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	o := &ours{Groups: g, storages: make([]*etcdraft.Storage, n), updates: map[*etcdraft.Storage]etcdraft.Update{}}
	err = g.Create(names...)
	for i := 0; err == nil && i < n; i++ {
		o.storages[i], err = g.Storage(names[i])
	}
	if err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return o, nil
}

func (s save) update() etcdraft.Update {
	return etcdraft.Update{HardState: s.hard, Entries: []*pb.Entry{s.entry}}
}

func (o *ours) step(saves []save) (err error) {
	if len(saves) == 1 {
		err = o.storages[saves[0].group].Save(saves[0].update())
	} else {
		clear(o.updates)
		for _, s := range saves {
			o.updates[o.storages[s.group]] = s.update()
		}
		err = o.Save(o.updates)
	}
	for _, s := range saves {
		if storage, index := o.storages[s.group], s.compact; err == nil && index != 0 {
			o.compactions.Go(func() { o.compact(storage, index) })
		}
	}
	return err
}

func (o *ours) compact(s *etcdraft.Storage, index uint64) {
	err := s.CreateSnapshot(index, members, nil)
	if err == nil {
		err = s.Compact(index)
	}
	if err != nil && err != raft.ErrSnapOutOfDate && err != raft.ErrCompacted { // a later one was faster
		o.mu.Lock()
		defer o.mu.Unlock()
		o.err = err
	}
}

func (o *ours) settle() error {
	o.compactions.Wait()
	return o.err
}

func (o *ours) bounds(group int) (first, last uint64, err error) {
	if first, err = o.storages[group].FirstIndex(); err == nil {
		last, err = o.storages[group].LastIndex()
	}
	return first, last, err
}
