package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"io"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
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

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const dir = "log"

// open opens the log in dir with small segments.
func open(t *testing.T, fsys vfs.FS) *wal.Log {
	l, err := wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 8 << 10})
	require.NoError(t, err)
	return l
}

func appendAll(t *testing.T, l *wal.Log, records ...string) {
	for _, r := range records {
		_, err := l.Append([]byte(r))
		require.NoError(t, err)
	}
}

// threeSegments returns a file system with a log that was closed cleanly. Its segments 1 to 3
// have two records each, 1 to 6.
func threeSegments(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three", "four")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "five", "six")
		require.NoError(t, l.Close())
	})
	return fsys
}

// crashed returns a file system with a log of one segment, as the process left it when it died.
// The last record was acknowledged, but no watermark covers it yet.
func crashed(t *testing.T, records ...string) *memfs.Mem {
	var left *memfs.Mem
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		// The segment is so large that the log does not make the next one yet.
		l, err := wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 64 << 10})
		require.NoError(t, err)
		appendAll(t, l, records...)
		require.NoError(t, l.TruncateFront(1)) // drops nothing, and FRONT names the segment
		left = fsys.Clone()
		require.NoError(t, l.Close())
	})
	return left
}

func path(id uint64) string { return segment.Path(dir, id) }

func read(t *testing.T, fsys vfs.FS, name string) []byte {
	f, err := fsys.Open(name, vfs.ReadOnly)
	require.NoError(t, err)
	defer f.Close()
	info, err := f.Stat()
	require.NoError(t, err)
	b := make([]byte, info.Size)
	if _, err = f.ReadAt(b, 0); err != io.EOF {
		require.NoError(t, err)
	}
	return b
}

// write replaces the content of a file with b.
func write(t *testing.T, fsys vfs.FS, name string, b []byte) {
	f, err := fsys.Open(name, vfs.ReadWrite)
	if err != nil {
		f, err = fsys.Create(name)
	}
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Truncate(int64(len(b))))
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
}

// flip changes one bit in the first record or meta that is text, or ends with it. Zeros fill the last
// 8 bytes of a frame: without two of them a checksum could be taken for a short text.
func flip(t *testing.T, fsys vfs.FS, name, text string) {
	b := read(t, fsys, name)
	at := bytes.Index(b, []byte(text+"\x00\x00"))
	require.GreaterOrEqual(t, at, 0, "%s is not in %s", text, name)
	b[at] ^= 1
	write(t, fsys, name, b)
}

// zero clears the bytes from offset from up to offset to.
func zero(t *testing.T, fsys vfs.FS, name string, from, to int) {
	b := read(t, fsys, name)
	clear(b[from:min(to, len(b))])
	write(t, fsys, name, b)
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
