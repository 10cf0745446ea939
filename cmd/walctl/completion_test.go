package main

import (
	"testing"

	"github.com/stretchr/testify/require"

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
