package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/text"
)

// decoder runs the program of -decode, which gets the data of each record as a line in hexadecimal
// and answers with a line. A goroutine reads the answers, so the program may collect its output.
type decoder struct {
	ctx  context.Context // ends when the user interrupts the program
	out  printer
	name string
	cmd  *exec.Cmd
	stop context.CancelFunc
	in   io.WriteCloser
	line []byte

	printing sync.Mutex // of out.stdout, until ended is closed

	queue chan waiting  // in the order of the output
	ended chan struct{} // closed when the goroutine has ended
	err   error         // of the goroutine; set before ended is closed
}

// waiting is output that has its turn after the answers before it.
type waiting struct {
	record *recordLine // lacks its text; nil: v has everything
	v      fmt.Stringer
}

// errDecoderEnded says that the program takes no more records. [decoder.end] says why.
var errDecoderEnded = errors.New("the decoder has ended")

// mostWaiting limits how many answers may be late. A program that collects its output prints after
// far fewer lines.
const mostWaiting = 1 << 16

// startDecoder starts the program.
func startDecoder(ctx context.Context, out printer, command string) (*decoder, error) {
	shell := []string{"sh", "-c"}
	if runtime.GOOS == "windows" {
		shell = []string{"cmd", "/c"}
	}
	running, stop := context.WithCancel(ctx)
	d := &decoder{ctx: ctx, out: out, name: command, stop: stop, queue: make(chan waiting, mostWaiting), ended: make(chan struct{})}
	d.cmd = exec.CommandContext(running, shell[0], shell[1], command)
	d.cmd.Stderr = out.stderr
	answers, err := d.cmd.StdoutPipe()
	if err == nil {
		d.in, err = d.cmd.StdinPipe()
	}
	if err == nil {
		err = d.cmd.Start()
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("dump: -decode: %w", err)
	}
	go func() {
		defer close(d.ended)
		d.err = d.print(answers)
		if d.err != nil {
			stop() // so that no write to the program waits
		}
	}()
	return d, nil
}

// put prints v once the program has answered for all records before it. It asks the program for the
// text of a record.
func (d *decoder) put(v fmt.Stringer) error {
	w := waiting{v: v}
	var data []byte
	switch l := v.(type) {
	case recordLine:
		data = l.payload()
		l.Data = nil
		w.record = &l
	case metaLine:
		l.Meta = append([]byte{}, l.Meta...) // the reader uses its memory again
		w.v = l
	}
	select {
	case d.queue <- w:
	case <-d.ended:
		return errDecoderEnded
	}
	if w.record == nil {
		return nil
	}
	d.line = append(hex.AppendEncode(d.line[:0], data), '\n')
	if _, err := d.in.Write(d.line); err != nil {
		return errDecoderEnded
	}
	return nil
}

// print prints the output in its order.
func (d *decoder) print(out io.Reader) error {
	answers := bufio.NewReader(text.Reader(out))
	for w := range d.queue {
		if w.record != nil {
			line, err := answers.ReadString('\n')
			if err != nil && line == "" {
				return fmt.Errorf("no line for record %d", w.record.LSN)
			}
			line = strings.TrimRight(line, "\r\n")
			w.record.Decoded = &line
			w.v = *w.record
		}
		if err := d.printLine(w.v); err != nil {
			return err
		}
	}
	if extra, err := answers.ReadString('\n'); err == nil || extra != "" {
		return fmt.Errorf("a line more than there are records: %q", strings.TrimSpace(extra))
	}
	return nil
}

func (d *decoder) printLine(v fmt.Stringer) error {
	d.printing.Lock()
	defer d.printing.Unlock()
	if err := d.out.put(v); err != nil || len(d.queue) > 0 {
		return err
	}
	return d.out.stdout.Flush()
}

// flush lets the output so far appear. If the goroutine is printing, it leaves that to the next call.
func (d *decoder) flush() error {
	if !d.printing.TryLock() {
		return nil
	}
	defer d.printing.Unlock()
	return d.out.stdout.Flush()
}

// end waits for the last answers. cause is the error that has ended dump, if there is one. It
// returns the error to report.
func (d *decoder) end(cause error) error {
	defer d.stop()
	close(d.queue)
	_ = d.in.Close() // the program may have ended
	<-d.ended
	err := d.cmd.Wait()
	if cause != nil && cause != errDecoderEnded {
		return cause
	}
	if interrupted := d.ctx.Err(); interrupted != nil {
		return interrupted
	}
	if d.err != nil {
		var failed *exec.ExitError
		if errors.As(err, &failed) && failed.Exited() {
			return fmt.Errorf("dump: -decode %q: %w, and %v", d.name, d.err, err)
		}
		return fmt.Errorf("dump: -decode %q: %w", d.name, d.err)
	}
	if err != nil {
		return fmt.Errorf("dump: -decode %q: %w", d.name, err)
	}
	return nil
}
