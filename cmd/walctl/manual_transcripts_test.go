//go:build unix

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/manual"
	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestTranscripts(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "openssl", "perl")
	bin := t.TempDir()
	require.NoError(t, os.Symlink(must(os.Executable()), filepath.Join(bin, "walctl"))) // see TestMain
	manual.EachTranscript(t, manual.WalctlDirs, func(t *testing.T, steps []manual.Step) {
		shell := manual.Start(t, bin)
		for _, step := range steps {
			shell.Follow(step)
		}
	})
}
