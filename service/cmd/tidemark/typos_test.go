package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPlaceOnAnotherHostIsNoDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, args := range [][]string{{"backup", "me@nas:/srv"}, {"backup", " s3://b/p"}, {"restore", "saved", "--data", "nas:/srv"}, {"config", "check", "--data", "s3://b"},
		{"backup", "backup.example.com:backups/wal"}, {"config", "check", "--data", "~/tidemark"}, {"keys", "add", "10.0.0.1:keys"}} {
		tidemark(args...).fails(t, exitError, "write ./")
	}
	left, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestADataDirectoryWithADoubtfulNameStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("config.json", []byte(`{"data": "~/tidemark"}`), 0o600))
	tidemark("config", "check", "--config", "config.json").fails(t, exitError, "only a shell expands ~")

	require.NoError(t, os.MkdirAll("~/tidemark", 0o700))
	r := tidemark("config", "check", "--config", "config.json")
	require.Equal(t, exitDone, r.code, r.stderr)
	require.Contains(t, r.stderr, "below the working directory")
}

func TestVariablesOfOthersPassAndAFutureTimeGetsAWarning(t *testing.T) {
	require.Empty(t, unknownVariables([]string{"TIDEMARK_TOKEN=x", "TIDEMARK_RACK=a", "TIDEMARK_SERVER=s", "TIDEMARK_BIN=/bin/tidemark", "HOME=/", "TIDEMARK=/bin/tidemark",
		"TIDEMARK_SERVICE_HOST=10.0.0.1", "TIDEMARK_PORT=tcp://10.0.0.1:80", "TIDEMARK_PEERS_PORT_80_TCP_ADDR=10.0.0.1"}))
	require.Contains(t, tidemark("restore", t.TempDir(), "--data", t.TempDir(), "--at", "Tue Jan  1 00:00:00 UTC 2999").stderr, "in the future")
}

func TestOnlyTheServerRefusesAScriptsOwnVariable(t *testing.T) {
	t.Setenv("TIDEMARK_WORKSPACE", "x")
	require.Empty(t, tidemark("version").stderr)
	tidemark("config", "check", "--data", t.TempDir()).fails(t, exitError, "TIDEMARK_WORKSPACE has no effect")
	t.Setenv("TIDEMARK_SEVRER", "x")
	require.Contains(t, tidemark("version").stderr, "TIDEMARK_SEVRER has no effect")
}
