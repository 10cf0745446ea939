// Package progress shows how far a long command is, on a terminal.
package progress

import (
	"cmp"
	"context"
	"io"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/vfs"
)

// Step is the time between two updates of the line.
const Step = 200 * time.Millisecond

// Display is where progress appears. The zero value shows nothing.
type Display struct{ terminal io.Writer }

// On returns a display on w if that is a terminal, and otherwise the zero one.
func On(w io.Writer) Display {
	if file, ok := w.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return Display{w}
	}
	return Display{}
}

// Shows reports whether anybody sees the progress. If not, a total is not worth finding out.
func (d Display) Shows() bool { return d.terminal != nil }

// Start returns a bar for total bytes; 0: not known. It returns nil if d shows nothing.
func (d Display) Start(what string, total int64) *Bar {
	if !d.Shows() {
		return nil
	}
	return &Bar{progressbar.NewOptions64(cmp.Or(total, unknown),
		progressbar.OptionSetWriter(d.terminal),
		progressbar.OptionSetDescription(what),
		progressbar.OptionSetWidth(20),
		progressbar.OptionShowBytes(true),
		progressbar.OptionShowCount(),
		progressbar.OptionUseIECUnits(true),
		progressbar.OptionThrottle(Step),
		progressbar.OptionSetSpinnerChangeInterval(0),
		progressbar.OptionClearOnFinish(),
	)}
}

// unknown is the total for which package progressbar shows a spinner.
const unknown = -1

// Watch returns the file system of dir for a command that reads its log. It shows how much is read, and its
// calls fail once ctx has ended. The caller calls end before it prints.
func (d Display) Watch(ctx context.Context, what string, dir logdir.Dir) (fsys vfs.FS, end func()) {
	var bar *Bar
	if d.Shows() {
		bar = d.Start(what, dir.Size())
	}
	var mu sync.Mutex // of done and bar
	done := int64(0)
	fsys = vfs.Wrap(dir.FS, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if err := ctx.Err(); err != nil && c.Op != vfs.Close {
			return 0, err
		}
		n, err := do(int(c.Size))
		if c.Op == vfs.ReadAt && bar != nil {
			mu.Lock()
			defer mu.Unlock()
			done += int64(n)
			bar.At(done)
		}
		return n, err
	})
	return fsys, bar.End
}

// Bar is the line of one command. Its methods may be called on nil, which shows nothing.
// They ignore errors, since no command depends on its bar.
type Bar struct{ line *progressbar.ProgressBar }

// At shows that done bytes are done, unless it has shown something shortly before.
func (b *Bar) At(done int64) {
	if b != nil {
		_ = b.line.Set64(done)
	}
}

// Of is At for a total that may change.
func (b *Bar) Of(done, total int64) {
	if b != nil {
		b.line.ChangeMax64(cmp.Or(total, unknown))
		b.At(done)
	}
}

// Describe says what the command does now.
func (b *Bar) Describe(what string) {
	if b != nil {
		b.line.Describe(what)
	}
}

// End removes the line from the terminal.
func (b *Bar) End() {
	if b != nil {
		_ = b.line.Finish()
	}
}
