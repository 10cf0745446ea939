//go:build unix

package main

import (
	"path/filepath"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/manual"
	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestTranscripts(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "openssl", "perl")
	bin := filepath.Dir(asWalctl(t))
	manual.EachTranscript(t, manual.WalctlDirs, func(t *testing.T, steps []manual.Step) {
		shell := manual.Start(t, bin)
		for _, step := range steps {
			shell.Follow(step)
		}
	})
}
