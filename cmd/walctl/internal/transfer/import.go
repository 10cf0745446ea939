package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// NoEnd in [ImportOptions.To] leaves out no record.
const NoEnd = math.MaxUint64

// ImportOptions are the flags of "walctl import".
type ImportOptions struct {
	From, To    segment.LSN // the records to keep
	KeepToGap   bool        // the log ends before the first gap
	Renumber    bool        // the records after a gap get lower LSNs
	Partial     bool        // the input may be cut off
	RecordsOnly bool        // write no snapshot, and do not check that the log's program can start
	Snapshot    string      // take the snapshot of an etcdraft node from this file, not from the input
	SegmentSize int64       // in bytes

	// Open opens the input, and Snapshot. size is 0 if it is not known.
	Open     func(path string) (in io.ReadCloser, size int64, err error)
	Progress progress.Display
}

// Imported is the result of [Import].
type Imported struct {
	_       struct{}    `doc:"the new log"`
	Dir     string      `json:"dir" doc:"its directory"`
	First   segment.LSN `json:"first" doc:"LSN of the first record"`
	Last    segment.LSN `json:"last" doc:"LSN of the last record; first less one if there is none"`
	LeftOut int         `json:"left_out" doc:"records of IN that the log does not have"`
	OldMeta bool        `json:"old_meta,omitempty" doc:"true: a newer meta may have been lost before the end of the log"`
	Reuses  segment.LSN `json:"reuses,omitempty" doc:"the log ends early: the saved log or -to has LSNs up to this one, which new records get again"`
	Lacks   segment.LSN `json:"lacks,omitempty" doc:"the log begins after -from: IN has no record from this LSN to the one before first"`
	Cut     bool        `json:"cut,omitempty" doc:"true: IN was cut off, and -partial has accepted it"`
	Empty   int         `json:"empty,omitempty" doc:"in a set of streams or a queue: empty records that stand for missing ones"`

	Kind    *kind.Kind `json:"-"`
	HasLost bool       `json:"-"`
}

// Import makes a new log in the target from the stream at path. The log is durable when
// Import returns nil. If it cannot complete the log, it leaves none.
func Import(ctx context.Context, path string, to stage.Target, o ImportOptions) (Imported, error) {
	if err := o.check(); err != nil {
		return Imported{}, err
	}
	in, size, err := o.Open(path)
	if err != nil {
		return Imported{}, err
	}
	defer in.Close()
	bar := o.Progress.Start("import", size)
	defer bar.End()
	r, err := stream.NewReader(&counter{Reader: in, bar: bar})
	if err != nil {
		return Imported{}, fmt.Errorf("%s: %w", path, err)
	}
	i := &importer{ctx: ctx, opts: o, kind: kind.Plain}
	_, err = to.Fill(func(w *stage.Workshop) error { return i.makeLog(r, w.Dir) })
	if err != nil {
		return Imported{}, fmt.Errorf("import of %s: %w", path, err)
	}
	return i.result(to.Path, r.Next()), nil
}

// Rebuild makes a new log in dir of all that can be read of log. It is [Recover] and [Import] without a file between them.
func Rebuild(ctx context.Context, log content.Log, dir logdir.Dir, o ImportOptions, show progress.Display) error {
	in, out := io.Pipe()
	var saving sync.WaitGroup
	defer saving.Wait()
	defer in.Close()
	saving.Go(func() {
		_, err := Recover(ctx, log, stream.NewWriter(out, false), show)
		out.CloseWithError(err)
	})
	r, err := stream.NewReader(in)
	if err != nil {
		return err
	}
	i := &importer{ctx: ctx, opts: o, kind: kind.Plain}
	return i.makeLog(r, dir)
}

func (o ImportOptions) check() error {
	switch {
	case o.KeepToGap && o.Renumber:
		return errors.New("import: -keep-to-gap and -renumber exclude each other")
	case o.RecordsOnly && o.Snapshot != "":
		return errors.New("import: -snapshot and -records-only exclude each other")
	case o.From > wal.MaxFirstLSN:
		return fmt.Errorf("import: -from is %d, want at most %d", o.From, segment.LSN(wal.MaxFirstLSN))
	case max(o.From, 1)-1 > o.To:
		return fmt.Errorf("import: -to %d is before -from %d", o.To, o.From)
	}
	return nil
}

// makeLog makes the log in dir, and marks it.
func (i *importer) makeLog(r *stream.Reader, dir logdir.Dir) error {
	i.out = builder{dir: dir, segmentSize: i.opts.SegmentSize}
	snapshot := &importedSnapshot{dir: dir, open: i.opts.Open}
	defer snapshot.close()
	if i.opts.Snapshot == "" && !i.opts.RecordsOnly {
		r.Snapshot = snapshot
	}
	err := i.fill(r)
	err = i.out.finish(err)
	if err == nil && !i.opts.RecordsOnly {
		err = i.complete(snapshot)
	}
	if err != nil {
		return err
	}
	return i.mark(dir)
}

// complete checks that the program can start with the new log and its snapshot.
func (i *importer) complete(snapshot *importedSnapshot) error {
	log := i.out.log
	if err := i.kind.Check(log.Meta(), log.FirstLSN(), log.LastLSN()); err != nil && !i.kind.HasStreams { // verify lists a set's losses
		return fmt.Errorf("the new log would have %s, and %w. Restore a backup or an archive. %s",
			words.Span(log.FirstLSN(), log.LastLSN()), err, recordsOnlyAdvice)
	}
	return snapshot.complete(log, i.opts.Snapshot)
}

const recordsOnlyAdvice = "To make a log that only tools can read, pass -records-only"

// mark marks the new log as a copy. No export can say whether its log has gone on since.
func (i *importer) mark(log logdir.Dir) error {
	switch {
	case i.opts.To != NoEnd && i.end == i.opts.To+1:
		return log.MarkWith(restoremark.NoteOfPoint)
	case i.hasLost():
		return log.MarkRestored()
	}
	return log.MarkCopy()
}

// hasLost reports whether the new log may lack the newest meta of the saved one, or any record but the oldest ones.
func (i *importer) hasLost() bool {
	return i.wasLoss || i.hadGap || i.cut || i.end != 0 || i.oldMeta && i.out.log.Meta() != nil
}

// result describes the new log. next is the LSN after the input.
func (i *importer) result(dir string, next segment.LSN) Imported {
	log := i.out.log
	result := Imported{
		Dir:     dir,
		First:   log.FirstLSN(),
		Last:    log.LastLSN(),
		LeftOut: i.read - i.out.written,
		OldMeta: i.oldMeta && log.Meta() != nil,
		Cut:     i.cut,
		Empty:   i.empty,
		Kind:    i.kind,
		HasLost: i.hasLost(),
	}
	if i.opts.From < result.First {
		result.Lacks = i.opts.From
	}
	wanted := i.opts.To
	if wanted == NoEnd {
		wanted = max(next, 1) - 1
	}
	if wanted > result.Last {
		result.Reuses = wanted
	}
	return result
}

// counter shows the progress of a reader.
type counter struct {
	io.Reader
	bar  *progress.Bar
	read int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.read += int64(n)
	c.bar.At(c.read)
	return n, err
}
