package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

var backupCommand = command{
	name: "backup", args: "DIR OUT", min: 2, max: 2,
	short: "copy a log exactly, also while a program writes to it",
	long: `
Makes the directory OUT an exact copy of the log in DIR, as it is at one moment. A
program may write to the log meanwhile, and does not notice. The copy is durable when
backup returns, and can be opened as a log.

If OUT has an earlier backup of this log, backup brings it up to date: it adds what is
new, and then removes what the log has dropped. So OUT needs room for both. If it fails,
OUT has the earlier backup. If it is interrupted, OUT has the earlier or the new one.
backup refuses an OUT with records that the log has lost, for example in a restore. It
also refuses a set of streams that has given up damaged records: OUT may have them.

The backup of a node of etcdraft has its snapshot file. Other files in DIR are not
copied, and backup names them on stderr, except for the files .repaired-TIME. It refuses
a set of etcdraft groups that has snapshot files. The program can copy such a set with
Groups.Checkpoint.

If the log has a torn or ambiguous tail, the backup ends before it, and backup says so
on stderr.

On the same file system, finished segments are not copied: OUT gets hard links to
them. That protects the records from a truncation or a deleted directory, but not from
a damaged disk. So copy OUT to another disk, with any tool, or choose an OUT there.

To restore a backup, stop the program and put a copy of OUT in the place of DIR.
If you are root, give the copy to the user of the program: chown -R USER: DIR.

Each run reads and verifies the whole backup, and replaces its damaged files. So it takes
about as long as "walctl verify OUT", plus the time to copy. If backup says that the log
is damaged, keep OUT, and run "walctl verify DIR". Damage to a dropped record counts too,
until the log has removed its whole segment.`,
	examples: []example{
		{"walctl backup /var/lib/db/wal /backup/db-wal", "makes a backup, or brings it up to date"},
	},
	prints: []any{backupLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func(args []string) (int, error) {
			b := &backup{tool: t, dir: args[0], out: args[1], byCopy: map[string]bool{}}
			return exitSound, b.run()
		}
	},
}

type backupLine struct {
	_        struct{}    `doc:"what the backup has"`
	Out      string      `json:"out" doc:"directory of the backup"`
	First    segment.LSN `json:"first" doc:"first LSN, or the next one if there is no record"`
	Last     segment.LSN `json:"last" doc:"last LSN; first less one if there is no record"`
	Segments int         `json:"segments" doc:"segments in the backup"`
	Linked   int         `json:"linked" doc:"segments that this run has linked"`
	Copied   int         `json:"copied" doc:"segments that this run has copied"`
	Bytes    int64       `json:"bytes" doc:"bytes that this run has copied"`
}

func (l backupLine) String() string {
	return fmt.Sprintf("saved in %s: %s\n%s; new: %d linked, %d copied with %s\n",
		l.Out, span(l.First, l.Last), count(l.Segments, "segment"), l.Linked, l.Copied, bytesText(l.Bytes))
}

// backup is one run of backup.
type backup struct {
	*tool
	dir, out string

	shown  *progress
	done   backupLine
	before wal.Report      // of DIR, before the copy
	byCopy map[string]bool // for each temporary file: it was copied, not linked
}

func (b *backup) run() error {
	dir, err := b.fsys.Abs(b.dir)
	if err != nil {
		return err
	}
	if out, err := b.fsys.Abs(b.out); err != nil || out == dir {
		return cmp.Or(err, fmt.Errorf("backup: want two directories, got %s twice", b.out))
	}
	if err := b.refuseIncomplete("backup", b.dir); err != nil {
		return err
	}
	if b.shown = b.progress("backup", 0); b.shown != nil {
		b.shown.total = max(0, b.sizeOf(b.dir)-b.sizeOf(b.out))
	}
	last, err := b.copy()
	b.shown.end()
	if err != nil {
		return b.explain(err)
	}
	plan, err := recovery.Examine(recovery.Config{FS: b.fsys, Dir: b.out, Live: true})
	if err == nil {
		err = plan.Refusal()
	}
	if err != nil {
		return fmt.Errorf("backup: %s cannot be opened: %w", b.out, err)
	}
	b.nameLeftOut(last, visibleMeta(plan))
	b.done.Out, b.done.First, b.done.Last, b.done.Segments = b.out, plan.Report.First, last, len(plan.Chain)
	return b.put(b.done)
}

func (b *backup) copy() (last segment.LSN, err error) {
	l, err := wal.Open(b.dir, &wal.Options{FS: vfs.Wrap(locksOn{b.fsys, b.base}, b.watchCall), ReadOnly: true, Codec: asStored})
	if err != nil {
		return 0, err
	}
	last, err = l.CheckpointWith(b.out, wal.Sidecar{Named: raftfile.Named, Is: raftfile.IsName, Verify: raftfile.Verify})
	b.before = l.Recovery()
	return last, errors.Join(err, l.Close())
}

// locksOn takes its locks on base, without that of a journal above. No journal has records of a backup, so
// OUT may lie below the root of a running program.
type locksOn struct {
	vfs.FS
	base vfs.FS
}

// Lock implements [vfs.FS].
func (f locksOn) Lock(name string) (vfs.LockedDir, error) { return f.base.Lock(name) }

// nameLeftOut names the records and files in DIR that the backup leaves out. It ends with record last,
// and has this meta.
func (b *backup) nameLeftOut(last segment.LSN, meta []byte) {
	plan, err := recovery.Examine(recovery.Config{FS: b.fsys, Dir: b.dir, Live: true})
	if err != nil {
		fmt.Fprintf(b.stderr, "walctl: backup: cannot tell whether %s has files that are not part of the log: %v\n", b.dir, err)
		return
	}
	if r := plan.Report; r.Last == last && r.LostTo > last && r.LostTo == b.before.LostTo { // a write would have ended meanwhile
		fmt.Fprintf(b.stderr, "walctl: backup: the end of %s does not verify, so the backup lacks %s: see \"walctl verify\"\n", b.dir, span(last+1, r.LostTo))
	}
	_, isNode := raftfile.Named(meta)
	for _, name := range plan.Report.Strays {
		if isNode && raftfile.IsName(strings.TrimSuffix(name, segment.TempExt)) || name == "lost+found" || strings.HasPrefix(name, savedPrefix) {
			continue
		}
		fmt.Fprintf(b.stderr, "walctl: backup: %s is not part of the log, and was not copied\n", filepath.Join(b.dir, name))
	}
}

// watchCall counts what is copied to OUT. It fails once the user has interrupted the program.
func (b *backup) watchCall(c vfs.Call, do func(int) (int, error)) (int, error) {
	if err := b.ctx.Err(); err != nil && c.Op != vfs.Close && c.Op != vfs.Remove {
		return 0, err
	}
	n, err := do(int(c.Size))
	name := filepath.Base(c.Name)
	if err != nil || strings.HasPrefix(name, segment.FrontName) {
		return n, err
	}
	switch c.Op {
	case vfs.Create:
		b.byCopy[name] = true
	case vfs.Link:
		b.byCopy[filepath.Base(c.To)] = false
	case vfs.WriteAt:
		b.done.Bytes += int64(n)
		b.shown.at(b.done.Bytes)
	case vfs.Rename:
		switch {
		case filepath.Ext(c.To) != segment.Ext:
		case b.byCopy[name]:
			b.done.Copied++
		default:
			b.done.Linked++
		}
	}
	return n, nil
}

// explain says what to do about err.
func (b *backup) explain(err error) error {
	if _, lookErr := b.readFiles(b.dir); lookErr != nil {
		return lookErr
	}
	if errors.Is(err, streamop.ErrLost) {
		return fmt.Errorf("backup: %s: %w", b.dir, streamop.ErrLost)
	}
	var damage *segment.CorruptError
	if !errors.As(err, &damage) {
		return b.notOpen(b.dir, err)
	}
	if out, aerr := b.fsys.Abs(b.out); aerr == nil && filepath.Dir(damage.Path) == out {
		return fmt.Errorf("backup: the earlier backup in %s is damaged: move it away, and try again: %w", b.out, err)
	}
	return fmt.Errorf("backup: the log in %s is damaged: \"walctl recover\" saves all records that can be read: %w", b.dir, err)
}
