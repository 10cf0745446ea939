package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

func TestAppendSaysHowMuchIsDurable(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		r := walctl(fsys, "a\nb\r\n\nlast, without newline", "append", "-raw", dir)
		require.Equal(t, result{0, "durable: records 1 to 4; 24 B in 0s, 4000000 lines a second\n", ""}, r)
		r = walctl(fsys, "5\n6\n7\n", "append", "-batch", "2", "--", dir)
		require.Equal(t, result{0, "durable: records 5 to 7; 3 B in 0s, 3000000 lines a second\n", ""}, r)
		r = walctl(fsys, "", "append", dir)
		require.Equal(t, result{0, "no lines to append\n", ""}, r)
		golden(t, "appended", session(fsys, "dump log"))
	})
}

func TestAppendThatFailsSaysWhatIsDurable(t *testing.T) {
	cases := map[string]struct {
		args  string
		stdin io.Reader
		fault memfs.Fault
		says  string
	}{
		"line too long": {"append -raw log -segment-size 8192", io.MultiReader(strings.NewReader("a\nb\n"), io.LimitReader(zeros{}, wal.DefaultMaxRecordSize+1)),
			memfs.Fault{At: -1}, "standard input, line 3: longer than 16777216 bytes; durable so far: 2 lines, records 1 to 2"},
		"input fails": {"append log -segment-size 8192", io.MultiReader(strings.NewReader("a\nb\nc\nhalf"), failing{}),
			memfs.Fault{At: -1}, "line 4: the cable is out; durable so far: 3 lines, records 1 to 3"},
		"sync fails": {"append log -segment-size 8192", strings.NewReader("a\n"),
			memfs.Fault{Sticky: true, Match: func(c vfs.Call) bool { return c.Op == vfs.Sync && c.Name == path(1) }}, "durable so far: 0 lines"},
		"no space": {"append log -segment-size 8192", strings.NewReader("a\n"),
			memfs.Fault{Err: syscall.ENOSPC, Sticky: true, Match: func(c vfs.Call) bool { return c.Op == vfs.Allocate }}, "no space"},
	}
	for name, c := range cases {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			fsys := memfs.NewFaulty(memfs.NewMem())
			fsys.Set(c.fault)
			var errs strings.Builder
			exit := runOn(context.Background(), fsys, strings.Fields(c.args), c.stdin, io.Discard, &errs)
			require.Equal(t, 1, exit)
			require.Contains(t, errs.String(), c.says)
		})
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("the cable is out") }

func TestAppendRefusesWhatIsNotItsOwn(t *testing.T) {
	fsys := threeSegments(t)
	flip(t, fsys, path(3), "five")
	before := fsys.Hash()
	r := walctl(fsys, "x\n", "append", dir)
	require.Equal(t, 2, r.exit)
	require.Contains(t, r.errors, withSlashes(path(3)))
	require.Equal(t, before, fsys.Hash())

	fsys = threeSegments(t)
	l := open(t, fsys)
	defer l.Close()
	require.Contains(t, walctl(fsys, "x\n", "append", dir).errors, "a program has the log in log open")
}

func TestAppendReadsAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "lines")
	require.NoError(t, os.WriteFile(file, []byte("a\nb\n"), 0o666))
	fsys := memfs.NewMem()
	require.Contains(t, walctl(fsys, "", "append", dir, file).out, "durable: records 1 to 2; 2 B in ")
	require.Equal(t, 0, walctl(fsys, "", "verify", dir).exit)
}
