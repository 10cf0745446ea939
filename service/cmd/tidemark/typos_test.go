package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPlaceOnAnotherHostIsNoDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for cause, args := range map[string][]string{
		"--data: got a URL":      {"config", "check", "--data", "s3://b"},
		"PREFIX: got a URL":      {"backup", "gs://b/p"},
		"<file>: got a URL":      {"keys", "add", "new/https://host/keys"},
		"PREFIX: got HOST:PATH":  {"backup", "me@nas:/srv"},
		"--data: got HOST:PATH":  {"restore", "saved", "--data", "nas:/srv"},
		"only a shell expands ~": {"config", "check", "--data", "~/tidemark"},
	} {
		tidemark(args...).fails(t, exitError, cause)
	}
	left, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestVariablesOfOthersPassAndAFutureTimeGetsAWarning(t *testing.T) {
	require.Empty(t, unknownVariables([]string{"TIDEMARK_TOKEN=x", "TIDEMARK_RACK=a", "TIDEMARK_SERVER=s", "TIDEMARK_BIN=/bin/tidemark", "HOME=/", "TIDEMARK=/bin/tidemark",
		"TIDEMARK_SERVICE_HOST=10.0.0.1", "TIDEMARK_PORT=tcp://10.0.0.1:80", "TIDEMARK_PEERS_PORT_80_TCP_ADDR=10.0.0.1"}))
	require.Contains(t, tidemark("restore", t.TempDir(), "--data", t.TempDir(), "--at", "2999-01-01T00:00:00Z").stderr, "in the future")
}

func TestOnlyTheServerRefusesAScriptsOwnVariable(t *testing.T) {
	t.Setenv("TIDEMARK_WORKSPACE", "x")
	require.Empty(t, tidemark("version").stderr)
	tidemark("config", "check", "--data", t.TempDir()).fails(t, exitError, "TIDEMARK_WORKSPACE has no effect")
	t.Setenv("TIDEMARK_SEVRER", "x")
	require.Contains(t, tidemark("version").stderr, "TIDEMARK_SEVRER has no effect")
}

func TestTwoTyposInThePrefixOfAnyVariableAreFound(t *testing.T) {
	for _, known := range knownVariables() {
		rest, hasPrefix := strings.CutPrefix(known, variablePrefix)
		if !hasPrefix {
			require.Regexp(t, "^KUBERNETES_", known, "no person types those")
			continue
		}
		for _, head := range []string{"DEMARK_", "TIDEMAR", "MYTIDEMARK_", "TIEDMARK_", "tdemark-"} {
			require.True(t, misspelt(head+rest), head+rest)
		}
		require.False(t, misspelt("MY_"+known), known)
	}
}
