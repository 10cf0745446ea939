package wal_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// plain returns the lines of a text without their indentation.
func plain(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return b.String()
}

func TestCodeInTheDocumentsIsFromTheExamples(t *testing.T) {
	requireCodeOfExamples(t, "tasks.md", ".")
	requireCodeOfExamples(t, "streams.md", "streams")
}

func requireCodeOfExamples(t *testing.T, page, dir string) {
	var examples string
	paths, err := filepath.Glob(dir + "/example*_test.go")
	require.NoError(t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		examples += plain(string(text))
	}
	text, err := os.ReadFile("../docs/library/" + page)
	require.NoError(t, err)
	document := strings.ReplaceAll(string(text), "\r\n", "\n")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(document, -1)
	require.NotEmpty(t, blocks)
	for _, block := range blocks {
		require.Contains(t, examples, plain(block[1]))
	}
	links := regexp.MustCompile(`\[([^]]+)\]\(([^)#:]+)\)`).FindAllStringSubmatch(document, -1)
	require.NotEmpty(t, links)
	for _, link := range links {
		text, err := os.ReadFile(filepath.Join("../docs/library", link[2]))
		if info, serr := os.Stat(filepath.Join("../docs/library", link[2])); serr == nil && info.IsDir() {
			continue
		}
		require.NoError(t, err)
		if name := strings.Trim(link[1], "`"); strings.HasPrefix(name, "Example") {
			require.Contains(t, string(text), "func "+name+"(")
		}
	}
}

func TestErrorsHaveTheTextsOfTheDocuments(t *testing.T) {
	document, err := os.ReadFile("../docs/library/operating.md")
	require.NoError(t, err)
	errs := map[string]string{
		"ErrCorrupt": (&wal.CorruptError{Path: "log/1.seg"}).Error() + (&wal.CorruptError{Path: "log/FRONT"}).Error(),
		"ErrVersion": (&segment.VersionError{Path: "log/FRONT"}).Error(),
	}
	for name, err := range map[string]error{
		"ErrUnknownOutcome": wal.ErrUnknownOutcome, "ErrFailed": wal.ErrFailed, "ErrNoSpace": wal.ErrNoSpace, "ErrNotReady": wal.ErrNotReady,
		"ErrLocked": wal.ErrLocked, "ErrTooLarge": wal.ErrTooLarge, "ErrTruncated": wal.ErrTruncated, "ErrConflict": wal.ErrConflict,
		"ErrKey": wal.ErrKey, "ErrCodec": wal.ErrCodec,
	} {
		errs[name] = err.Error()
	}
	rows := regexp.MustCompile("(?m)^\\| (`.*`) \\| `(Err.*?)` \\|").FindAllStringSubmatch(string(document), -1)
	require.Len(t, rows, len(errs))
	for _, row := range rows {
		for _, text := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(row[1], -1) {
			require.Contains(t, errs[row[2]], text[1], row[2])
		}
	}
}
