package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/need"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const root = "../.." // the root of the module, with README.md

func readme(t *testing.T) string { return document(t, "README.md") }

// document returns a file of the module as text.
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
	for _, want := range []string{"1 first <nil>\n2 second <nil>\n", "1 first <nil>\n2 second <nil>\n3 first <nil>\n4 second <nil>\n"} {
		program := exec.Command(binary)
		program.Dir = here
		out, err := program.CombinedOutput()
		require.NoError(t, err)
		require.Equal(t, want, string(out))
	}
}

func TestProgramOfTheReadmeIsFormattedAndShort(t *testing.T) {
	source := fenced(t, "README.md", "```go\n")
	formatted, err := format.Source([]byte(source))
	require.NoError(t, err)
	require.Equal(t, string(formatted), source)
	_, body, _ := strings.Cut(source, "func main() {\n")
	require.LessOrEqual(t, strings.Count(body, "\n")-1, 12)
}

func TestProgramOfTheReadmeIsTheExampleOfPackageWal(t *testing.T) {
	example := body(t, filepath.Join(root, "wal", "example_test.go"), nil, "Example")
	require.Equal(t, body(t, "README.md", []byte(fenced(t, "README.md", "```go\n")), "main"), example)
}

// body returns the statements of a function as text, from the call of Open on and without
// comments. It replaces the arguments of Open with "data" and nil.
func body(t *testing.T, name string, source []byte, function string) string {
	var src any
	if source != nil {
		src = source
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
	require.NoError(t, err)
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Name.Name != function {
			continue
		}
		var b bytes.Buffer
		opened := false
		for _, statement := range f.Body.List {
			ast.Inspect(statement, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && len(call.Args) == 2 {
					if s, ok := call.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "Open" {
						opened = true
						call.Args[0], call.Args[1] = &ast.BasicLit{Kind: token.STRING, Value: `"data"`}, ast.NewIdent("nil")
					}
				}
				return true
			})
			if opened {
				require.NoError(t, format.Node(&b, token.NewFileSet(), statement))
				b.WriteByte('\n')
			}
		}
		return b.String()
	}
	t.Fatalf("%s has no function %s", name, function)
	return ""
}

func TestManualShowsWhatVerifyPrints(t *testing.T) {
	torn, err := os.ReadFile(filepath.Join("testdata", "torn.golden"))
	require.NoError(t, err)
	require.Contains(t, strings.ReplaceAll(string(torn), "\r\n", "\n"), fenced(t, "docs/library/walctl.md", "```\n$ walctl verify log\n"))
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
		require.Contains(t, strings.Join(strings.Fields(document(t, "docs/library/limits.md")), " "), want)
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
	require.Contains(t, text, "\ngo test ./...\n")
}

func TestCommandsOfTheManualExist(t *testing.T) {
	text := readme(t)
	for _, page := range []string{"damage", "durability", "operating", "tasks", "walctl"} {
		text += document(t, "docs/library/"+page+".md")
	}
	commands := regexp.MustCompile("`walctl ([a-z-]+)").FindAllStringSubmatch(text, -1)
	require.NotEmpty(t, commands)
	for _, c := range commands {
		_, err := find(c[1])
		require.NoError(t, err)
	}
}
