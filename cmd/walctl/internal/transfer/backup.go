package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// BackedUp is the result of [Backup].
type BackedUp struct {
	_        struct{}    `doc:"what the backup has"`
	Out      string      `json:"out" doc:"directory of the backup"`
	First    segment.LSN `json:"first" doc:"first LSN, or the next one if there is no record"`
	Last     segment.LSN `json:"last" doc:"last LSN; first less one if there is no record"`
	Segments int         `json:"segments" doc:"segments in the backup"`
	Copied   int         `json:"copied" doc:"segments that this run has copied"`
	Bytes    int64       `json:"bytes" doc:"bytes that this run has copied"`

	Warnings []string `json:"-"` // about records and files that the backup leaves out
}

// backup is the state of [Backup].
type backup struct {
	ctx  context.Context
	log  content.Log
	out  string
	base vfs.FS

	bar    *progress.Bar
	done   BackedUp
	before wal.Report // of the log, before the copy
}

// Backup makes the directory out an exact copy of the log, or brings an earlier backup there up to date. The copy
// is durable when Backup returns nil. base is the file system of the log, without its journal.
func Backup(ctx context.Context, log content.Log, out string, base vfs.FS, show progress.Display) (BackedUp, error) {
	b := &backup{ctx: ctx, log: log, out: out, base: base}
	err := b.run(show)
	return b.done, err
}

func (b *backup) run(show progress.Display) error {
	dir, err := b.log.FS.Abs(b.log.Path)
	if err != nil {
		return err
	}
	if out, err := b.log.FS.Abs(b.out); err != nil || out == dir {
		return cmp.Or(err, fmt.Errorf("backup: want two directories, got %s twice", b.out))
	}
	if err := refuseIncompleteSet(b.ctx, "backup", b.log); err != nil {
		return err
	}
	out := logdir.Dir{FS: b.log.FS, Path: b.out}
	if show.Shows() {
		b.bar = show.Start("backup", max(0, b.log.Size()-out.Size()))
	}
	last, err := b.copy()
	b.bar.End()
	if err != nil {
		return b.explain(err)
	}
	plan, err := recovery.Examine(out.Config())
	if err == nil {
		err = plan.Refusal()
	}
	if err != nil {
		return fmt.Errorf("backup: %s cannot be opened: %w", b.out, err)
	}
	b.nameLeftOut(last, content.VisibleMeta(plan))
	b.done.Out = b.out
	b.done.First = plan.Report.First
	b.done.Last = last
	b.done.Segments = len(plan.Chain)
	return nil
}

func (b *backup) copy() (last segment.LSN, err error) {
	fsys := vfs.Wrap(locksOn{b.log.FS, b.base}, b.watchCall)
	o := wal.Options{FS: fsys, ReadOnly: true, Codec: keyring.AsStored}
	owner.Grant(&o, owner.Tool) // so the checkpoint has no links
	l, err := wal.Open(b.log.Path, &o)
	if err != nil {
		return 0, err
	}
	last, err = l.Checkpoint(b.out)
	b.before = l.Recovery()
	return last, errors.Join(err, l.Close())
}

// locksOn takes its locks on base, without that of a journal above. No journal has records of a backup, so
// the backup may lie below the root of a running program.
type locksOn struct {
	vfs.FS
	base vfs.FS
}

// Lock implements [vfs.FS].
func (f locksOn) Lock(name string) (vfs.LockedDir, error) { return f.base.Lock(name) }

// nameLeftOut names the records and files that the backup leaves out. It ends with record last,
// and has this meta.
func (b *backup) nameLeftOut(last segment.LSN, meta []byte) {
	plan, err := recovery.Examine(b.log.Config())
	if err != nil {
		b.warn("cannot tell whether %s has files that are not part of the log: %v", b.log.Path, err)
		return
	}
	if r := plan.Report; r.Last == last && r.LostTo > last && r.LostTo == b.before.LostTo { // a write would have ended meanwhile
		b.warn("the end of %s does not verify, so the backup lacks %s: see \"walctl verify\"", b.log.Path, words.Span(last+1, r.LostTo))
	}
	_, isNode := raftfile.Named(meta)
	for _, name := range plan.Report.Strays {
		isMark := kind.IsGuard(name) || holdmark.IsName(name) || restoremark.IsName(name)
		isSnapshot := isNode && raftfile.IsName(strings.TrimSuffix(name, segment.TempExt))
		isKept := strings.HasPrefix(name, logdir.SavedPrefix) || strings.HasPrefix(name, logdir.AsidePrefix)
		if isSnapshot || isMark || name == "lost+found" || isKept {
			continue
		}
		b.warn("%s is not part of the log, and was not copied", filepath.Join(b.log.Path, name))
	}
}

func (b *backup) warn(format string, args ...any) {
	b.done.Warnings = append(b.done.Warnings, fmt.Sprintf(format, args...))
}

// watchCall counts what is copied to the backup. It fails once the user has interrupted the program.
func (b *backup) watchCall(c vfs.Call, do func(int) (int, error)) (int, error) {
	if err := b.ctx.Err(); err != nil && c.Op != vfs.Close && c.Op != vfs.Remove {
		return 0, err
	}
	n, err := do(int(c.Size))
	name := filepath.Base(c.Name)
	if err != nil || strings.HasPrefix(name, segment.FrontName) {
		return n, err
	}
	switch {
	case c.Op == vfs.WriteAt:
		b.done.Bytes += int64(n)
		b.bar.At(b.done.Bytes)
	case c.Op == vfs.Rename && filepath.Ext(c.To) == segment.Ext:
		b.done.Copied++
	}
	return n, nil
}

// explain says what to do about err.
func (b *backup) explain(err error) error {
	if _, lookErr := b.log.Survey(); lookErr != nil {
		return lookErr
	}
	if errors.Is(err, streamop.ErrLost) {
		return fmt.Errorf("backup: %s: %w", b.log.Path, streamop.ErrLost)
	}
	var damage *segment.CorruptError
	if !errors.As(err, &damage) {
		return b.log.Explain(err)
	}
	if out, aerr := b.log.FS.Abs(b.out); aerr == nil && filepath.Dir(damage.Path) == out {
		return fmt.Errorf("backup: the earlier backup in %s is damaged: move it away, and try again: %w", b.out, err)
	}
	return fmt.Errorf("backup: the log in %s is damaged: see \"walctl verify\": %w", b.log.Path, err)
}
