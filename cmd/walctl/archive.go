package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"
	"github.com/xhit/go-str2duration/v2"

	"github.com/tidemark/tidemark/cmd/walctl/internal/archiving"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/segment"
)

var archiveCommand = command{
	name: "archive", args: "DIR [STORE]", min: 1, max: 2,
	short: "copy what is new in a log to a directory or to S3",
	long: `
Adds the durable records of the log in DIR to the archive in STORE. That is a directory,
or s3://BUCKET/PREFIX. A program may write to the log meanwhile,
and does not notice.

Unlike a backup, an archive keeps the log as it was at each upload, also after the log
has dropped those records. "walctl restore" goes back to any of these points.

archive cannot keep the program from dropping records. If the program drops some before
they are uploaded, the archive gets a gap. archive says so, goes on, and exits with 2.
It also exits with 2 if the store has lost an object. Any missed byte of a dropped
segment makes a gap, even if it belongs to no record.

archive uploads only the records that the log's files prove durable. Under SyncNone it
lags until the program syncs, or up to 30 s after a full segment. It stores no snapshots.

An archive has one writer. A writer counts as running until it closes, or has been silent
for 90 seconds. archive does not take the place of the log's own program while that runs.
If archive has stood in during an outage, the program takes the archive back. If the writer
has another directory, archive waits for those 90 seconds, and fails if the writer still runs.
archive refuses an older copy of the log, unless "walctl restore" has just made it.
-new-timeline overrides all of that, once.

A log whose own program has archived it remembers that archive. It keeps the segments
that the archive lacks, and its program accepts no other STORE. -end makes the log forget
the archive, and deletes those segments. It takes no STORE, and the program must not run.
An upload by this command never makes a log remember an archive.

With -follow, the first upload must succeed. After that archive goes on while the store is
down. After Ctrl-C or SIGTERM it uploads once more, for at most 10 seconds.

` + aboutParts + `
An archive also lacks the snapshot file of a single etcdraft node.`,
	examples: []example{
		{"walctl archive /var/lib/db/wal /backup/db", "uploads what is new, once"},
		{"walctl archive -follow -keep 7d /var/lib/db/wal s3://backups/db", "uploads each second, and keeps the points of a week"},
		{"walctl archive -end /var/lib/db/wal", "frees the kept segments, and lets the log begin another archive"},
	},
	keys:   keysForWhole,
	prints: []any{archivedLine{}, endedLine{}},
	setup: func(t *tool, c *cli.Command) action {
		o := archiving.UploadOptions{Progress: t.out.progress, Warn: t.out.warn}
		o.Archive.Interval = time.Second
		var end bool
		c.Flags = []cli.Flag{
			boolFlag("follow", &o.Follow, "go on until Ctrl-C"),
			valueFlag("every", &o.Archive.Interval, str2duration.ParseDuration, "with -follow: the `TIME` between two uploads"),
			valueFlag("keep", &o.Archive.Keep, str2duration.ParseDuration, "delete the points that are older than this `TIME`; 0: none"),
			boolFlag("must-exist", &o.Archive.MustExist, "begin no new archive, for example on a disk that is not mounted"),
			valueFlag("new-timeline", &o.Archive.NewTimeline, parseInt, "take over at once, even if the log lacks archived records, as timeline `N`"),
			valueFlag("perm", &o.Perm, parsePerm, "in a directory: let new files have its permissions, up to the octal `MODE`; default 600"),
			boolFlag("end", &end, "make the log forget its archive"),
		}
		upload := t.wholeOrLogOnly(c, content.Log.RefuseArchivedPart, func(args []string) (int, error) {
			return runArchive(t.ctx, t.out, t.log(args[0]), args[1], o)
		})
		return func(args []string) (int, error) {
			switch {
			case end && len(args) == 1:
				return exitSound, runEndArchive(t.out, t.dir(args[0]))
			case end:
				return exitError, errors.New("archive: -end takes no STORE")
			case len(args) == 1:
				return exitError, errors.New("archive: want a STORE, or -end")
			}
			return upload(args)
		}
	},
}

func parsePerm(text string) (fs.FileMode, error) {
	perm, err := strconv.ParseUint(text, 8, 9)
	if err != nil {
		return 0, errors.New("want an octal mode, such as 640")
	}
	return fs.FileMode(perm), nil
}

func runEndArchive(out printer, dir logdir.Dir) error {
	had, err := dir.EndArchive()
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	if err := edit.FreeDropped(dir); err != nil {
		out.warn("archive: the kept segments stay until the program's next truncation: %s", err.Error())
	}
	return out.put(endedLine{Dir: dir.Path, Ended: had})
}

type endedLine struct {
	_     struct{} `doc:"with -end: the log"`
	Dir   string   `json:"dir" doc:"its directory"`
	Ended bool     `json:"ended" doc:"false: it remembered no archive"`
}

func (l endedLine) String() string {
	if !l.Ended {
		return fmt.Sprintf("the log in %s remembers no archive\n", l.Dir)
	}
	return fmt.Sprintf("the log in %s has forgotten its archive\n", l.Dir)
}

func runArchive(ctx context.Context, out printer, log content.Log, where string, o archiving.UploadOptions) (int, error) {
	o.Archive.Logger = slog.New(notices{slog.DiscardHandler, out.stderr})
	if o.Follow {
		o.Archive.Logger = slog.New(slog.NewTextHandler(out.stderr, nil))
	}
	s, last, err := archiving.Upload(ctx, log, where, o)
	if err != nil {
		return exitError, err
	}
	if s.Lost > 0 {
		out.warn("archive: some points cannot be restored: %s", s.Err.Error())
	}
	exit := exitSound
	if s.Gaps > 0 || s.Lost > 0 {
		exit = exitCorrupt
	}
	return exit, out.put(archivedLine{Store: where, Last: s.Archived, Timeline: s.Timeline, Bytes: s.Uploaded,
		Left: max(last, s.Archived) - s.Archived, Gaps: s.Gaps})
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
	s := fmt.Sprintf("archived in %s: up to LSN %d, timeline %d; %s new\n", l.Store, l.Last, l.Timeline, words.Bytes(int64(l.Bytes)))
	if l.Left > 0 {
		s += fmt.Sprintf("left for the next run: %s, too new or not yet proved durable\n", words.Count(int(l.Left), "record"))
	}
	if l.Gaps > 0 {
		s += fmt.Sprintf("the archive has %s now: see \"walctl history\"\n", words.Count(int(l.Gaps), "new gap"))
	}
	return s
}

// notices prints the messages of an archiver that are no errors. The command returns those.
type notices struct {
	slog.Handler
	out io.Writer
}

func (notices) Enabled(_ context.Context, level slog.Level) bool { return level < slog.LevelError }

func (n notices) WithAttrs([]slog.Attr) slog.Handler { return n }

func (n notices) Handle(_ context.Context, r slog.Record) error {
	line := "walctl: " + r.Message
	for attr := range r.Attrs {
		line += fmt.Sprintf("; %s: %s", strings.ReplaceAll(attr.Key, "_", " "), attr.Value)
	}
	_, err := fmt.Fprintln(n.out, line)
	return err
}
