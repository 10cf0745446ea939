package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestHelpHasTheFormsOfInput(t *testing.T) {
	help := walctl(memfs.NewMem(), "", "help", "input")
	require.Equal(t, exitSound, help.exit)
	require.Contains(t, help.out, "A duration needs a unit")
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
		for _, v := range c.prints {
			what, fields := fieldsOf(v)
			require.NotEmpty(t, what, "%T", v)
			for _, f := range fields {
				require.NotEmpty(t, f.name, "%T", v)
				require.NotEmpty(t, f.doc, "%T: %s", v, f.name)
			}
		}
	}
}

func TestEachWayToAskForHelpDescribesTheCommand(t *testing.T) {
	for _, line := range []string{"help ls", "ls -h", "ls --help", "ls log -h"} {
		answers(t, memfs.NewMem(), line, exitSound, "walctl ls [options] DIR")
	}
}

func TestHelpSaysWhatThereIs(t *testing.T) {
	golden(t, "help", session(memfs.NewMem(), "help", "version -h"))
}
