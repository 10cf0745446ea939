package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const timeLayout = "2006-01-02T15:04:05.000Z"

// put prints a result: value with --json, and otherwise the text and a newline.
func (t *tool) put(value any, format string, args ...any) error {
	if t.json {
		return putJSON(t.out, value)
	}
	_, err := fmt.Fprintln(t.out, harmless(fmt.Sprintf(format, args...)))
	return err
}

// putJSON prints one line.
func putJSON(w io.Writer, value any) error {
	if message, ok := value.(proto.Message); ok {
		return putLine(w, plain.Marshal(message))
	}
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return putLine(w, data)
}

// putLabelled prints a record or offsets as JSON. Unless partition is nil, it is the first field.
func putLabelled(w io.Writer, partition *uint32, m proto.Message) error {
	data := plain.Marshal(m)
	if partition != nil {
		data = fmt.Appendf(nil, `{"partition":%d,%s`, *partition, data[1:])
	}
	return putLine(w, data)
}

// putLine prints JSON. It also escapes the control characters that JSON allows in a string.
func putLine(w io.Writer, data []byte) error {
	line := make([]byte, 0, len(data)+1)
	for _, r := range string(data) {
		if unicode.IsGraphic(r) {
			line = utf8.AppendRune(line, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			line = fmt.Appendf(line, `\u%04x`, unit)
		}
	}
	_, err := w.Write(append(line, '\n'))
	return err
}

// harmless replaces the characters that could command a terminal. It keeps newlines.
func harmless(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || unicode.IsGraphic(r) {
			return r
		}
		return utf8.RuneError
	}, text)
}

// printable returns data as it is if that is plain text on one line, and otherwise in Go's quotes.
func printable(data []byte) string {
	text := string(data)
	if text == "" || !utf8.Valid(data) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return strconv.QuoteToGraphic(text)
	}
	return text
}

// columns aligns the cells of rows, which tabs separate. The result has no final newline.
func columns(rows ...string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	io.WriteString(w, strings.Join(rows, "\n"))
	w.Flush()
	return text.String()
}

// span names n things that are numbered from first on: "offset 4" or "offsets 4 to 6".
func span(noun string, first, n uint64) string {
	if n == 1 {
		return fmt.Sprintf("%s %d", noun, first)
	}
	return fmt.Sprintf("%ss %d to %d", noun, first, first+n-1)
}

func count(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(timeLayout) }

// recordFormat is the flag of the commands that print records.
type recordFormat struct {
	Values bool `help:"Print only the values, one a line. They are unchanged, unless the output is a terminal."`
}

// printer returns a function that prints one record, with its partition unless that is nil.
func (f recordFormat) printer(t *tool, partition *uint32) func(*pb.Record) error {
	prefix := ""
	if partition != nil {
		prefix = fmt.Sprint(*partition, "@")
	}
	raw := !isTerminal(t.stdout)
	return func(r *pb.Record) (err error) {
		switch {
		case t.json:
			return putLabelled(t.out, partition, r)
		case !f.Values:
			_, err = fmt.Fprintln(t.out, prefix+describeRecord(r))
		case raw || len(r.Value) == 0:
			t.out.Write(r.Value)
			err = t.out.WriteByte('\n')
		default:
			_, err = fmt.Fprintln(t.out, printable(r.Value))
		}
		return err
	}
}

func describeRecord(r *pb.Record) string {
	text := fmt.Sprintf("%d  %s  ", r.Offset, formatTime(r.TimestampMs))
	if r.Key != nil {
		text += "[" + printable(r.Key) + "]  "
	}
	if r.Value == nil {
		text += "(no value)"
	} else {
		text += printable(r.Value)
	}
	for _, h := range r.Headers {
		text += fmt.Sprintf("  (%s: %s)", printable([]byte(h.Key)), printable(h.Value))
	}
	return text
}

// advise adds a line to err that says what to do.
func advise(err error, format string, args ...any) error {
	return fmt.Errorf("%w\n%s", err, fmt.Sprintf(format, args...))
}

// warn prints a line to stderr, as {"warning": ...} with --json.
func (t *tool) warn(text string) {
	if t.json {
		putJSON(t.stderr, map[string]string{"warning": text})
	} else {
		fmt.Fprintln(t.stderr, "tidemark:", harmless(text))
	}
}

func (t *tool) printError(err error) {
	if !t.json {
		fmt.Fprintln(t.stderr, "tidemark:", harmless(err.Error()))
		return
	}
	info := new(pb.ErrorInfo)
	if known := reason.InfoOf(err); known != nil {
		info = proto.CloneOf(known)
	}
	info.Message = reason.Text(err.Error())
	putJSON(t.stderr, map[string]json.RawMessage{"error": plain.Marshal(info)})
}

func isClosedPipe(err error) bool {
	const errorBrokenPipe, errorNoData = syscall.Errno(109), syscall.Errno(232)
	if runtime.GOOS == "windows" {
		return errors.Is(err, errorBrokenPipe) || errors.Is(err, errorNoData)
	}
	return errors.Is(err, syscall.EPIPE)
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// progress returns a bar for total bytes, or for an unknown number if total is -1. It shows only if
// stderr is a terminal. Call Finish to remove it.
func (t *tool) progress(title string, total int64) *progressbar.ProgressBar {
	return progressbar.NewOptions64(total,
		progressbar.OptionSetVisibility(isTerminal(t.stderr)),
		progressbar.OptionSetWriter(t.stderr),
		progressbar.OptionSetDescription(title),
		progressbar.OptionSetWidth(20),
		progressbar.OptionShowBytes(true),
		progressbar.OptionShowCount(),
		progressbar.OptionUseIECUnits(true),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetSpinnerChangeInterval(0),
		progressbar.OptionSetRenderBlankState(true),
		progressbar.OptionClearOnFinish(),
	)
}
