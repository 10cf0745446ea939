package stream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
)

var pieces = []recovery.Piece{
	{LSN: 5, Data: []byte("tide"), More: true},
	{Kind: recovery.PieceMeta, LSN: 6, Data: []byte("vote"), More: true},
	{LSN: 6, Data: []byte{}},
	{Kind: recovery.PieceGap, LSN: 7, Last: 9, Why: errors.New("a bit")},
	{LSN: 10, Data: bytes.Repeat([]byte{0, 255}, 300)},
	{Kind: recovery.PieceGap, LSN: 11, Last: 10, Why: errors.New("a meta")},
	{Kind: recovery.PieceGap, LSN: 11, Last: recovery.Unknown, Why: errors.New("the rest")},
}

func written(t *testing.T, json bool, next LSN, pieces ...recovery.Piece) []byte {
	var b bytes.Buffer
	w := NewWriter(&b, json)
	for _, p := range pieces {
		require.NoError(t, w.Write(p))
	}
	require.NoError(t, w.End(next))
	return b.Bytes()
}

func readAll(b []byte) (list []recovery.Piece, next LSN, err error) {
	r, err := NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, 0, err
	}
	for {
		p, err := r.Read()
		if err != nil {
			return list, r.Next(), err
		}
		if p.Data != nil {
			p.Data = bytes.Clone(p.Data)
		}
		list = append(list, p)
	}
}

func TestStreamHasWhatWasWritten(t *testing.T) {
	for _, json := range []bool{false, true} {
		got, next, err := readAll(written(t, json, 11, pieces...))
		require.Equal(t, io.EOF, err)
		require.Equal(t, pieces, got)
		require.Equal(t, LSN(11), next)

		got, next, err = readAll(written(t, json, 501))
		require.Equal(t, io.EOF, err)
		require.Empty(t, got)
		require.Equal(t, LSN(501), next)
	}
	require.Equal(t, `{"next":5,"export":"begin"}
{"lsn":5,"data":"dGlkZQ==","more":true}
{"meta":"dm90ZQ==","next":6,"more":true}
{"lsn":6,"data":""}
{"lost":[7,9],"why":"a bit"}
{"next":10,"export":"end"}
`, string(written(t, true, 10, pieces[:4]...)))
}

func TestDamageToAStreamIsFound(t *testing.T) {
	b := written(t, false, 11, pieces...)
	for at := range b {
		_, _, err := readAll(b[:at])
		require.NotEqual(t, io.EOF, err, "cut off at %d", at)
		if at > 0 && at%7 != 0 && at > 300 && at < len(b)-200 {
			continue
		}
		for bit := range 8 {
			b[at] ^= 1 << bit
			_, _, err = readAll(b)
			require.NotEqual(t, io.EOF, err, "bit %d at %d", bit, at)
			b[at] ^= 1 << bit
		}
	}
}

// TestLongStreamNeedsLittleStack has many objects without a record.
func TestLongStreamNeedsLittleStack(t *testing.T) {
	defer debug.SetMaxStack(debug.SetMaxStack(1 << 20))
	_, next, err := readAll([]byte(strings.Repeat(`{"next":7}`+"\n", 20000)))
	require.Equal(t, io.EOF, err)
	require.Equal(t, LSN(7), next)
}

func TestWhatIsNoStreamIsRefused(t *testing.T) {
	for text, says := range map[string]string{
		"hello":                   "no stream of a log",
		`{"lsn":1}`:               `without "data"`,
		`{"lsn":1,"data"`:         "cut off",
		`{"data":5}`:              `"data" cannot be a number`,
		`{"data":""}[`:            "line 1: ",
		"\n\n{\"data\":\"\"}\n{]": "line 4: invalid character",
		`[{"data":""}]`:           "array",
		" \r\n":                   "it is empty",
		"\xff\xfeT\x00I\x00D\x00E\x00S\x00T\x00R\x001\x00": "PowerShell",
		"{\x00}\x00\n\x00": "unknown encoding",
	} {
		_, _, err := readAll([]byte(text))
		require.ErrorContains(t, err, says)
	}
	got, _, err := readAll([]byte(strings.Repeat(`{"data":"eA=="}`+"\n", 3)))
	require.Equal(t, io.EOF, err)
	require.Equal(t, LSN(3), got[2].LSN)
}

func TestNoFieldIsPassedOver(t *testing.T) {
	for text, says := range map[string]string{
		`{"lsn":1,"data":"eA==","meta":"bQ=="}`:       `"meta" stands beside "data"`,
		`{"meta":"","data":"eA=="}`:                   `"meta" stands beside "data"`,
		`{"data":"","stored":"eA==","codec":1}`:       `"stored" stands beside "data"`,
		`{"data":"","stored_meta":"","codec":4}`:      `"stored_meta" stands beside "data"`,
		`{"meta":"","stored_meta":"","codec":4}`:      `"stored_meta" stands beside "meta"`,
		`{"data":"","lost":[2,3]}`:                    `"lost" stands beside "data"`,
		`{"data":"","next":9}`:                        `"next" stands beside "data"`,
		`{"meta":"","snapshot":"eA=="}`:               `"snapshot" stands beside "meta"`,
		`{"next":1,"export":"end","snapshot":"eA=="}`: `stands beside "snapshot"`,
		`{"index":7,"data":""}`:                       `"index" has no meaning beside "data"`,
		`{"index":0,"data":""}`:                       `"index" has no meaning`,
		`{"lsn":7,"meta":""}`:                         `"lsn" has no meaning beside "meta"`,
		`{"lsn":7,"next":8,"value":"eA=="}`:           `"lsn" has no meaning beside "next"`,
		`{"data":"eA==","Data":"eQ=="}`:               `"data" twice`,
		`{"data":"eA==","data":null}`:                 `"data" twice`,
		`{"lsn":1,"data":"","dead":true}`:             `"dead"`,
		`{"lost":[1,2,3]}`:                            "two LSNs",
		`{"lost":[null,2],"why":"?"}`:                 "two LSNs",
		`{"next":1,"export":"END"}`:                   `"export" is "END"`,
	} {
		_, _, err := readAll([]byte(text))
		require.ErrorContains(t, err, says, text)
	}
}

func TestAbsentFieldsAndRemarksOfDumpAreAccepted(t *testing.T) {
	got, _, err := readAll([]byte(`{"LSN":5,"Data":"dGlkZQ==","more":true,"meta":null,"next":0,"why":"","mine":null}
{"meta":"dm90ZQ==","data":null,"more":true,"offset":4096}
{"data":"","dead":false,"decoded":"x","op":{"op":"append"},"time":"2026-01-31T12:00:00Z"}`))
	require.Equal(t, io.EOF, err)
	require.Equal(t, pieces[:3], got)
}

func TestJSONThatIsCutIsFound(t *testing.T) {
	b := written(t, true, 11, pieces...)
	for at := range len(b) - 1 { // the last newline does not matter
		_, _, err := readAll(b[:at])
		require.ErrorIs(t, err, ErrCutOff, "cut off at %d", at)
		if b[at] != '\n' {
			continue
		}
		_, _, err = readAll(b[at:])
		require.ErrorIs(t, err, ErrCutOff, "without the bytes before %d", at)
		_, _, err = readAll(slices.Concat(b[:at], b))
		require.ErrorIs(t, err, ErrCutOff, "a whole stream follows at %d", at)
	}
}

func TestSecondStreamIsNotIgnored(t *testing.T) {
	joined := func(json bool) []byte {
		return slices.Concat(written(t, json, 7, pieces[:3]...), written(t, json, 11, pieces[3:]...))
	}
	_, _, err := readAll(joined(false))
	require.ErrorContains(t, err, "a second stream")
	_, _, err = readAll(slices.Concat(written(t, false, 7, pieces[:3]...), []byte("\n"), written(t, true, 11, pieces[3:]...)))
	require.ErrorContains(t, err, "a second stream")
	got, _, err := readAll(joined(true))
	require.Equal(t, io.EOF, err)
	require.Equal(t, pieces, got)
}

func TestJSONIsReadAsEditorsSaveIt(t *testing.T) {
	want := append(pieces[:3:3], recovery.Piece{LSN: 7, Data: make([]byte, 70<<10)}) // longer than a buffer
	text := string(written(t, true, 8, want...))
	inUTF16 := func(order binary.AppendByteOrder) (b []byte) {
		for _, r := range "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") {
			b = order.AppendUint16(b, uint16(r))
		}
		return b
	}
	for name, saved := range map[string]string{
		"mark":        "\ufeff" + text,
		"CRLF":        strings.ReplaceAll(text, "\n", "\r\n"),
		"blank lines": strings.Repeat(" \n", 9) + strings.ReplaceAll(text, "\n", "\n\n"),
		"indented":    strings.ReplaceAll(text, ",", ",\n  "),
		"UTF-16LE":    string(inUTF16(binary.LittleEndian)),
		"UTF-16BE":    string(inUTF16(binary.BigEndian)),
	} {
		got, _, err := readAll([]byte(saved))
		require.Equal(t, io.EOF, err, name)
		require.Equal(t, want, got, name)
	}
}
