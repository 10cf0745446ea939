package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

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

func TestHelpSaysWhatThereIs(t *testing.T) {
	golden(t, "help", session(memfs.NewMem(), "help", "version -h"))
}
