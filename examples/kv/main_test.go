package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// asCommand is set when the test binary must run as the command, since crash starts its own
// binary.
const asCommand = "KV_TEST_AS_COMMAND"

// childFails makes that command end at once.
const childFails = "KV_TEST_CHILD_FAILS"

func TestMain(m *testing.M) {
	if os.Getenv(childFails) != "" {
		os.Exit(3)
	}
	if os.Getenv(asCommand) != "" {
		os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
	}
	if err := os.Setenv(asCommand, "1"); err != nil { // for the children
		panic(err)
	}
	os.Exit(m.Run())
}

// kv runs a command on the store in dir.
func kv(dir string, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	if dir != "" {
		args = append([]string{"-dir", dir}, args...)
	}
	code = run(args, &out, &errs)
	return code, out.String(), errs.String()
}

// requirePrints requires that a command succeeds and prints want.
func requirePrints(t *testing.T, want, dir string, args ...string) {
	t.Helper()
	code, out, errs := kv(dir, args...)
	require.Equal(t, want, out)
	require.Empty(t, errs)
	require.Zero(t, code)
}

func open(t *testing.T, dir string) engine.Store {
	t.Helper()
	s, err := openStore(files.OS(), dir, wal.Options{SegmentSize: 16 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func writeLines(t *testing.T, name string, lines ...string) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o644))
	return name
}

func TestCommandsPrint(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	file := writeLines(t, "f", "one", "", "three")
	code, out, errs := kv(dir, "load", file)
	require.Zero(t, code, errs)
	require.Contains(t, out, "3 lines of 1 files in ")
	require.Empty(t, errs)

	requirePrints(t, "three\n", dir, "get", file+":0000003")
	requirePrints(t, "\n", dir, "get", file+":0000002")
	requirePrints(t, "", dir, "put", "zz", "last")
	requirePrints(t, "zz\tlast\n", dir, "scan", "zz")
	requirePrints(t, file+":0000002\t\n"+file+":0000003\tthree\n", dir, "scan", file+":0000002", "2")
	requirePrints(t, "", dir, "scan", file, "0")
	requirePrints(t, "4 keys as of LSN 4\n", dir, "snapshot")
	requirePrints(t, "", dir, "delete", file+":0000002")
	requirePrints(t, file+":0000001\tone\n"+file+":0000003\tthree\nzz\tlast\n", dir, "scan")
}

func TestHelpSaysWhatItShows(t *testing.T) {
	code, _, errs := kv("", "crash", "-help")
	require.Zero(t, code)
	require.Contains(t, errs, "no acknowledged put is lost")
	code, _, errs = kv("", "-help")
	require.Zero(t, code)
	require.Equal(t, usage, errs)
}

func TestBadInputIsToldClearly(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	requirePrints(t, "", store, "put", "k", "v")
	file := writeLines(t, "f", "one")
	other := filepath.Dir(file)
	long := writeLines(t, "long", "short", strings.Repeat("x", maxLine+1))
	absent := filepath.Join(other, "absent")
	for _, c := range []struct {
		args []string // the first is the directory
		code int
		want string
	}{
		{[]string{store, "get", "nothing"}, 1, `no key "nothing" in `},
		{[]string{store, "delete", "nothing"}, 1, `no key "nothing" in `},
		{[]string{store, "-archive", "", "put", "k", "v"}, 2, "want a path"},
		{[]string{store, "load", absent}, 1, "absent: "},
		{[]string{store, "load", file, absent}, 1, "absent: "},
		{[]string{store, "load", other}, 1, "is a directory, want a file"},
		{[]string{store, "load", long}, 1, "long: line 2: "},
		{[]string{absent, "get", "k"}, 1, "no kv store in " + absent + ": it does not exist"},
		{[]string{absent, "snapshot"}, 1, "it does not exist"},
		{[]string{absent, "delete", "k"}, 1, "it does not exist"},
		{[]string{other, "get", "k"}, 1, "it has f, and no directory log"},
		{[]string{other, "load", file}, 1, "it has f, and no directory log"},
		{[]string{t.TempDir(), "scan"}, 1, "it is empty"},
		{[]string{file, "get", "k"}, 1, file},
		{[]string{file, "load", file}, 1, file},
		{[]string{filepath.Join(file, "below"), "load", file}, 1, "below"},
		{[]string{other, "crash"}, 1, "is not empty: it has f"},
		{[]string{absent, "crash", file}, 2, "crash does not take 1 arguments"},
		{[]string{store, "crash", "-rounds", "-1"}, 2, "-rounds is -1"},
		{[]string{store, "crash", "-round", "1"}, 2, "-round"},
		{[]string{store, "scan", "k", "many"}, 2, `N is "many"`},
		{[]string{store, "get"}, 2, "get does not take 0 arguments"},
		{[]string{store, "frob"}, 2, `no command "frob"`},
		{[]string{store, "-frob"}, 2, "-frob"},
		{[]string{store}, 2, "usage"},
	} {
		code, out, errs := kv(c.args[0], c.args[1:]...)
		require.Contains(t, errs, c.want, c.args)
		require.Equal(t, c.code, code, c.args)
		require.Empty(t, out, c.args)
	}
	require.NoDirExists(t, absent)
	requirePrints(t, "v\n", store, "get", "k")
}

func TestSecondWriterIsTurnedAway(t *testing.T) {
	dir := t.TempDir()
	_, err := open(t, dir).Put(t.Context(), "k", "v")
	require.NoError(t, err)
	code, _, errs := kv(dir, "snapshot")
	require.Equal(t, 1, code)
	require.Contains(t, errs, "the log is open elsewhere")
	requirePrints(t, "v\n", dir, "get", "k")
}

func TestGetSeesEachAcknowledgedPutBesideSnapshots(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	for i := range scale.Pick(t, 10, 50, 500, 5_000) {
		_, err := s.Put(t.Context(), "k", fmt.Sprint(i))
		require.NoError(t, err)
		saved := make(chan error, 1)
		go func() { saved <- s.Save(t.Context()) }()
		requirePrints(t, fmt.Sprintln(i), dir, "get", "k")
		require.NoError(t, <-saved)
	}
}

// pause is a place in a pipe at which its reader would wait.
type pause func()

func (p pause) Read([]byte) (int, error) {
	p()
	return 0, io.EOF
}

func TestLoadDoesNotHoldLinesBackWhileItWaitsForAPipe(t *testing.T) {
	dir := t.TempDir()
	check := pause(func() { requirePrints(t, "f:0000001\ta\nf:0000002\tb\n", dir, "scan") })
	pipe := io.MultiReader(strings.NewReader("a\r\nb\nc"), check, strings.NewReader("c\nd"))
	_, err := loadLines(t.Context(), open(t, dir), "f", pipe)
	require.NoError(t, err)
	requirePrints(t, "f:0000001\ta\nf:0000002\tb\nf:0000003\tcc\nf:0000004\td\n", dir, "scan")
}
