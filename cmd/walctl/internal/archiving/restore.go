package archiving

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// RestoreOptions are the options of [Restore].
type RestoreOptions struct {
	Archive  archive.RestoreOptions // the point, and AcceptLoss; Restore sets the other fields
	Snapshot string                 // write the program's snapshot to this new file
	LogOnly  bool                   // leave out the program's snapshot
	Rehearse bool                   // remove the log again
	InTemp   bool                   // with Rehearse: use a temporary directory instead of the log's
	Target   stage.Target           // gets the log, except in a rehearsal
	Progress progress.Display
	Warn     func(format string, args ...any)
}

// restorer is the state of [Restore].
type restorer struct {
	ctx  context.Context
	log  content.Log
	opts RestoreOptions

	onlyMachine bool // the other points of the archive need an option for their snapshot
}

// Restored is the result of [Restore].
type Restored struct {
	archive.Point
	Took  time.Duration // the restore itself
	Aside string        // the directory with the files of the old log; "": there was none
}

// Restore makes log from the archive at where.
func Restore(ctx context.Context, where string, log content.Log, o RestoreOptions) (done Restored, err error) {
	store, err := OpenStore(ctx, log.FS, where)
	if err != nil {
		return done, err
	}
	if ahead := time.Until(o.Archive.Time).Round(time.Second); ahead > 0 {
		o.Warn("restore: warning: %s is %v in the future, so the restore leaves nothing out", o.Archive.Time.Format(time.RFC3339), ahead)
	}
	r := &restorer{ctx: ctx, log: log, opts: o}
	if !o.Rehearse && o.Snapshot == "" && !o.LogOnly {
		if err := r.needsNoSnapshot(store, where); err != nil {
			return done, err
		}
	}
	dir := log.Path
	if o.InTemp {
		dir, err = os.MkdirTemp("", "walctl-rehearsal-")
		if err != nil {
			return done, err
		}
		defer os.RemoveAll(dir)
	}
	began := time.Now()
	bar := o.Progress.Start("restore", 0)
	if o.Rehearse {
		done.Point, err = archive.Rehearse(ctx, store, dir, r.options(log.FS, bar))
	} else {
		err = r.restore(store, bar, &done)
	}
	bar.End()
	if err != nil {
		return done, fmt.Errorf("restore from %s: %w", where, err)
	}
	done.Took = time.Since(began)
	if !o.Rehearse {
		r.advise(done.Point)
	}
	return done, nil
}

func (r *restorer) options(fsys vfs.FS, bar *progress.Bar) *archive.RestoreOptions {
	o := r.opts.Archive
	o.FS = fsys
	o.Progress = bar.Of
	if r.log.Keys.HasKeys() || !r.opts.Rehearse {
		o.Codec = r.log.Keys.Codec()
	}
	if !r.opts.LogOnly {
		o.Verify = r.needsNoFiles
	}
	if !r.opts.LogOnly && r.opts.Rehearse && o.First == 0 { // with First, the operator has a copy of the state
		o.Verify = r.isWhole
	}
	if r.onlyMachine {
		o.Verify = r.needsOnlyLog
	}
	return &o
}

func (r *restorer) restore(store archive.Store, bar *progress.Bar, done *Restored) (err error) {
	snapshot, err := newSnapshotFile(r.opts.Target, r.opts.Snapshot)
	if err != nil {
		return err
	}
	r.opts.Target.Outside = snapshot.path != ""
	done.Aside, err = r.opts.Target.Fill(func(w *stage.Workshop) (err error) {
		o := r.options(w.FS, bar)
		o.Snapshot = snapshot.writer()
		done.Point, err = archive.Restore(r.ctx, store, w.Path, o)
		if err != nil {
			return err
		}
		return snapshot.place(w)
	})
	if err != nil {
		snapshot.undo()
	} else if snapshot.old != "" {
		r.opts.Warn("restore: the earlier %s is now %s", snapshot.path, snapshot.old)
	}
	return err
}

// advise says what the program may lack in the restored log.
func (r *restorer) advise(p archive.Point) {
	if r.log.RaftUse().IsRaft {
		r.opts.Warn(raftWarning, r.log.Path)
	}
	if r.opts.Snapshot != "" && p.Machine {
		r.opts.Warn("restore: the state machine has its snapshot in the log, so there is no %s", r.opts.Snapshot)
	} else if r.opts.Snapshot != "" && p.Snapshot == 0 {
		r.opts.Warn("restore: the point has no snapshot, so there is no %s; the log has all records from LSN 1", r.opts.Snapshot)
	}
}

var errNeedsSnapshot = errors.New("the archive has snapshots of the program, which needs one beside its log: " +
	"pass -snapshot FILE, or -log-only")

// needsNoSnapshot returns an error if a point of the archive has a snapshot, or may have one. If a machine has
// adopted the log, it leaves the decision to needsOnlyLog.
func (r *restorer) needsNoSnapshot(store archive.Store, where string) error {
	spans, err := archive.History(r.ctx, store)
	if err != nil && !errors.Is(err, wal.ErrCorrupt) { // after damage, spans has the points that are left
		return fmt.Errorf("restore from %s: %w", where, err)
	}
	r.onlyMachine = slices.ContainsFunc(spans, func(s archive.Span) bool { return s.To.Snapshot != 0 })
	if r.onlyMachine && !slices.ContainsFunc(spans, func(s archive.Span) bool { return s.To.Machine }) {
		return fmt.Errorf("restore: %w", errNeedsSnapshot)
	}
	return nil
}

// needsOnlyLog returns an error unless dir has a machine with its snapshots in the log.
func (r *restorer) needsOnlyLog(dir string) error {
	plan, err := recovery.Examine(recovery.Config{FS: r.log.FS, Dir: dir, Live: true})
	if err != nil {
		return err
	}
	if !kind.HasState(content.VisibleMeta(plan)) {
		return errNeedsSnapshot
	}
	return nil
}

// needsNoFiles returns an error if the restored log in dir names snapshot files, which no archive has.
func (r *restorer) needsNoFiles(dir string) error {
	restored := r.log
	restored.Path = dir
	switch u := restored.RaftUse(); {
	case u.NeedsFiles:
		return errors.New("the log is that of a raft node or of raft groups, and the archive lacks their snapshot files: " +
			"to get the log without them, pass -log-only")
	case u.Unknown != nil:
		r.opts.Warn("%s. If they are raft groups, they lack their snapshot files", content.UncheckedNote(u.Unknown))
	}
	return nil
}

// isWhole returns an error if the program cannot start from the rehearsed log in dir. A real restore needs no such check:
// the operator may have the rest, and the program refuses to start without it.
func (r *restorer) isWhole(dir string) error {
	rehearsed := r.log
	rehearsed.Path = dir
	outside, err := rehearsed.Outside(r.ctx)
	switch {
	case err != nil:
		return content.Unchecked("-rehearse", err)
	case outside != nil:
		return fmt.Errorf("the archive lacks %s, so the program cannot start from it alone: to rehearse only the log, pass -log-only", outside.What)
	}
	return r.needsNoFiles(dir)
}
