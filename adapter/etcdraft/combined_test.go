package etcdraft_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/combined"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
)

func TestCombinations(t *testing.T) {
	inMetas, inFiles := groupsShape("raft groups", 0), groupsShape("raft groups with snapshot files", 20)
	inFiles.HasFiles = true
	combined.Run(t, scale.Pick[uint64](t, 3, 50, 300, 5_000), nil, inMetas, inMetas, inFiles)
}

// twoGroups is a [combined.Program]. A meta is the AppState, and a truncation comes with a snapshot.
type twoGroups struct {
	*etcdraft.Groups
	snapshotSize int
}

func groupsShape(name string, snapshotSize int) *combined.Shape {
	open := func(at combined.Place) (combined.Program, error) {
		g, err := etcdraft.OpenGroups(at.Dir, &etcdraft.Options{Log: at.Options, Files: at.Disk, AcceptRestored: true})
		if err != nil {
			return nil, err
		}
		if len(g.Names()) == 0 {
			if err := g.Create("0", "1"); err != nil {
				return nil, errors.Join(err, g.Close())
			}
		}
		return twoGroups{g, snapshotSize}, nil
	}
	return &combined.Shape{Name: name, Logs: 2, Kinds: []oracle.Kind{oracle.SetMeta, oracle.TruncateFront}, Open: open}
}

func (g twoGroups) Logs() []*wal.Log { return []*wal.Log{g.Set().Log()} }

func (g twoGroups) stateAt(index uint64) []byte {
	return bytes.Repeat([]byte{byte(index)}, g.snapshotSize)
}

func (g twoGroups) Do(log int, o oracle.Op) error {
	s, err := g.Storage(fmt.Sprint(log))
	if err != nil {
		return err
	}
	switch o.Kind {
	case oracle.AppendBatch:
		list := entries(must(s.LastIndex())+1, slices.Repeat([]uint64{1}, len(o.Data))...)
		for i, e := range list {
			e.Data = []byte(o.Data[i])
		}
		err = s.Save(update{Entries: list, HardState: hard(1, 1, list[len(list)-1].GetIndex())})
	case oracle.SetMeta:
		err = s.Save(update{AppState: []byte(o.Meta)})
	default:
		err = g.compact(s, uint64(o.LSN)-1)
	}
	if err != nil {
		_ = s.Close() // a group goes on after a failed save once it is opened again
	}
	return err
}

func (g twoGroups) compact(s *etcdraft.Storage, index uint64) error {
	if index < must(s.FirstIndex()) {
		return nil
	}
	if err := s.CreateSnapshot(index, voters(1), g.stateAt(index)); err != nil && !errors.Is(err, raft.ErrSnapOutOfDate) {
		return err
	}
	return s.Compact(index)
}

func (g twoGroups) Read(log int) (v oracle.View, _ error) {
	s, err := g.Storage(fmt.Sprint(log))
	if err != nil {
		return v, err
	}
	first, last, meta := must(s.FirstIndex()), must(s.LastIndex()), must(s.AppState())
	v = oracle.View{First: wal.LSN(first), Meta: string(meta), HasMeta: len(meta) > 0}
	if first > 1 {
		snapshot, err := s.Snapshot()
		if err != nil || !bytes.Equal(snapshot.Data, g.stateAt(snapshot.GetMetadata().GetIndex())) {
			return v, cmp.Or(err, errors.New("the snapshot has other data"))
		}
	}
	if first > last {
		return v, nil
	}
	list, err := s.Entries(first, last+1, math.MaxUint64)
	for _, e := range list {
		v.Records = append(v.Records, string(e.Data))
	}
	return v, err
}
