package etcdraft_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

// script is a random life of a node. states[i] is what a MemoryStorage has after i calls.
type script struct {
	calls  []call
	states []string
}

type call struct {
	do      func(*etcdraft.Storage) error
	durable bool // if do returns nil, this call and all earlier ones are durable
}

// author writes a script.
type author struct {
	*rand.Rand
	model              *raft.MemoryStorage
	term, vote, commit uint64
	app                []byte
}

func newScript(seed uint64, calls int) script {
	a := author{Rand: rand.New(rand.NewPCG(seed, 0)), model: raft.NewMemoryStorage(), term: 1}
	sc := script{states: []string{dump(a.model)}}
	for range calls {
		sc.calls = append(sc.calls, a.next())
		sc.states = append(sc.states, dump(a.model)+string(a.app))
	}
	return sc
}

func stateOf(s *etcdraft.Storage) string { return dump(s) + string(must(s.AppState())) }

// above returns a number from lo+1 to hi.
func (a *author) above(lo, hi uint64) uint64 { return lo + 1 + a.Uint64N(hi-lo) }

func (a *author) next() call {
	compacted, last := must(a.model.FirstIndex())-1, must(a.model.LastIndex())
	snap := must(a.model.Snapshot()).GetMetadata().GetIndex()
	var u update
	switch kind := a.IntN(13); {
	case kind <= 1 && snap < a.commit:
		at := a.above(snap, a.commit)
		members, data := voters(at), fmt.Append(nil, "own ", at)
		if at%3 == 0 {
			data = nil
		}
		must(a.model.CreateSnapshot(at, members, data))
		return call{func(s *etcdraft.Storage) error { return s.CreateSnapshot(at, members, data) }, true}
	case kind <= 2 && compacted < snap:
		at := a.above(compacted, snap)
		must(0, a.model.Compact(at))
		return call{func(s *etcdraft.Storage) error { return s.Compact(at) }, true}
	case kind == 3:
		return call{(*etcdraft.Storage).Sync, true}
	case kind == 4 && a.commit < last:
		a.commit = a.above(a.commit, last)
		return call{a.save(u).do, false}
	case kind == 5 && a.vote == 0:
		a.vote = a.above(0, 3)
	case kind == 5:
		a.term, a.vote = a.term+1, 0
	case kind == 6:
		a.commit = a.above(a.commit, last+3)
		u = update{Snapshot: snapshot(a.commit, a.term), Entries: a.entries(a.commit+1, a.IntN(3))}
		if a.commit%3 == 0 {
			u.Snapshot.Data = nil
		}
	case kind == 7:
		a.term, a.vote = a.term+1, 0
		u.Entries = a.entries(a.above(a.commit, last+1), 1+a.IntN(3))
	case kind == 8:
		a.app = fmt.Append(nil, "\napp ", a.Uint64())
		u.AppState = a.app
	default:
		u.Entries = a.entries(last+1, 1+a.IntN(5))
		a.commit += a.Uint64N(last + 2 - a.commit)
	}
	return a.save(u)
}

func (a *author) entries(from uint64, n int) []*pb.Entry {
	list := entries(from, slices.Repeat([]uint64{a.term}, n)...)
	for _, e := range list {
		e.Type = pb.EntryType(a.IntN(3)).Enum()
		e.Data = bytes.Repeat([]byte{byte(a.Int())}, a.IntN(4)*a.IntN(300))
	}
	return list
}

// save returns a call that saves u, in one of three ways.
func (a *author) save(u update) call {
	u.HardState = hard(a.term, a.vote, a.commit)
	saveInMemory(a.model, u)
	switch a.IntN(4) {
	case 0:
		return call{func(s *etcdraft.Storage) error { return s.Save(u) }, true}
	case 1:
		return call{func(s *etcdraft.Storage) error {
			p, _ := s.SaveAsync(u)
			return p.Wait(context.Background())
		}, true}
	}
	return call{func(s *etcdraft.Storage) error { return errOf(s.SaveAsync(u)) }, false}
}

// progress counts the calls of a script that are known to be durable, and those that have begun.
type progress struct{ durable, begun atomic.Int64 }

// run opens a storage, makes the calls up to the first error, and closes the storage.
func (sc script) run(k kind, o *etcdraft.Options, p *progress) error {
	s, err := k.try(o)
	if err != nil {
		return err
	}
	defer s.Close()
	for _, c := range sc.calls {
		n := p.begun.Add(1)
		if err := c.do(s.Storage); err != nil {
			return err
		}
		if c.durable {
			p.durable.Store(n)
		}
	}
	return s.Close()
}

// allowed returns the states that a crash may leave now.
func (sc script) allowed(p *progress) []string { return sc.states[p.durable.Load() : p.begun.Load()+1] }
