// Package progress shows how far a long command is, on a terminal.
package progress

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/vfs"
)

// Step is the time between two updates of the line.
const Step = 200 * time.Millisecond

// Display is where progress appears. The zero value shows nothing.
type Display struct{ terminal io.Writer }

// On returns a display on w if that is a terminal or another character device, and otherwise the zero one.
func On(w io.Writer) Display {
	file, ok := w.(*os.File)
	if !ok {
		return Display{}
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return Display{}
	}
	return Display{w}
}

// Shows reports whether anybody sees the progress. If not, a total is not worth finding out.
func (d Display) Shows() bool { return d.terminal != nil }

// Start returns a bar for total bytes; 0: not known. It returns nil if d shows nothing.
func (d Display) Start(what string, total int64) *Bar {
	if !d.Shows() {
		return nil
	}
	now := time.Now()
	return &Bar{out: d.terminal, what: what, total: total, began: now, shown: now}
}

// Watch returns the file system of dir for a command that reads its log. It shows how much is read, and its
// calls fail once ctx has ended. The caller calls end before it prints.
func (d Display) Watch(ctx context.Context, what string, dir logdir.Dir) (fsys vfs.FS, end func()) {
	bar := d.Start(what, 0)
	if bar != nil {
		bar.total = dir.Size()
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
type Bar struct {
	out   io.Writer
	what  string
	total int64 // bytes; 0: not known
	began time.Time
	shown time.Time
	width int // of the line that is on the terminal
}

// At shows that done bytes are done, unless it has shown something shortly before.
func (b *Bar) At(done int64) {
	if b == nil || time.Since(b.shown) < Step {
		return
	}
	b.shown = time.Now()
	b.Show(b.line(done, b.shown.Sub(b.began)))
}

// Of is At for a total that may change.
func (b *Bar) Of(done, total int64) {
	if b != nil {
		b.total = total
		b.At(done)
	}
}

// line returns the text after some time.
func (b *Bar) line(done int64, took time.Duration) string {
	rate := float64(done) / took.Seconds()
	s := fmt.Sprintf("%s: %s", b.what, words.Bytes(done))
	if b.total > 0 {
		s += fmt.Sprintf(" of %s, %d %%", words.Bytes(b.total), min(100, 100*done/b.total))
	}
	s += fmt.Sprintf(", %s/s", words.Bytes(int64(rate)))
	if left := b.total - done; left > 0 && rate > 0 {
		s += fmt.Sprintf(", %v left", time.Duration(float64(left)/rate*float64(time.Second)).Round(time.Second))
	}
	return s
}

// Show replaces the line.
func (b *Bar) Show(line string) {
	if b == nil {
		return
	}
	fmt.Fprintf(b.out, "\r%-*s", b.width, line)
	b.width = len(line)
}

// End removes the line from the terminal.
func (b *Bar) End() {
	if b != nil && b.width > 0 {
		b.Show("")
		fmt.Fprint(b.out, "\r")
	}
}
