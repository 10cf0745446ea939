// Package progress shows on a terminal how far a command is.
package progress

import (
	"fmt"
	"io"
	"os"
	"time"
)

// Line is a line of a terminal that is written again and again.
type Line struct {
	w    io.Writer // nil: no terminal
	next time.Time
}

// New returns a line that shows nothing unless w is a terminal.
func New(w io.Writer) *Line {
	f, ok := w.(*os.File)
	if !ok {
		return &Line{}
	}
	if info, err := f.Stat(); err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return &Line{}
	}
	return &Line{w: w}
}

// Set replaces the text, at most ten times a second.
func (p *Line) Set(format string, args ...any) {
	if p.w == nil || time.Now().Before(p.next) {
		return
	}
	p.next = time.Now().Add(100 * time.Millisecond)
	fmt.Fprintf(p.w, "\r\x1b[K"+format, args...)
}

// Done clears the line.
func (p *Line) Done() {
	if p.w != nil {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}
