package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// manPage is the man page in the repository.
const manPage = "docs/walctl.1"

func TestManPageIsThatOfTheHelp(t *testing.T) {
	page := walctl(memfs.NewMem(), "", "man").out
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(root, manPage), []byte(page), 0o666))
	}
	require.Equal(t, page, document(t, manPage))
	plain := strings.NewReplacer(`\-`, "-", `\e`, `\`, `\&`, "").Replace(page)
	for _, c := range all() {
		help := walctl(memfs.NewMem(), "", "help", c.name).out
		for _, line := range strings.Split(strings.TrimSpace(c.long), "\n") {
			require.Contains(t, help, line)
			require.Contains(t, plain, line, c.name)
		}
		for _, v := range c.prints {
			what, fields := fieldsOf(v)
			require.NotEmpty(t, what, "%T", v)
			for _, f := range fields {
				require.NotEmpty(t, f.name, "%T", v)
				require.NotEmpty(t, f.doc, "%T: %s", v, f.name)
				require.Contains(t, plain, f.doc)
			}
		}
	}
}

func TestHelpHasTheFormsOfInput(t *testing.T) {
	help := walctl(memfs.NewMem(), "", "help", "input")
	require.Equal(t, exitSound, help.exit)
	require.Equal(t, human.Forms+"\n", help.out)
}

func TestEveryCommandIsDescribed(t *testing.T) {
	for _, c := range all() {
		require.NotEmpty(t, c.short, c.name)
		require.NotEmpty(t, c.long, c.name)
		require.GreaterOrEqual(t, c.max, c.min, c.name)
		for _, line := range strings.Split(c.long, "\n") {
			require.LessOrEqual(t, len(line), 100, "%s: %s", c.name, line)
		}
		for _, e := range c.examples {
			require.Contains(t, e.line, "walctl "+c.name)
		}
	}
}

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
