package main

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	etcdwal "go.etcd.io/etcd/server/v3/storage/wal"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

const tidemark, etcd = "Tidemark", "etcd wal"

// saver is a store under test.
type saver interface {
	Save(etcdraft.Update) error
	begin(etcdraft.Update) (wait func() error)
	compact(index uint64) error
	Close() error
}

// saveLoad saves updates, each with new entries and a new commit index.
type saveLoad struct {
	entries, inFlight int

	// A log in use has taken a million entries before the clock starts, and is compacted after each
	// 100,000. Tidemark then reuses its files. etcd's wal never does, so it is spared both.
	inUse bool
}

func (l saveLoad) measure(target, dir string, d time.Duration) (rate float64, err error) {
	s, err := openSaver(target, dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	var last uint64
	for l.inUse && target == tidemark && last < 1_000_000 {
		if _, err := (saveLoad{400, 1, true}).run(s, &last, 0); err != nil {
			return 0, err
		}
	}
	if _, err := l.run(s, &last, d/4); err != nil { // warms up
		return 0, err
	}
	return l.run(s, &last, d)
}

// run saves at least once, and goes on for the time d. last is the index of the newest entry.
func (l saveLoad) run(s saver, last *uint64, d time.Duration) (rate float64, err error) {
	var waits []func() error
	term, data := uint64(1), make([]byte, entrySize)
	n, start := 0, time.Now()
	for ; err == nil && (n == 0 || time.Since(start) < d); n++ {
		commit := *last
		u := etcdraft.Update{HardState: &pb.HardState{Term: &term, Commit: &commit}, Entries: make([]*pb.Entry, l.entries)}
		for i := range u.Entries {
			*last++
			u.Entries[i] = &pb.Entry{Term: &term, Index: new(*last), Data: data}
		}
		if l.inFlight == 1 {
			err = s.Save(u)
		} else if waits = append(waits, s.begin(u)); len(waits) == l.inFlight {
			err, waits = waits[0](), waits[1:]
		}
		if err == nil && l.inUse && commit/100_000 != *last/100_000 {
			err = s.compact(commit)
		}
	}
	for _, wait := range waits {
		err = errors.Join(err, wait())
	}
	return float64(n) / time.Since(start).Seconds(), err
}

func openSaver(target, dir string) (saver, error) {
	if target == tidemark {
		s, err := etcdraft.Open(dir, nil)
		return ours{s}, err
	}
	log, err := etcdwal.Create(zap.NewNop(), filepath.Join(dir, "wal"), nil)
	if err != nil {
		return nil, err
	}
	t := theirs{log, make(chan etcdraft.Update, 1024), make(chan error, 1024)}
	go t.saveQueued()
	return t, nil
}

type ours struct{ *etcdraft.Storage }

func (o ours) begin(u etcdraft.Update) func() error {
	p, _ := o.SaveAsync(u) // Wait returns this error too
	return func() error { return p.Wait(context.Background()) }
}

func (o ours) compact(index uint64) error {
	return errors.Join(o.CreateSnapshot(index, &pb.ConfState{Voters: []uint64{1}}, nil), o.Compact(index))
}

// theirs is etcd's wal, without the MemoryStorage that a node would also have to fill. It has no
// pipeline, so it gets one here: a goroutine joins all waiting updates into one Save.
type theirs struct {
	log     *etcdwal.WAL
	queue   chan etcdraft.Update
	results chan error
}

func (t theirs) Save(u etcdraft.Update) error { return t.log.Save(u.HardState, u.Entries) }

func (t theirs) compact(uint64) error { return nil }

func (t theirs) begin(u etcdraft.Update) func() error {
	t.queue <- u
	return func() error { return <-t.results }
}

func (t theirs) saveQueued() {
	for u := range t.queue {
		more := len(t.queue)
		for range more {
			next := <-t.queue
			u.HardState, u.Entries = next.HardState, append(u.Entries, next.Entries...)
		}
		err := t.Save(u)
		for range 1 + more {
			t.results <- err
		}
	}
}

func (t theirs) Close() error {
	close(t.queue)
	return t.log.Close()
}
