package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	wal "github.com/tidemark/tidemark/adapter/tidwall"
)

func TestOutputAndExitCode(t *testing.T) {
	const line = `{"index":"7","data":"+a"}` + "\n"
	for _, c := range []struct {
		file, args     string
		code           int
		stdout, stderr string
	}{
		{"\x01a\x01b", "old new", 0, "entries 7 to 8", "copy  100 % of 4 bytes\ncheck 100 % of 4 bytes\n"},
		{"\x01a\x05b", "old new", 0, "incomplete entry: 2 bytes at offset 2", ""},
		{"\x01a\x00\x00", "old new", 0, "from 8 on are empty", ""},
		{"", "old new", 0, "The next index is 7", "100 %"},
		{line, "-json old new", 0, "entries 7 to 7", ""},
		{line, "old new", 1, "", "format JSON"},
		{"", "old", 2, "", "usage:"},
		{"", "-x", 2, "", "usage:"},
		{"", "-h", 0, "", "usage:"},
	} {
		t.Run(c.args, func(t *testing.T) {
			t.Chdir(t.TempDir())
			require.NoError(t, os.Mkdir("old", 0o700))
			require.NoError(t, os.WriteFile(filepath.Join("old", "00000000000000000007"), []byte(c.file), 0o600))
			var stdout, stderr strings.Builder
			require.Equal(t, c.code, run(strings.Fields(c.args), &stdout, &stderr), stderr.String())
			require.Contains(t, stdout.String(), c.stdout)
			require.Contains(t, stderr.String(), c.stderr)
		})
	}
}

func TestCommandsOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/adapters/tidwall.md")
	require.NoError(t, err)
	block := regexp.MustCompile("```sh\nmv (.*) (.*)\ntidwall-import (.*)\n```").FindStringSubmatch(string(page))
	require.NotNil(t, block)

	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("data", 0o700))
	require.NoError(t, os.WriteFile("data/00000000000000000007", []byte("\x01a\x01b"), 0o600))

	require.NoError(t, os.Rename(block[1], block[2]))
	var out strings.Builder
	require.Zero(t, run(strings.Fields(block[3]), &out, &out), &out)
	require.Contains(t, out.String(), "entries 7 to 8")
	require.FileExists(t, "data/FRONT")
}

func TestTrialOfTheManualLeavesTheOldLogUsable(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/adapters/tidwall.md")
	require.NoError(t, err)
	block := regexp.MustCompile("```sh\ntidwall-import (.*)\n```").FindStringSubmatch(string(page))
	require.NotNil(t, block)

	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("data", 0o700))
	require.NoError(t, os.WriteFile("data/00000000000000000007", []byte("\x01a\x01b"), 0o600))
	var out strings.Builder
	require.Zero(t, run(strings.Fields(block[1]), &out, &out), &out)

	trial, err := wal.Open("trial", nil)
	require.NoError(t, err)
	requireEntriesAndWrite(t, trial)
	old, err := original.Open("data", nil)
	require.NoError(t, err)
	requireEntriesAndWrite(t, old)
}

type eitherLog interface {
	Read(index uint64) ([]byte, error)
	Write(index uint64, data []byte) error
	Close() error
}

func requireEntriesAndWrite(t *testing.T, l eitherLog) {
	for index, want := range map[uint64]string{7: "a", 8: "b"} {
		data, err := l.Read(index)
		require.NoError(t, err)
		require.Equal(t, want, string(data))
	}
	require.NoError(t, l.Write(9, []byte("c")))
	require.NoError(t, l.Close())
}
