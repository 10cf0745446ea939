package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

func numberedLines(n int) []string {
	lines := make([]string, n)
	for i := range lines {
		lines[i] = fmt.Sprintf("line %d", i+1)
	}
	return lines
}

func TestCrashLosesNothing(t *testing.T) {
	need.Night(t, "a kill counts only if it comes within milliseconds of a report")
	a, b := writeLines(t, "a.go", numberedLines(6000)...), writeLines(t, "b.go", numberedLines(200)...)
	dir := filepath.Join(t.TempDir(), "store")
	code, out, errs := kv(dir, "crash", "-rounds", "2", "-writers", "16", "-durable-reads", a, filepath.Dir(b))
	require.Zero(t, code, errs)
	require.Contains(t, out, "6200 lines of 2 files")
	require.Contains(t, out, "loaded to the end")
	require.Regexp(t, `(?m)^round +1: acknowledged +\d+  recovered +\d+  in flight +\d+ `, out)
	require.Regexp(t, `\n\d+ puts acknowledged, 0 lost; \d+ more were in flight and survived; `+
		`\d+ keys match the log at LSN \d+`, out)
	require.GreaterOrEqual(t, len(regexp.MustCompile(`(?m)last report(, during a snapshot)?$`).FindAllString(out, -1)), 2)
}

func TestCrashLoadsOnlyAPartOfTheDefaultInput(t *testing.T) {
	t.Parallel()
	need.Programs(t, "go")
	code, out, errs := kv(t.TempDir(), "crash", "-rounds", "0", "-writers", "1")
	require.Zero(t, code, errs)
	var lines int
	_, err := fmt.Sscanf(out, "%d lines", &lines)
	require.NoError(t, err)
	require.LessOrEqual(t, lines, 150_000)
	require.Contains(t, out, fmt.Sprintf("\n%d puts acknowledged, 0 lost", lines))
}
