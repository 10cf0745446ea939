package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// askForWords is the flag with which the scripts ask walctl for the next word.
const askForWords = "--generate-shell-completion"

func TestEachShellHasAScript(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		require.Contains(t, succeeds(t, memfs.NewMem(), "completion", shell), askForWords)
	}
	require.Equal(t, exitError, walctl(memfs.NewMem(), "", "completion", "tcsh").exit)
}

func TestCompletionNamesWordsAndRunsNoCommand(t *testing.T) {
	fsys := threeSegments(t)
	before := fsys.Hash()
	require.Contains(t, string(must(process(askForWords).Output())), "\nls:") // package cli reads os.Args here
	require.Regexp(t, "^--expect:", succeeds(t, fsys, "verify", "-e", askForWords))
	succeeds(t, fsys, "truncate", "-after", "1", dir, askForWords)
	succeeds(t, fsys, "truncate", "-after", "1", "--", dir, askForWords)
	require.Equal(t, before, fsys.Hash())
}

// pressTab does what bash does at a Tab after the words in its arguments. Its walctl writes its arguments to the file asked.
const pressTab = `
walctl() { echo "$*" >>asked; printf '%s\n' 'truncate:drop records' '--before:the LSN'; }
COMP_WORDS=(walctl "$@")
COMP_CWORD=$#
_walctl walctl "${COMP_WORDS[COMP_CWORD]}"
echo "${COMPREPLY[@]}"`

func TestBashCompletesWithoutEvaluatingTheLine(t *testing.T) {
	need.Programs(t, "bash", "cut")
	script := succeeds(t, memfs.NewMem(), "completion", "bash") + pressTab
	for _, c := range []struct {
		words          []string
		asked, offered string
	}{
		{[]string{"tr"}, askForWords, "truncate"},
		{[]string{"truncate", "--b"}, "truncate --b " + askForWords, "--before"},
		{[]string{"truncate", "log", ">", "out", "-b"}, "truncate -b " + askForWords, "-before"},
		{[]string{"truncate", "-before", "5", "log", ">", "o"}, "truncate " + askForWords, ""},
	} {
		bash := exec.Command("bash", append([]string{"-c", script, "bash"}, c.words...)...)
		bash.Dir = t.TempDir()
		require.Equal(t, c.offered+"\n", string(must(bash.Output())), c.words)
		require.Equal(t, c.asked+"\n", string(must(os.ReadFile(filepath.Join(bash.Dir, "asked")))), c.words)
		require.Len(t, must(os.ReadDir(bash.Dir)), 1, "%s: bash has made a file", c.words)
	}
}
