package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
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
	says("-base= raft.db log", 2, "give it a value")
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
	rename, args := commandsOfTheManual(t)
	t.Chdir(t.TempDir())
	writeBoltStore(t, nodeStore, 1)
	_, err := hashiraft.Open(nodeStore, nil, nil)
	require.ErrorIs(t, err, hashiraft.ErrForeign)

	require.NoError(t, exec.Command("sh", "-c", rename).Run())
	var out strings.Builder

	// A supervisor restarts the old program too early. The manual says to move away the file that it makes.
	early, err := raftboltdb.NewBoltStore(nodeStore)
	require.NoError(t, err)
	require.NoError(t, early.Close())
	require.Error(t, exec.Command("sh", "-c", rename).Run())
	require.NotZero(t, run(args, &out, &out), &out)
	require.Contains(t, out.String(), "it is a file")
	require.NoError(t, os.Rename(nodeStore, "empty.db"))

	require.Zero(t, run(args, &out, &out), &out)
	require.Contains(t, out.String(), nodeStore+" has the term, the vote and the entries 1 to 1")

	_, err = raftboltdb.NewBoltStore(nodeStore)
	require.Error(t, err)
	store, err := hashiraft.Open(nodeStore, nil, nil)
	require.NoError(t, err)
	require.NoError(t, store.GetLog(1, new(raft.Log)))
	require.NoError(t, store.Close())
}

// A node that has moved and gone back may still have the old store of its first move.
func TestCommandsOfTheManualStopAtALeftoverStore(t *testing.T) {
	rename, args := commandsOfTheManual(t)
	t.Chdir(t.TempDir())
	leftover := args[0]
	writeBoltStore(t, leftover, 1)
	writeBoltStore(t, nodeStore, 5)

	require.Error(t, exec.Command("sh", "-c", rename).Run())

	require.NoError(t, os.Rename(leftover, "leftover.db"))
	require.NoError(t, exec.Command("sh", "-c", rename).Run())
	var out strings.Builder
	require.Zero(t, run(args, &out, &out), &out)
	require.Contains(t, out.String(), "the entries 1 to 5")
}

const nodeStore = "node/raft.db"

// commandsOfTheManual returns the shell commands that rename the store, and the arguments of the migration.
func commandsOfTheManual(t *testing.T) (rename string, args []string) {
	t.Helper()
	page, err := os.ReadFile("../../../../../docs/adapters/hashiraft.md")
	require.NoError(t, err)
	block := regexp.MustCompile("```sh\n(.*) &&\nhashiraft-migrate (.*)\n```").FindStringSubmatch(string(page))
	require.NotNil(t, block)
	return block[1], strings.Fields(block[2])
}

// writeBoltStore makes a store of raft-boltdb with the entries 1 to last.
func writeBoltStore(t *testing.T, path string, last uint64) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	store, err := raftboltdb.NewBoltStore(path)
	require.NoError(t, err)
	for i := range last {
		require.NoError(t, store.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
	}
	require.NoError(t, store.SetUint64([]byte("CurrentTerm"), 1))
	require.NoError(t, store.Close())
}
