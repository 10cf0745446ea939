package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
)

var update = flag.Bool("update", false, "write the files in testdata anew")

// result is the output and the exit code of walctl.
type result struct {
	exit        int
	out, errors string
}

func walctl(fsys vfs.FS, stdin string, args ...string) result {
	var out, errs bytes.Buffer
	exit := runOn(context.Background(), fsys, args, strings.NewReader(stdin), &out, &errs)
	return result{exit, withSlashes(out.String()), withSlashes(errs.String())}
}

// backslashed matches the relative path of a log's file as Windows writes it, also in JSON.
var backslashed = regexp.MustCompile(`((?:^|[^\\\w.-])[\w.-]+)\\\\?([0-9][0-9a-f]*\.|[A-Z]{4}|\.[a-z]{4}|notes\.)`)

// withSlashes turns log\FRONT into log/FRONT, so that each golden file holds on Windows too.
// It leaves a binary stream as it is.
func withSlashes(text string) string {
	if filepath.Separator == '/' || strings.Contains(text, "\x00") {
		return text
	}
	return backslashed.ReplaceAllString(text, "$1/$2")
}

// liveRounds returns how often a test looks at a log beside its writer. Under Wine, each look takes
// many times longer: it opens files through one server, for which the writer competes.
func liveRounds(t *testing.T) int {
	if need.Wine() {
		return 4
	}
	return scale.Pick(t, 12, 60, 60, 60)
}

// inFixedWorld runs f with a clock that stands still in the year 2000, and with the same random
// numbers each time. So a log has the same bytes in every run.
func inFixedWorld(t *testing.T, f func(t *testing.T)) {
	before := rand.Reader
	rand.Reader = mathrand.NewChaCha8([32]byte{})
	defer func() { rand.Reader = before }()
	inStillTime(t, f)
}

var timeIsStill bool

// inStillTime runs f with a clock that stands still. So the log does nothing because of time,
// however slow the machine is.
func inStillTime(t *testing.T, f func(t *testing.T)) {
	if timeIsStill {
		f(t)
		return
	}
	t.Setenv("STILL_TIME", "true") // it refuses a parallel test, which would share timeIsStill and rand.Reader
	timeIsStill = true
	defer func() { timeIsStill = false }()
	synctest.Test(t, f)
}

// pass lets a second pass on the clock of [inStillTime], and waits for the work in the background.
func pass() {
	time.Sleep(time.Second)
	synctest.Wait()
}

// run runs the command line on the operating system's file system.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return runOn(context.Background(), vfs.OS(), args, stdin, stdout, stderr)
}

// all returns the commands of all sections.
func all() (list []*command) {
	for _, s := range sections {
		list = append(list, s.commands...)
	}
	return list
}

// flagsOf returns the flags of a command.
func flagsOf(c *command) []cli.Flag { return new(tool).declare(c, "").Flags }

// find returns the command with the name, or nil.
func find(name string) *command {
	for _, c := range all() {
		if c.name == name {
			return c
		}
	}
	return nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// golden compares got with the file in testdata. For invalid UTF-8, encoding/json writes U+FFFD as an
// escape up to Go 1.26, and as itself from Go 1.27 on. Both mean the same, and the files have the escape.
func golden(t *testing.T, name, got string) {
	got = strings.ReplaceAll(got, "\ufffd", `\ufffd`)
	file := filepath.Join("testdata", name+".golden")
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o777))
		require.NoError(t, os.WriteFile(file, []byte(got), 0o666))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, strings.ReplaceAll(string(want), "\r\n", "\n"), got)
}

// typed is the standard input of the commands in a session.
const typed = "seven\neight\n"

// session runs the command lines and returns what a terminal would show.
func session(fsys vfs.FS, lines ...string) string {
	var s strings.Builder
	for _, line := range lines {
		r := walctl(fsys, typed, strings.Fields(line)...)
		if r.errors != "" && r.out != "" && !strings.HasSuffix(r.out, "\n") {
			r.out += "\n"
		}
		s.WriteString("$ walctl " + line + "\n" + r.out + r.errors)
		if r.exit != 0 {
			s.WriteString("exit " + string(rune('0'+r.exit)) + "\n")
		}
	}
	return s.String()
}

// succeeds runs a command line that must exit with 0, and returns its output.
func succeeds(t *testing.T, fsys vfs.FS, args ...string) string {
	t.Helper()
	r := walctl(fsys, "", args...)
	require.Zero(t, r.exit, "%s: %s%s", args, r.out, r.errors)
	return r.out
}

// answers runs a command line, and checks its exit code and a part of its output.
func answers(t *testing.T, fsys vfs.FS, line string, exit int, part string) {
	t.Helper()
	r := walctl(fsys, typed, strings.Fields(line)...)
	require.Contains(t, r.out+r.errors, part, line)
	require.Equal(t, exit, r.exit, "%s: %s", line, r.out+r.errors)
	require.NotContains(t, r.out+r.errors, "RESERVE", line)
}

// withStore is session for lines in which STORE is the directory store.
func withStore(fsys vfs.FS, store string, lines ...string) string {
	var text strings.Builder
	for _, line := range lines {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "STORE", store)
		}
		r := walctl(fsys, typed, args...)
		fmt.Fprintf(&text, "$ walctl %s\n%s%sexit %d\n\n", line, r.out, r.errors, r.exit)
	}
	return strings.NewReplacer(strings.ReplaceAll(store, `\`, `\\`), "STORE", store, "STORE", filepath.ToSlash(store), "STORE").Replace(text.String())
}

// printed returns what print writes as text, and then as JSON.
func printed(t *testing.T, print func(printer) error) string {
	var out bytes.Buffer
	for _, asJSON := range []bool{false, true} {
		p := printer{stdout: bufio.NewWriter(&out), json: asJSON}
		require.NoError(t, print(p))
		require.NoError(t, p.stdout.Flush())
	}
	return out.String()
}

// asWalctl returns the path of a program with the name walctl, in a directory of its own.
func asWalctl(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "walctl")
	require.NoError(t, os.Symlink(must(os.Executable()), path)) // see TestMain
	return path
}

// process returns walctl as a process of its own.
func process(line ...string) *exec.Cmd {
	c := exec.Command(must(os.Executable()), line...)
	c.Args[0] = "walctl" // see TestMain
	return c
}
