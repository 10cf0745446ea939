package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

func TestDecodeAsksOneProgram(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the programs need sh")
	}
	need.Programs(t, "sh", "sed", "cat", "head")
	fsys := varied(t)
	dump := func(command string, flags ...string) result {
		return walctl(fsys, "", append([]string{"dump", "-decode", command, dir}, flags...)...)
	}
	require.Equal(t, result{out: "record 2: <6265746100ff>\nrecord 3: <>\nmeta, more, 6 bytes: \"term 1\"\nrecord 4: <696e2061206261746368>\n"},
		dump("sed 's/.*/<&>/'", "-n", "3"))
	require.Equal(t, result{out: "{\"lsn\":2,\"decoded\":\"6265746100ff\"}\n"}, dump("cat", "-json", "-n", "1"))
	r := dump("head -n 2")
	require.Equal(t, "record 2: 6265746100ff\nrecord 3: \n", firstLines(r.out, 2))
	require.Contains(t, r.errors, `-decode "head -n 2": no line for record 4`)
	require.Equal(t, exitError, r.exit)
	r = dump("echo no such type >&2; exit 7")
	require.Contains(t, r.errors, "no such type\n")
	require.Contains(t, r.errors, "exit status 7")
	require.Equal(t, exitError, r.exit)
	require.Contains(t, dump("cat; exit 3").errors, "exit status 3")
	require.Contains(t, dump("cat; echo more").errors, `a line more than there are records: "more"`)
}

func firstLines(s string, n int) string {
	return strings.Join(strings.SplitAfter(s, "\n")[:n], "")
}

// A program may collect its output. Then dump must not wait for each answer.
func TestDecodeNeedsNoFlush(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the programs need sh")
	}
	need.Programs(t, "sh", "sort")
	fsys := memfs.NewMem()
	var b wal.Batch
	for range 20_000 {
		b.Add([]byte("x"))
	}
	l, err := wal.Open(dir, &wal.Options{FS: fsys})
	require.NoError(t, err)
	_, err = l.AppendBatch(&b)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	r := walctl(fsys, "", "dump", "-decode", "sort", dir) // sort prints nothing before it has read everything
	require.Equal(t, 20_000, strings.Count(r.out, ": 78\n"), r.errors)
}
