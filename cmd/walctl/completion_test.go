package main

import (
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestCompletionsWorkInTheShell(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows has no bash of its own")
	}
	need.Programs(t, "bash")
	complete := func(words string) string {
		script := walctl(memfs.NewMem(), "", "completion", "bash").out +
			"COMP_WORDS=(" + words + "); COMP_CWORD=$((${#COMP_WORDS[@]}-1)); _walctl; echo ${COMPREPLY[@]}"
		out, err := exec.Command("bash", "-c", script).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return strings.TrimSpace(string(out))
	}
	require.Equal(t, "verify version", complete("walctl ver"))
	require.Equal(t, "-expect", complete("walctl verify -e"))
	require.Equal(t, "dump", complete("walctl help du"))
	require.Contains(t, walctl(memfs.NewMem(), "", "completion", "fish").out, "-a verify -d ")
	require.Equal(t, exitError, walctl(memfs.NewMem(), "", "completion", "tcsh").exit)
}
