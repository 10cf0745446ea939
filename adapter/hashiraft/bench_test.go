package hashiraft

import (
	"testing"

	"github.com/hashicorp/raft"
	raftbench "github.com/hashicorp/raft/bench"
)

// renumbered changes indexes. Two of raft's benchmarks begin at index 0, and one of them leaves
// gaps. Raft itself does neither with a monotonic store.
type renumbered struct {
	raft.LogStore
	index func(uint64) uint64
}

func (s renumbered) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

func (s renumbered) StoreLogs(list []*raft.Log) error {
	for _, e := range list {
		e.Index = s.index(e.Index)
	}
	return s.LogStore.StoreLogs(list)
}

func (s renumbered) DeleteRange(first, last uint64) error {
	return s.LogStore.DeleteRange(s.index(first), s.index(last))
}

// BenchmarkRaft runs the functions of raft's package bench. Its Set soon repeats values, and the
// store does not write these: SetUint64 shows what a change costs.
func BenchmarkRaft(b *testing.B) {
	run := func(name string, f func(*testing.B, *Store)) {
		b.Run(name, func(b *testing.B) {
			s := must(Open(b.TempDir(), nil, nil))
			b.Cleanup(func() { _ = s.Close() })
			b.ReportAllocs()
			b.ResetTimer()
			f(b, s)
		})
	}
	run("FirstIndex", func(b *testing.B, s *Store) { raftbench.FirstIndex(b, s) })
	run("LastIndex", func(b *testing.B, s *Store) { raftbench.LastIndex(b, s) })
	run("GetLog", func(b *testing.B, s *Store) { raftbench.GetLog(b, s) })
	run("StoreLog", func(b *testing.B, s *Store) {
		raftbench.StoreLog(b, renumbered{s, func(i uint64) uint64 { return i + 1 }})
	})
	run("StoreLogs", func(b *testing.B, s *Store) { raftbench.StoreLogs(b, s) })
	run("DeleteRange", func(b *testing.B, s *Store) {
		raftbench.DeleteRange(b, renumbered{s, func(i uint64) uint64 { return i/10*3 + min(i%10, 2) + 1 }})
	})
	run("Set", func(b *testing.B, s *Store) { raftbench.Set(b, s) })
	run("Get", func(b *testing.B, s *Store) { raftbench.Get(b, s) })
	run("SetUint64", func(b *testing.B, s *Store) { raftbench.SetUint64(b, s) })
	run("GetUint64", func(b *testing.B, s *Store) { raftbench.GetUint64(b, s) })
}
