package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest"
)

var update = flag.Bool("update", false, "write the golden files")

const asCommand = "RUN_AS_TIDEMARK"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "TIDEMARK_") || name == "COLUMNS" {
			os.Unsetenv(name)
		}
	}
	servertest.Tune()
	os.Exit(m.Run())
}

type result struct {
	code           int
	stdout, stderr string
}

func runWith(ctx context.Context, stdin io.Reader, args ...string) result {
	var stdout, stderr strings.Builder
	t := &tool{ctx: ctx, program: "tidemark", stdin: stdin, stdout: &stdout, stderr: &stderr, parserOptions: onlyCommandOf(args)}
	return result{t.run(args), stdout.String(), stderr.String()}
}

func tidemark(args ...string) result { return piped("", args...) }

func piped(stdin string, args ...string) result {
	return runWith(context.Background(), strings.NewReader(stdin), args...)
}

// ok returns the output of a command that has succeeded.
func (r result) ok(t *testing.T) string {
	t.Helper()
	require.Equal(t, exitDone, r.code, r.stdout+r.stderr)
	return r.stdout
}

// fails checks the exit code, and that the command has said each text.
func (r result) fails(t *testing.T, code int, texts ...string) {
	t.Helper()
	require.Equal(t, code, r.code, r.stdout+r.stderr)
	for _, text := range texts {
		require.Contains(t, r.stdout+r.stderr, text)
	}
}

// connect starts a server, and makes it the server of all commands.
func connect(t *testing.T) *servertest.Server {
	s := servertest.Start(t, servertest.Options{})
	t.Setenv("TIDEMARK_SERVER", s.Addr)
	return s
}

// background runs a command until the test ends or calls stop, which returns the exit code.
func background(t *testing.T, stdin io.Reader, args ...string) (stdout *bufio.Scanner, stop func() int) {
	ctx, cancel := context.WithCancel(context.Background())
	reader, writer := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- (&tool{ctx: ctx, program: "tidemark", stdin: stdin, stdout: writer, stderr: t.Output()}).run(args)
		writer.Close()
	}()
	stop = sync.OnceValue(func() int {
		cancel()
		io.Copy(io.Discard, reader)
		return <-code
	})
	t.Cleanup(func() { stop() })
	return bufio.NewScanner(reader), stop
}

// until returns the lines up to the first one with text.
func until(t *testing.T, lines *bufio.Scanner, text string) (all string) {
	t.Helper()
	for lines.Scan() {
		if all += lines.Text() + "\n"; strings.Contains(lines.Text(), text) {
			return all
		}
	}
	require.Fail(t, "the output has ended", "want %q, got %q", text, all)
	return ""
}

var urlPattern = regexp.MustCompile(`https?://\S+:\d+`)

// serve runs the command serve on a free port.
func serve(t *testing.T, args ...string) (banner, url string, stop func() int) {
	stdout, stop := background(t, nil, append([]string{"serve", "--listen=127.0.0.1:0"}, args...)...)
	banner = until(t, stdout, "Ctrl-C")
	return banner, urlPattern.FindString(banner), stop
}

func write(t *testing.T, path, content string) string {
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// numbers returns the lines from 1 to n.
func numbers(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintln(&text, i+1)
	}
	return text.String()
}

// snapshot returns the size and the time of everything in dir.
func snapshot(t *testing.T, dir string) (list []string) {
	require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			list = append(list, fmt.Sprint(path, info.Size(), info.ModTime()))
		}
		return err
	}))
	return list
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		write(t, path, got)
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "go test -update writes the file")
}

func TestHelpListsCommandsAndExitCodes(t *testing.T) {
	golden(t, "help.txt", tidemark("--help").ok(t))
	require.Equal(t, tidemark("--help"), tidemark())
	require.Equal(t, tidemark("trim", "--help").ok(t), tidemark("help", "trim").ok(t))
}

// The manual has no list of commands and flags. It sends the reader to the help.
func TestTheHelpExplainsEveryCommandAndFlag(t *testing.T) {
	for _, node := range newParser(new(commands)).Model.Leaves(false) {
		require.NotEmpty(t, node.Help, node.Path())
		for _, flag := range node.Flags {
			require.NotEmpty(t, flag.Help, "%s --%s", node.Path(), flag.Name)
		}
	}
	help := tidemark("serve", "--help").ok(t)
	for _, flag := range flagsOfServe() {
		require.Regexp(t, `--(\[no-\])?`+flag.Name+`[= ]`, help)
		require.Contains(t, help, "($"+flag.Envs[0]+")")
	}
}

func TestHelpInputPrintsTheFormsOfValuesAndFiles(t *testing.T) {
	help := tidemark("help", "input").ok(t)
	require.Contains(t, help, "RFC 3339")
	require.Contains(t, help, "PEM files")
}

func TestTheShellGetsCompletions(t *testing.T) {
	require.Equal(t, "complete -C tidemark tidemark\n", tidemark("completion", "bash").ok(t))
	for line, want := range map[string]string{
		"tidemark ta":                           "tail",
		"tidemark logs u":                       "update",
		"tidemark groups res":                   "reset",
		"tidemark groups reset g --dr":          "--dry-run",
		"tidemark serve --tls-k":                "--tls-key",
		"tidemark logs create --compression zs": "zstd",
		"tidemark append -f main_t":             "main_test.go",
	} {
		t.Setenv("COMP_LINE", line)
		require.Equal(t, want+"\n", tidemark("tidemark", "x", "y").ok(t), line)
	}
}

func FuzzFlagValues(f *testing.F) {
	for _, seed := range []string{"7d", "65535d", "-1h", "1.5GiB", "9EiB", "2026-01-31", "earliest", "\x1b[2J\xff"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var s size
		var p, again period
		if s.UnmarshalText(text) == nil {
			require.GreaterOrEqual(t, s, size(0))
		}
		if p.UnmarshalText(text) == nil && p < 65535*period(day) {
			require.NoError(t, again.UnmarshalText([]byte(p.String())))
			require.Equal(t, p, again)
		}
		new(moment).UnmarshalText(text)
		new(place).UnmarshalText(text)
		new(destination).UnmarshalText(text)
		require.Equal(t, harmless(printable(text)), printable(text))
	})
}
