package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/internal/testkit/manual"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const root = "../.." // the root of the repository, with README.md

func readme(t *testing.T) string { return document(t, "README.md") }

// document returns a file of the repository as text.
func document(t *testing.T, name string) string {
	b, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return strings.ReplaceAll(string(b), "\r\n", "\n")
}

// fenced returns the rest of the first block of a document that begins with the given text.
func fenced(t *testing.T, name, begin string) string {
	_, rest, found := strings.Cut(document(t, name), begin)
	require.True(t, found, "%s has no block %q", name, begin)
	block, _, found := strings.Cut(rest, "\n```\n")
	require.True(t, found)
	return block + "\n"
}

func TestProgramOfTheReadmeRuns(t *testing.T) {
	t.Parallel()
	need.Programs(t, "go")
	here := t.TempDir()
	source := filepath.Join(here, "main.go")
	require.NoError(t, os.WriteFile(source, []byte(fenced(t, "README.md", "```go\n")), 0o666))
	binary := filepath.Join(here, "program.exe")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", binary, source)
	build.Dir = root
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, want := range []string{
		"1 open account a\n2 debit a 5\n3 credit b 5\n",
		"2 debit a 5\n3 credit b 5\n4 open account a\n5 debit a 5\n6 credit b 5\n",
	} {
		program := exec.Command(binary)
		program.Dir = here
		out, err := program.CombinedOutput()
		require.NoError(t, err)
		require.Equal(t, want, string(out))
	}
}

func TestProgramOfTheReadmeIsTheExampleOfPackageWal(t *testing.T) {
	_, program, _ := strings.Cut(fenced(t, "README.md", "```go\n"), "func main() {\n")
	main, functions, found := strings.Cut(program, "\n}\n")
	require.True(t, found)
	example := document(t, "wal/example_readme_test.go")
	require.Contains(t, example, strings.Replace(main, `"data"`, "dir", 1))
	require.Contains(t, example, functions)
}

func TestNumbersOfTheDocumentsAreThoseOfTheCode(t *testing.T) {
	require.Contains(t, readme(t), fmt.Sprintf("up to %s, or %s if", size(wal.DefaultMaxRecordSize), size(segment.MaxData)))
	require.Contains(t, document(t, "docs/library/durability.md"), fmt.Sprintf("`SyncEvery` (%d ms)", wal.DefaultSyncEvery.Milliseconds()))
	for _, want := range []string{
		fmt.Sprintf("| a record | 0 bytes to %s | %s: `Options.MaxRecordSize` |", size(wal.DefaultMaxRecordSize), size(segment.MaxData)),
		fmt.Sprintf("| a batch | %s |", size(wal.DefaultSegmentSize)),
		fmt.Sprintf("| the meta | | %s |", size(wal.MaxMetaSize)),
		fmt.Sprintf("| %s. The first ones are smaller | %s to %s: `Options.SegmentSize` |", size(wal.DefaultSegmentSize), size(wal.MinSegmentSize), size(wal.MaxSegmentSize)),
		fmt.Sprintf("takes %d bytes more than its data, and up to %d of padding. Each group, which is the records of one write, takes %d, and each segment %d", segment.FrameHeaderSize,
			segment.FrameSize(1)-segment.FrameHeaderSize-1, segment.GroupHeaderSize, segment.HeaderSize),
	} {
		require.Contains(t, strings.Join(strings.Fields(document(t, "docs/library/space.md")), " "), want)
	}
	_, err := wal.Open(dir, &wal.Options{FS: wal.NewMemFS(), MaxRecordSize: segment.MaxData + 1})
	require.ErrorContains(t, err, fmt.Sprint(segment.MaxData))
}

// size returns n with its unit, such as "64 MiB".
func size(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for n >= 1024 && n%1024 == 0 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return fmt.Sprintf("%d %s", n, units[0])
}

func TestFilesAndCommandsOfTheReadmeExist(t *testing.T) {
	text := readme(t)
	for _, name := range regexp.MustCompile("`([a-z./]+\\.go)`").FindAllStringSubmatch(text, -1) {
		require.FileExists(t, filepath.Join(root, name[1]))
	}
	for _, dir := range regexp.MustCompile(`go run \./(\S+)`).FindAllStringSubmatch(text, -1) {
		require.DirExists(t, filepath.Join(root, dir[1]))
	}
}

func TestCommandsAndFlagsOfTheManualExist(t *testing.T) {
	mentions := manual.Mentions(t, "walctl")
	require.NotEmpty(t, mentions)
	for _, m := range mentions {
		succeeds(t, memfs.NewMem(), "help", m.Words[0])
		for _, name := range m.Flags() {
			named := func(f cli.Flag) bool { return f.Names()[0] == name }
			require.True(t, slices.ContainsFunc(flagsOf(find(m.Words[0])), named), "%v: -%s", m, name)
		}
	}
}
