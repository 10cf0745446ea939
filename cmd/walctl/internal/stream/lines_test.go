package stream

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
)

// errReadOn is the error of a reader that has not refused junk in time.
var errReadOn = errors.New("the reader has taken 3 MiB of junk")

// junk returns an input with head, and then 3 MiB of unit.
func junk(head, unit string) io.Reader {
	return io.MultiReader(strings.NewReader(head+strings.Repeat(unit, 3<<20/len(unit))), iotest.ErrReader(errReadOn))
}

func TestEndlessJunkIsRefusedEarly(t *testing.T) {
	var keys strings.Builder
	for i := range 2 << 10 {
		fmt.Fprintf(&keys, `"%1000d":null,`, i)
	}
	for name, in := range map[string]io.Reader{
		"space first":       junk("", " "),
		"space after":       junk(`{"next":1}`, " "),
		"space before data": junk(`{"data":`, " "),
		"blank lines":       junk(`{"next":1}`, strings.Repeat(" ", 99)+"\n"),
		"key":               junk(`{"`, "k"),
		"keys":              junk("{"+keys.String(), " "),
		"why":               junk(`{"data":"","why":"`, "w"),
		"meta":              junk(`{"meta":"`, "A"),
		"number":            junk(`{"lsn":`, "1"),
		"no object":         junk(`{"next":1}"`, "s"),
	} {
		r, err := NewReader(in)
		if err == nil {
			_, err = r.Read()
		}
		require.ErrorContains(t, err, "at most 1 MiB", name)
	}
}

func TestEachRecordMayReachItsLimit(t *testing.T) {
	large := recovery.Piece{LSN: 1, Data: []byte(strings.Repeat("0123456", 150_000))}
	encoded := recovery.Piece{LSN: 2, Data: large.Data, Codec: 4}
	r, err := NewReader(junk(string(written(t, true, 3, large, encoded))+`{"data":"`, "A"))
	require.NoError(t, err)
	r.lines.mostData = 2 << 20
	for _, want := range []recovery.Piece{large, encoded} {
		got, err := r.Read()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err = r.Read()
	require.ErrorContains(t, err, `line 5: "data" is too long, want at most 2 MiB`)
}
