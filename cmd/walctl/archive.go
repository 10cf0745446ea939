package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path/filepath"
	"strings"
	"time"

	s3 "github.com/tidemark/tidemark/cmd/walctl/internal/bucket"
	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

var archiveCommand = command{
	name: "archive", args: "DIR STORE", min: 2, max: 2,
	short: "copy what is new in a log to a directory or to S3",
	long: `
Adds the durable records of the log in DIR to the archive in STORE. That is a directory,
or s3://BUCKET/PREFIX, which needs the program walctl-s3. A program may write to the log
meanwhile, and does not notice. archive needs no key.

Unlike a backup, an archive keeps the log as it was at each upload, also after the log
has dropped those records. "walctl restore" goes back to any of these points.

archive cannot keep the program from dropping records. If the program drops some before
they are uploaded, the archive gets a gap. archive says so, goes on, and exits with 2.
It also exits with 2 if the store has lost an object. Any missed byte of a dropped
segment makes a gap, even if it belongs to no record.

archive uploads only the records that the log's files prove durable. Under SyncNone it
lags until the program syncs or begins a segment. It stores no snapshots.

An archive has one writer. archive takes over from another one if the log has all that
the archive has. The other one then stops with an error. archive never takes the place
of the log's own program while that runs. It refuses an older copy of the log, unless
"walctl restore" has just made it, or -new-timeline is given.

The program counts as running until it closes its archiver, or has been silent for 90
seconds. If archive has stood in during an outage, the program takes the archive back.

With -follow, the first upload must succeed. After that archive goes on while the store is
down. After Ctrl-C or SIGTERM it uploads once more, for at most 10 seconds.`,
	examples: []example{
		{"walctl archive /var/lib/db/wal /backup/db", "uploads what is new, once"},
		{"walctl archive -follow -keep 7d /var/lib/db/wal s3://backups/db", "uploads each second, and keeps the points of a week"},
	},
	prints: []any{archivedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		a := &archiving{tool: t}
		flags.BoolVar(&a.follow, "follow", false, "go on until Ctrl-C")
		flags.DurationVar(&a.opts.Interval, "every", time.Second, "with -follow: the `TIME` between two uploads")
		flags.DurationVar(&a.opts.Keep, "keep", 0, "delete the points that are older than this `TIME`; 0: none")
		flags.BoolVar(&a.opts.MustExist, "must-exist", false, "begin no new archive, for example on a disk that is not mounted")
		flags.IntVar(&a.opts.NewTimeline, "new-timeline", 0, "take over although the log lacks archived records, as timeline `N`")
		return func(args []string) (int, error) { return a.run(args[0], args[1]) }
	},
}

type archivedLine struct {
	_        struct{}    `doc:"what the archive has"`
	Store    string      `json:"store" doc:"the archive"`
	Last     segment.LSN `json:"last" doc:"last LSN in it"`
	Timeline int         `json:"timeline" doc:"its newest timeline; 0: nothing was archived"`
	Bytes    uint64      `json:"bytes" doc:"bytes that this run has uploaded"`
	Left     segment.LSN `json:"left" doc:"newer records of the log, which may not be durable yet"`
	Gaps     uint64      `json:"gaps" doc:"gaps that this run has declared"`
}

func (l archivedLine) String() string {
	s := fmt.Sprintf("archived in %s: up to LSN %d, timeline %d; %s new\n", l.Store, l.Last, l.Timeline, bytesText(int64(l.Bytes)))
	if l.Left > 0 {
		s += fmt.Sprintf("left for the next run: %s, too new or not yet proved durable\n", count(int(l.Left), "record"))
	}
	if l.Gaps > 0 {
		s += fmt.Sprintf("the archive has %s now: see \"walctl history\"\n", count(int(l.Gaps), "new gap"))
	}
	return s
}

// archiving is one run of archive.
type archiving struct {
	*tool
	follow bool
	opts   archive.Options
}

// lastUpload is how long archive -follow goes on after Ctrl-C.
const lastUpload = 10 * time.Second

func (a *archiving) run(dir, where string) (int, error) {
	if !isURL(where) && a.isWithin(where, dir) {
		return exitError, fmt.Errorf("archive: got the STORE %s, want one outside the log in %s", where, dir)
	}
	store, end, err := a.openStore(where)
	if err != nil {
		return exitError, err
	}
	defer end()
	l, err := wal.Open(dir, &wal.Options{FS: a.fsys, ReadOnly: true, Codec: asStored})
	if err != nil {
		return exitError, a.notOpen(dir, err)
	}
	defer l.Close() // it has only read
	a.warnOfRaft(dir)
	l.Segments() // finds their sizes, for the progress
	if a.opts.Logger = slog.New(notices{slog.DiscardHandler, a.stderr}); a.follow {
		a.opts.Logger = slog.New(slog.NewTextHandler(a.stderr, nil))
	}
	archiver, err := archive.Start(l, store, &a.opts)
	if err != nil {
		return exitError, err
	}
	if err := a.upload(archiver); err != nil {
		return exitError, fmt.Errorf("archive: %s: %w", where, err)
	}
	s := archiver.Status()
	exit := exitSound
	if s.Lost > 0 {
		fmt.Fprintf(a.stderr, "walctl: archive: some points cannot be restored: %s\n", plain(s.Err))
	}
	if s.Gaps > 0 || s.Lost > 0 {
		exit = exitCorrupt
	}
	return exit, a.put(archivedLine{Store: where, Last: s.Archived, Timeline: s.Timeline, Bytes: s.Uploaded,
		Left: max(l.LastLSN(), s.Archived) - s.Archived, Gaps: s.Gaps})
}

// notices prints the messages of an archiver that are no errors. The command returns those.
type notices struct {
	slog.Handler
	out io.Writer
}

func (notices) Enabled(_ context.Context, level slog.Level) bool { return level < slog.LevelError }
func (n notices) WithAttrs([]slog.Attr) slog.Handler             { return n }

func (n notices) Handle(_ context.Context, r slog.Record) error {
	_, err := fmt.Fprintln(n.out, "walctl:", r.Message)
	return err
}

// upload does the work, and closes the archiver.
func (a *archiving) upload(archiver *archive.Archiver) error {
	err := a.catchUp(archiver)
	if a.follow && a.ctx.Err() != nil { // the last upload follows
		err = nil
	}
	if err != nil && a.opts.Keep > 0 && archiver.Prune(a.ctx) == nil { // the store may have been full
		err = a.catchUp(archiver)
	}
	if err == nil && !a.follow {
		err = archiver.Prune(a.ctx)
	}
	if err != nil || !a.follow {
		now, cancel := context.WithCancel(a.ctx)
		cancel() // Close would upload once more
		_ = archiver.Close(now)
		return err
	}
	a.opts.Logger.Info("archive: following the log", "archived", archiver.Status().Archived)
	_ = archiver.Wait(a.ctx, math.MaxUint64) // until the user or an error stops it; Close returns that error
	ctx, cancel := context.WithTimeout(context.Background(), lastUpload)
	defer cancel()
	return archiver.Close(ctx)
}

// catchUp uploads what the log has now, and shows the progress.
func (a *archiving) catchUp(archiver *archive.Archiver) error {
	shown := a.progress("archive", 0)
	defer shown.end()
	done := make(chan error, 1)
	go func() { done <- archiver.Sync(a.ctx) }()
	for tick := time.Tick(progressStep); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
			s := archiver.Status()
			shown.of(int64(s.Uploaded), int64(s.Uploaded)+s.Behind)
		}
	}
}

// isWithin reports whether path is dir, or below it.
func (t *tool) isWithin(path, dir string) bool {
	path, pathErr := t.fsys.Abs(path)
	dir, dirErr := t.fsys.Abs(dir)
	rel, err := filepath.Rel(dir, path)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(rel)
}

// openStore returns the store at where. The caller calls end after its last use.
func (t *tool) openStore(where string) (store archive.Store, end func(), err error) {
	switch {
	case where == "":
		return nil, nil, errors.New("STORE is empty, want a directory or s3://BUCKET/PREFIX")
	case !isURL(where) && t.has(where, segment.FrontName):
		return nil, nil, fmt.Errorf("%s has a log, want a STORE with an archive", where)
	case !isURL(where):
		return archive.Dir(where), func() {}, nil
	case strings.Contains(where, "@") && strings.HasPrefix(strings.ToLower(where), "s3:"): // no message may repeat a password
		return nil, nil, errors.New("STORE has an @: put the credentials into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and write any other @ as %40")
	case !strings.HasPrefix(strings.ToLower(where), "s3://"):
		return nil, nil, fmt.Errorf("STORE must be a directory or s3://BUCKET/PREFIX: %w", human.Local(where))
	}
	b := s3.Open(where)
	return b, b.Close, nil
}

// isURL reports whether text looks like a URL, also one with a mistake, or like a path on another host.
func isURL(text string) bool { return human.Local(text) != nil }
