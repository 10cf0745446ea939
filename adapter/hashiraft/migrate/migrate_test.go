package migrate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metrics"
	walmigrate "github.com/hashicorp/raft-wal/migrate"
	"github.com/hashicorp/raft-wal/verifier"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
)

// rivals create a store in dir, and return the path for From.
var rivals = map[string]func(dir string) (store, string){
	"raft-wal": func(dir string) (store, string) { return must(raftwal.Open(dir, raftwal.WithSegmentSize(16<<10))), dir },
	"raft-boltdb": func(dir string) (store, string) {
		path := filepath.Join(dir, "raft.db")
		return must(raftboltdb.NewBoltStore(path)), path
	},
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func entry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: index / 100, Type: raft.LogType(index % 2), Data: fmt.Append(nil, "entry ", index),
		Extensions: []byte{byte(index)}, AppendedAt: time.Unix(1_800_000_000, int64(index)).UTC()}
}

func fill(t *testing.T, s store) {
	for index := uint64(100); index < 700; index += 3 {
		require.NoError(t, s.StoreLogs([]*raft.Log{entry(index), entry(index + 1), entry(index + 2)}))
	}
	require.NoError(t, errors.Join(s.DeleteRange(100, 149),
		s.SetUint64([]byte("CurrentTerm"), 9), s.SetUint64([]byte("LastVoteTerm"), 8), s.Set([]byte("LastVoteCand"), []byte("8 bytes!")),
		s.SetUint64([]byte("count"), 3), s.Set([]byte("name"), []byte("x"))))
}

func requireFilled(t *testing.T, s store) {
	require.Equal(t, []uint64{150, 699}, []uint64{must(s.FirstIndex()), must(s.LastIndex())})
	for index := uint64(150); index < 700; index++ {
		var got raft.Log
		require.NoError(t, s.GetLog(index, &got))
		got.AppendedAt = got.AppendedAt.UTC()
		require.Equal(t, entry(index), &got)
	}
	for key, want := range map[string]uint64{"CurrentTerm": 9, "LastVoteTerm": 8, "count": 3} {
		require.Equal(t, want, must(s.GetUint64([]byte(key))), key)
	}
	for key, want := range map[string]string{"LastVoteCand": "8 bytes!", "name": "x"} {
		require.Equal(t, want, string(must(s.Get([]byte(key)))), key)
	}
}

func ours(t *testing.T, dir string) *hashiraft.Store {
	s := must(hashiraft.Open(dir, nil, nil))
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestFromCopiesEverything(t *testing.T) {
	for name, create := range rivals {
		t.Run(name, func(t *testing.T) {
			home, dir := t.TempDir(), t.TempDir()
			old, path := create(home)
			fill(t, old)
			_, err := From(t.Context(), path, dir, nil)
			require.ErrorIs(t, err, ErrInUse)
			require.NoError(t, old.Close())

			for _, wrong := range []string{home, path} {
				_, err = hashiraft.Open(wrong, nil, nil)
				require.ErrorIs(t, err, hashiraft.ErrForeign)
				require.ErrorContains(t, err, " of "+name)
			}

			if _, err = From(t.Context(), path, dir, nil); name == "raft-wal" {
				require.ErrorIs(t, err, ErrAmbiguous)
				_, err = From(t.Context(), path, dir, &hashiraft.ImportOptions{Uint64Keys: []string{"count"}})
			}
			require.NoError(t, err)
			requireFilled(t, ours(t, dir))
			old, _ = create(home)
			defer old.Close()
			requireFilled(t, old)
		})
	}
}

func TestFromRefusesOtherFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, errors.Join(os.WriteFile("empty", nil, 0o600), os.WriteFile("zeros", make([]byte, 1<<16), 0o600)))
	for _, path := range []string{".", "empty", "zeros"} {
		_, err := From(t.Context(), path, "log", nil)
		require.ErrorContains(t, err, "want the file of raft-boltdb or the directory of raft-wal")
	}
	require.Len(t, must(os.ReadDir(".")), 2)
}

func TestMigrateOfRaftWALWorksBothWays(t *testing.T) {
	move := func(dst, src store) {
		require.NoError(t, walmigrate.CopyLogs(t.Context(), dst, src, 4096, nil))
		require.NoError(t, walmigrate.CopyStable(t.Context(), dst, src, [][]byte{[]byte("name")}, [][]byte{[]byte("count")}, nil))
		requireFilled(t, dst)
	}
	for _, create := range rivals {
		old, _ := create(t.TempDir())
		back, _ := create(t.TempDir())
		s := ours(t, t.TempDir())
		fill(t, old)
		move(s, old)
		move(back, s)
		require.NoError(t, errors.Join(old.Close(), back.Close()))
	}
}

// lying returns a wrong entry 105. It shows that the verifier can fail.
type lying struct{ raft.LogStore }

func (s lying) GetLog(index uint64, e *raft.Log) error {
	err := s.LogStore.GetLog(index, e)
	if index == 105 {
		e.Term++
	}
	return err
}

func TestVerifierOfRaftWALFindsNoMismatch(t *testing.T) {
	reports := make(chan verifier.VerificationReport)
	verified := func(s raft.LogStore) raft.LogStore {
		v := verifier.NewLogStore(s, func(e *raft.Log) (bool, error) { return e.Type == raft.LogBarrier, nil },
			func(r verifier.VerificationReport) { reports <- r }, &metrics.NoOpCollector{})
		t.Cleanup(func() { _ = v.Close() })
		return v
	}
	leader, follower, liar := verified(ours(t, t.TempDir())), verified(ours(t, t.TempDir())), verified(lying{ours(t, t.TempDir())})
	for index := uint64(1); index <= 400; index++ {
		e, isCheckpoint := entry(index), index%20 == 0
		if isCheckpoint {
			e.Type, e.Extensions = raft.LogBarrier, nil
		}
		for _, node := range []raft.LogStore{leader, follower, liar} {
			require.NoError(t, node.StoreLog(e))
			require.NoError(t, leader.GetLog(index, e)) // followers get the entry as the leader reads it
			if isCheckpoint {
				r := <-reports
				require.Equal(t, node == liar && index == 120, r.Err != nil, "checkpoint %d: %v", index, r.Err)
			}
		}
	}
}
