package main

import (
	"bufio"
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// madeUp returns the pieces that text describes: "1a" is record 1 with the data "a", "1a+" is
// followed by more of its batch, "m=x" is a meta, and "?" is damage.
func madeUp(text string) iter.Seq2[logdir.Piece, error] {
	return func(yield func(logdir.Piece, error) bool) {
		for _, word := range strings.Fields(text) {
			p := logdir.Piece{}
			if meta, ok := strings.CutPrefix(word, "m="); ok {
				p = logdir.Piece{Kind: logdir.Meta, Data: []byte(meta)}
			} else if word == "?" {
				p = logdir.Piece{Kind: logdir.Lost, LSN: 1, Last: 1, Why: errors.New("a worm")}
			} else {
				word, p.More = strings.CutSuffix(word, "+")
				p.LSN, p.Data = segment.LSN(word[0]-'0'), []byte(word[1:])
			}
			if !yield(p, nil) {
				return
			}
		}
	}
}

func TestDiffNamesEachKindOfDifference(t *testing.T) {
	for _, c := range []struct {
		a, b string
		exit int
		says string
	}{
		{"", "", 0, "equal: no records\n"},
		{"1a 2b", "1a 2b", 0, "equal: records 1 to 2\n"},
		{"m=x 1a m=y m=x 2b", "m=x 1a 2b", 0, "equal: records 1 to 2\n"},
		{"1a 2b 3c 4d", "3c 4d 5e", 6, "the logs differ, first at LSN 1: only in A\n  A, 1 byte: \"a\"\nonly in A: records 1 to 2\nonly in B: record 5\n" +
			"2 records are equal, 3 differ; A has records 1 to 4, B has records 3 to 5\n"},
		{"1a 2b 3c 4d", "1a 2x 3y 4d", 6, "the logs differ, first at LSN 2: data\n  A, 1 byte: \"b\"\n  B, 1 byte: \"x\"\ndata: records 2 to 3\n" +
			"2 records are equal, 2 differ; A has records 1 to 4, B has records 1 to 4\n"},
		{"1a m=x 2b", "1a m=y 2b", 6, "the logs differ, first at LSN 2: meta\n  A, 1 byte: \"x\"\n  B, 1 byte: \"y\"\nmeta: record 2\n" +
			"1 records are equal, 1 differ; A has records 1 to 2, B has records 1 to 2\n"},
		{"1a+ 2b", "1a 2b", 6, "the logs differ, first at LSN 1: batches\nbatches: record 1\n1 records are equal, 1 differ; A has records 1 to 2, B has records 1 to 2\n"},
		{"1a m=x", "1a", 6, "the logs differ, first at LSN 2: meta\n  A, 1 byte: \"x\"\nmeta: record 2\n1 records are equal, 0 differ; A has record 1, B has record 1\n"},
		{"? 2b", "m=x 2b", 2, "equal: record 2\nA: missing: record 1: a worm\n"},
		{"1a ? m=y 2b", "1a m=x 2b", 6, "the logs differ, first at LSN 2: meta\n  A, 1 byte: \"y\"\n  B, 1 byte: \"x\"\nmeta: record 2\n" +
			"1 records are equal, 1 differ; A has records 1 to 2, B has records 1 to 2\nA: missing: record 1: a worm\n"},
	} {
		var out strings.Builder
		p := printer{stdout: bufio.NewWriter(&out)}
		exit, err := printDiff(p, madeUp(c.a), madeUp(c.b))
		require.NoError(t, err)
		require.NoError(t, p.stdout.Flush())
		require.Equal(t, c.says, out.String(), "%s | %s", c.a, c.b)
		require.Equal(t, c.exit, exit, "%s | %s", c.a, c.b)
	}
}

// Where the records lie in the files is no difference.
func TestDiffOfACopyAndOfAReplica(t *testing.T) {
	fsys := varied(t)
	l := open(t, fsys)
	_, err := l.Checkpoint("copy")
	require.NoError(t, err)
	require.Equal(t, result{out: "equal: records 2 to 6\n"}, walctl(fsys, "", "diff", dir, "copy"))

	replica, err := wal.Open("replica", &wal.Options{FS: fsys, FirstLSN: 2})
	require.NoError(t, err)
	var b wal.Batch
	for r, err := range l.Records(2) {
		require.NoError(t, err)
		if r.LSN == 4 {
			b.SetMeta([]byte("term 1"))
		}
		if r.LSN == 6 {
			b.SetMeta([]byte("term 2"))
		}
		b.Add(r.Data)
		if r.More {
			continue
		}
		_, err = replica.AppendBatch(&b)
		require.NoError(t, err)
		b.Reset()
	}
	require.Equal(t, result{out: "equal: records 2 to 6\n"}, walctl(fsys, "", "diff", dir, "replica"))
	appendAll(t, replica, "later")
	require.Equal(t, exitDiffers, walctl(fsys, "", "diff", dir, "replica").exit)
	require.NoError(t, errors.Join(l.Close(), replica.Close()))
}

// Each log gives back what the other one has lost.
func TestDiffOfDamagedLogs(t *testing.T) {
	fsys := memfs.NewMem()
	a, b := threeSegments(t), threeSegments(t)
	flip(t, a, path(1), "two")
	zero(t, b, path(2), 0, 4096) // its records can still be read
	remove(t, b, path(3))
	copyDir(t, a, dir, fsys, "a")
	copyDir(t, b, dir, fsys, "b")
	r := walctl(fsys, "", "diff", "a", "b")
	require.Equal(t, exitDiffers, r.exit, r.errors)
	require.Contains(t, r.out, "only in B: record 2\nonly in A: records 5 to 6\n3 records are equal, 3 differ; ")
	require.Contains(t, r.out, "A: missing: record 2: ")
	require.Contains(t, r.out, "B: ")
}
