package main

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
)

func TestCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	says := func(args string, exit int, texts ...string) {
		t.Helper()
		var out strings.Builder
		require.Equal(t, exit, run(strings.Fields(args), &out, &out), &out)
		for _, text := range texts {
			require.Contains(t, out.String(), text)
		}
	}
	says("-h", 0, "usage:", "-uint64 key")
	says("raft.db", 2, "usage:")
	says("raft.db log", 1, "open raft.db")

	old, err := raftboltdb.NewBoltStore("raft.db")
	require.NoError(t, err)
	entries := []*raft.Log{{Index: 1, Term: 1}}
	for i := range uint64(10_000) {
		entries = append(entries, &raft.Log{Index: 51 + i, Term: 1})
	}
	require.NoError(t, old.StoreLogs(entries))
	require.NoError(t, old.SetUint64([]byte("CurrentTerm"), 1))
	says("raft.db log", 1, "stop its node")
	require.NoError(t, old.Close())
	says("raft.db log", 1, "set -base")

	snapshots, err := raft.NewFileSnapshotStore(".", 1, io.Discard)
	require.NoError(t, err)
	sink, err := snapshots.Create(1, 50, 1, raft.Configuration{}, 0, nil)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	says("raft.db log", 0, "copy    30 %  3000 of 10000 entries", "verify 100 %", "before 51 were left out", "the entries 51 to 10050")
	says("raft.db log", 0, "verify 100 %", "the entries 51 to 10050")
}

func TestNodeThatHasOnlyVotedNeedsTheFlagThatTheErrorNames(t *testing.T) {
	t.Chdir(t.TempDir())
	old, err := raftboltdb.NewBoltStore("raft.db")
	require.NoError(t, err)
	require.NoError(t, old.SetUint64([]byte("CurrentTerm"), 4))
	require.NoError(t, old.Close())

	var out strings.Builder
	require.Equal(t, 1, run([]string{"raft.db", "log"}, &out, &out))
	named := regexp.MustCompile(`pass (-\S+)`).FindStringSubmatch(out.String())[1]
	require.Zero(t, run([]string{named, "raft.db", "log"}, &out, &out), &out)
	require.Contains(t, out.String(), "log has the term, the vote and no entries")
}

// The manual keeps the path of the store, so that each program refuses the store of the other.
func TestCommandsOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../../../docs/adapters/hashiraft.md")
	require.NoError(t, err)
	block := regexp.MustCompile("```sh\nmv -n (.*) (.*)\nhashiraft-migrate (.*)\n```").FindStringSubmatch(string(page))
	require.NotNil(t, block)

	const path = "node/raft.db"
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("node", 0o700))
	old, err := raftboltdb.NewBoltStore(path)
	require.NoError(t, err)
	require.NoError(t, old.StoreLog(&raft.Log{Index: 1, Term: 1}))
	require.NoError(t, old.SetUint64([]byte("CurrentTerm"), 1))
	require.NoError(t, old.Close())
	_, err = hashiraft.Open(path, nil, nil)
	require.ErrorIs(t, err, hashiraft.ErrForeign)

	require.NoError(t, os.Rename(block[1], block[2]))
	var out strings.Builder

	// A supervisor restarts the old program too early. The manual says to remove the file that it makes.
	early, err := raftboltdb.NewBoltStore(path)
	require.NoError(t, err)
	require.NoError(t, early.Close())
	require.NotZero(t, run(strings.Fields(block[3]), &out, &out), &out)
	require.NoError(t, os.Remove(path))

	require.Zero(t, run(strings.Fields(block[3]), &out, &out), &out)
	require.Contains(t, out.String(), path+" has the term, the vote and the entries 1 to 1")

	_, err = raftboltdb.NewBoltStore(path)
	require.Error(t, err)
	store, err := hashiraft.Open(path, nil, nil)
	require.NoError(t, err)
	require.NoError(t, store.GetLog(1, new(raft.Log)))
	require.NoError(t, store.Close())
}
