package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/reason"
)

var varying = regexp.MustCompile(`2\d{3}-\d\d-\d\dT[\d:.]+Z|\b1\d{12}\b|127\.0\.0\.1:\d+|\b[a-z2-7]{26}\b|\b[a-z2-7]{8}-\d+\b`)

// transcript runs each line as a command, and returns what a terminal would show.
func transcript(lines string) (session string) {
	for line := range strings.Lines(lines) {
		r := tidemark(strings.Fields(line)...)
		session += fmt.Sprintf("$ %s\n%s%s", strings.TrimSpace(line), r.stdout, r.stderr)
		if r.code != exitDone {
			session += fmt.Sprintf("[exit %d]\n", r.code)
		}
	}
	return session
}

func TestASessionLooksAsTheGoldenFileSays(t *testing.T) {
	connect(t)
	session := transcript(`logs create orders --partitions 2 --retention-size 1GiB --compression zstd
		logs update orders --retention 36h
		logs update orders --retention 0 --retention-size 0 --ignore-reserve --json
		logs update order --retention 1d
		logs create orders
		logs
		status
		append a,b c
		append --key k --expect 2 d --json
		append --expect 2 late
		append --expect 2 late --json
		append --records {"value":"old","timestamp_ms":1000,"headers":[{"key":"h","value":"1"}]} {"key":"gone"}
		append --records {"valu":"x"}
		append
		append -l orders -p 1 e
		read
		read --from 1 -n 2 --json
		read --last 3 -n 1 --values
		read --since 2999-01-01T00:00:00Z
		read --from 9
		read --from 1 --last 1
		tail --from earliest -n 1
		offsets --at 2999-01-01T00:00:00Z
		trim --before 2
		offsets --json
		read --from 0 --json
		logs --short
		logs delete orders
		logs --prefix o
		raed --json`)
	session = regexp.MustCompile(`"bytes":\d+|[\d.]+ (Ki)?B\b *`).ReplaceAllString(session, "BYTES ")
	golden(t, "session.txt", varying.ReplaceAllString(strings.ReplaceAll(session, version(), "*"), "*"))
}

func TestAnyBytesSurviveAndCannotCommandATerminal(t *testing.T) {
	connect(t)
	values := []string{"\xff\xfe", "\x1b[2J", "\u009b2J\u202e", "", "a\r", "grüß"}
	tidemark(append([]string{"append", "--key", "\x80"}, values...)...).ok(t)
	require.Equal(t, strings.Join(values, "\n")+"\n", tidemark("read", "--values").ok(t))

	text, exported := tidemark("read").ok(t), tidemark("read", "--json").ok(t)
	require.Contains(t, text, `["\x80"]  "\x1b[2J"`)
	require.Contains(t, text, "  grüß\n")
	require.Equal(t, harmless(text+exported), text+exported)

	tidemark("logs", "create", "copy").ok(t)
	piped(exported+"\n", "append", "-l", "copy", "--records", "-f", "-").ok(t)
	require.Equal(t, exported, tidemark("read", "-l", "copy", "--json").ok(t))
}

func TestAFileArrivesWholeAndInOrder(t *testing.T) {
	connect(t)
	input := numbers(70_000) + "\n\r\n" + strings.Repeat(strings.Repeat("x", 1<<20)+"\n", 5) + "no newline"
	r := tidemark("append", "--raw", "--expect=0", "-f", write(t, t.TempDir()+"/input", input))
	require.Equal(t, result{stdout: "Appended 70008 records to default: offsets 0 to 70007.\n"}, r)
	require.True(t, input+"\n" == tidemark("read", "--values").ok(t))
}

func TestAfterAnErrorExactlyTheFirstLinesAreInTheLog(t *testing.T) {
	connect(t)
	for name, c := range map[string]struct {
		input io.Reader
		want  string
	}{
		"above-max-record": {strings.NewReader(`{"value":"` + strings.Repeat("x", 2000) + "\"}\n{}\n"), "line 501 has 2000 bytes"},
		"above-any-batch":  {strings.NewReader(`{"value":"` + strings.Repeat("x", 5<<20) + "\"}\n{}\n"), "line 501 has 5242880 bytes"},
		"bad-json":         {strings.NewReader("{\n{}\n"), "line 501: "},
		"read-error":       {io.MultiReader(strings.NewReader("{}"), iotest.ErrReader(errors.New("bad sector"))), "line 501: bad sector"},
	} {
		tidemark("logs", "create", name, "--max-record=1000").ok(t)
		input := io.MultiReader(strings.NewReader(strings.Repeat(`{"value":"v"}`+"\n", 500)), c.input)
		runWith(t.Context(), input, "append", "-l", name, "--records", "-f", "-").
			fails(t, exitError, c.want, "In the log: lines 1 to 500. Not in the log: everything from line 501 on.")
		require.Equal(t, strings.Repeat("v\n", 500), tidemark("read", "-l", name, "--values").ok(t))
	}
}

// appendOne starts "append -f -", and returns when its first line is in the log.
func appendOne(t *testing.T, ctx context.Context, args ...string) (stdin io.Writer, done <-chan result) {
	reader, writer := io.Pipe()
	t.Cleanup(func() { writer.Close() })
	results := make(chan result, 1)
	go func() { results <- runWith(ctx, reader, append([]string{"append", "-f", "-"}, args...)...) }()
	fmt.Fprintln(writer, "one")
	require.Equal(t, "one\n", tidemark("tail", "-n", "1", "--values").ok(t))
	return writer, results
}

func TestAnInterruptedAppendSaysHowFarItGot(t *testing.T) {
	connect(t)
	ctx, interrupt := context.WithCancel(t.Context())
	_, done := appendOne(t, ctx, "--json")
	interrupt()
	r := <-done
	r.fails(t, exitInterrupted, "In the log: line 1.")
	require.JSONEq(t, `{"count": 1, "first_offset": 0, "last_offset": 0, "lines": 1}`, r.stdout)
	require.True(t, json.Valid([]byte(r.stderr)), r.stderr)
}

func TestAnotherWriterEndsAnAppend(t *testing.T) {
	for flag, want := range map[string]string{"--producer=p": "FENCED", "--expect=0": "CONFLICT"} {
		connect(t)
		stdin, done := appendOne(t, t.Context(), flag)
		tidemark("append", "--producer=p", "other").ok(t)
		fmt.Fprintln(stdin, "two")
		(<-done).fails(t, exitConflict, want, "everything from line 2 on")
	}
}

func TestAnUnknownOutcomeNamesItsLines(t *testing.T) {
	a := &appender{receipt: receipt{Lines: 4, Unknown: 3}}
	err := a.explain(reason.New(reason.UnknownOutcome, "no answer"))
	require.ErrorContains(t, err, "In the log: lines 1 to 4. Maybe in the log, all or none: lines 5 to 7. Not in the log: everything from line 8 on.")
	require.Equal(t, exitUnknown, (&tool{ctx: t.Context()}).exitCode(err))
}

func TestTailFollowsAcrossARestart(t *testing.T) {
	s := connect(t)
	piped(numbers(12), "append", "-f", "-").ok(t)
	stdout, stop := background(t, nil, "tail", "--values")
	require.Equal(t, strings.TrimPrefix(numbers(12), "1\n2\n"), until(t, stdout, "12"))
	s.Restart()
	tidemark("append", "13").ok(t)
	require.Equal(t, "13\n", until(t, stdout, "13"))
	require.Equal(t, exitInterrupted, stop())
}

func TestWithoutAServerTheErrorSaysWhatToDo(t *testing.T) {
	connect(t).Stop()
	tidemark("append", "--retry-for=0", "x").fails(t, exitUnavailable, "tidemark serve")
}

func FuzzScan(f *testing.F) {
	f.Add("a\n\nb\r\nc")
	f.Fuzz(func(t *testing.T, input string) {
		lines := make(chan line, len(input))
		require.NoError(t, (&appendCommand{Raw: true}).scan(t.Context(), strings.NewReader(input), lines))
		for want := range strings.Lines(input) {
			require.Equal(t, strings.TrimSuffix(want, "\n"), string((<-lines).Record.Value))
		}
		require.Empty(t, lines)
	})
}
