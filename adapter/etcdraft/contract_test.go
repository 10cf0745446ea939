package etcdraft_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"google.golang.org/protobuf/proto"
)

// Raft's storage tests call a MemoryStorage that is compacted up to entry 3 with some chosen
// arguments. These tests try all arguments in that range, and want the answers of MemoryStorage.

func twins(t *testing.T, k kind, terms ...uint64) (opened, *raft.MemoryStorage) {
	u := update{Snapshot: snapshot(3, 3), Entries: entries(4, terms...), HardState: hard(9, 0, 3)}
	s, _ := k.filled(t, u)
	m := raft.NewMemoryStorage()
	saveInMemory(m, u)
	return s, m
}

func saveInMemory(m *raft.MemoryStorage, u update) {
	if u.Snapshot != nil {
		must(0, m.ApplySnapshot(u.Snapshot))
	}
	if u.HardState != nil {
		must(0, m.SetHardState(u.HardState))
	}
	must(0, m.Append(u.Entries))
}

// sameError compares as raft does, with ==.
func sameError(t *testing.T, want, got error) {
	t.Helper()
	require.True(t, want == got, "got %v, want exactly %v", got, want)
}

func TestContractOfANewStorage(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t)
		require.Equal(t, dump(raft.NewMemoryStorage()), dump(s))
	})
}

func TestContractOfTerm(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, m := twins(t, k, 4, 5)
		for i := range uint64(8) {
			want, wantErr := m.Term(i)
			got, err := s.Term(i)
			sameError(t, wantErr, err)
			require.Equal(t, want, got)
		}
	})
}

func TestContractOfEntries(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, m := twins(t, k, 4, 5, 6)
		for hi := range uint64(8) {
			for lo := range hi + 1 {
				for size := range uint64(40) {
					want, wantErr := m.Entries(lo, hi, size-1) // begins with noLimit
					got, err := s.Entries(lo, hi, size-1)
					sameError(t, wantErr, err)
					require.Len(t, got, len(want), "Entries(%d, %d, %d)", lo, hi, size-1)
					for i := range want {
						require.True(t, proto.Equal(want[i], got[i]))
					}
				}
			}
		}
		sameError(t, raft.ErrUnavailable, errOf(s.Entries(4, 8, 0)))
	})
}

func TestContractOfAppend(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for from := uint64(1); from <= 6; from++ {
			for n := range 5 {
				for _, terms := range [][]uint64{{3, 4, 5, 5}, {3, 3, 5, 6}, {3, 6, 6, 6}, {5, 5, 5, 5}} {
					t.Run(fmt.Sprint(from, terms[:n]), func(t *testing.T) {
						s, m := twins(t, k, 4, 5)
						u := update{Entries: entries(from, terms[:n]...)}
						saveInMemory(m, u)
						require.NoError(t, s.Save(u))
						require.Equal(t, dump(m), dump(s))
					})
				}
			}
		}
	})
}

func TestContractOfCreateSnapshotAndCompact(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for at := range uint64(6) {
			for upTo := range at + 1 {
				s, m := twins(t, k, 4, 5)
				u, members, data := update{HardState: hard(9, 0, 5)}, voters(1, 2, 3), []byte("state")
				saveInMemory(m, u)
				require.NoError(t, s.Save(u))
				sameError(t, errOf(m.CreateSnapshot(at, members, data)), s.CreateSnapshot(at, members, data))
				sameError(t, m.Compact(upTo), s.Compact(upTo))
				require.Equal(t, dump(m), dump(s))
				require.GreaterOrEqual(t, s.firstRecord(), must(m.FirstIndex())-1)
			}
		}
	})
}

func TestContractOfApplySnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for at := uint64(1); at < 8; at++ {
			s, m := twins(t, k, 4, 5)
			sameError(t, m.ApplySnapshot(snapshot(at, 7)), s.Save(update{Snapshot: snapshot(at, 7)}))
			saveInMemory(m, update{HardState: hard(9, 0, max(at, 3))})
			require.Equal(t, dump(m), dump(s))
		}
	})
}
