package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestManPageHasTheTextsOfTheHelp(t *testing.T) {
	page := strings.NewReplacer(`\-`, "-", `\\`, `\`, `\&`, "").Replace(succeeds(t, memfs.NewMem(), "man"))
	require.Contains(t, page, "--accept-loss")
	texts := []string{about(), aboutInput}
	for _, c := range all() {
		texts = append(texts, c.description())
	}
	for line := range strings.Lines(strings.Join(texts, "\n")) {
		require.True(t, strings.Contains(page, strings.TrimSpace(line)), line)
	}
}
