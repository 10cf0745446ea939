package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

const partitionDir = "data/logs/1/0/wal"

// leftOpen makes the directory of a server in the working directory, as a kill leaves it.
func leftOpen(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll("running/logs/1/0/wal", 0o700))
	require.NoError(t, os.WriteFile("running/server.json", []byte(`{"format":3,"server_id":"x"}`), 0o600))
	j := must(journal.Open("running", &journal.Options{Sharing: journal.Never}))
	defer j.Close()
	l := must(wal.Open("running/logs/1/0/wal", &wal.Options{FS: j.FS()}))
	defer l.Close()
	appendAll(t, l, "one", "a record to damage", "three")
	require.NoError(t, os.CopyFS("data", os.DirFS("running")))
}

func TestAdviceForALogOfAServerIsItsOwnVerify(t *testing.T) {
	leftOpen(t)
	name := must(filepath.Glob(partitionDir + "/*.seg"))[0]
	data := must(os.ReadFile(name))
	require.NoError(t, os.WriteFile(name, bytes.Replace(data, []byte("to damage"), []byte("is broken"), 1), 0o600))
	for _, command := range []string{"verify", "repair"} {
		out := walctl(vfs.OS(), "", command, partitionDir).out
		require.Contains(t, out, "tidemark verify ")
		require.NotContains(t, out, "-accept-loss")
	}
	require.NoError(t, os.Rename("data/server.json", "data/server-migrating.json"))
	require.Contains(t, walctl(vfs.OS(), "", "repair", partitionDir).out, "tidemark verify ")
	require.NoError(t, os.Remove("data/server-migrating.json"))
	require.Contains(t, walctl(vfs.OS(), "", "repair", partitionDir).out, "-accept-loss", "for any other log")
}

func TestDropNamesTheOpenLogsOfAServerAndMakesItsJournal(t *testing.T) {
	leftOpen(t)
	require.NoError(t, os.RemoveAll("data/journal"))
	require.Contains(t, walctl(vfs.OS(), "", "drop", "data").errors, filepath.FromSlash(partitionDir)+" was not closed")
	require.NoError(t, must(journal.Open("data", &journal.Options{MustExist: true})).Close())
}

func TestDropWarnsOfNoLogThatHasItsJournal(t *testing.T) {
	leftOpen(t)
	dropped := walctl(vfs.OS(), "", "drop", "data")
	require.Contains(t, dropped.out, "nothing to give up")
	require.Empty(t, dropped.errors)
}

func TestRepairWithoutTheJournalOfAServerSendsToItsVerify(t *testing.T) {
	leftOpen(t)
	name := must(filepath.Glob(partitionDir + "/*.seg"))[0]
	require.NoError(t, os.WriteFile(name, bytes.Replace(must(os.ReadFile(name)), []byte("damage"), []byte("eamage"), 1), 0o600))
	require.NoError(t, os.RemoveAll("data/journal"))
	refused := walctl(vfs.OS(), "", "repair", partitionDir)
	require.Contains(t, refused.errors, "tidemark verify ")
	require.NotContains(t, refused.out+refused.errors, "journal.Open")
	walctl(vfs.OS(), "", "drop", "data")
	require.Contains(t, walctl(vfs.OS(), "", "repair", partitionDir).out, "repaired: ")
}
