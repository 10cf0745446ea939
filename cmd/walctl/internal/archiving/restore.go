package archiving

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/outfile"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/human"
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

// Restore makes log from the archive at where. It returns the point, and how long the restore itself took.
func Restore(ctx context.Context, where string, log content.Log, o RestoreOptions) (archive.Point, time.Duration, error) {
	store, end, err := OpenStore(log.FS, where)
	if err != nil {
		return archive.Point{}, 0, err
	}
	defer end()
	if warning := human.FutureWarning(o.Archive.Time); warning != "" {
		o.Warn("restore: warning: %s", warning)
	}
	r := &restorer{ctx: ctx, log: log, opts: o}
	if !o.Rehearse && o.Snapshot == "" && !o.LogOnly {
		if err := r.needsNoSnapshot(store, where); err != nil {
			return archive.Point{}, 0, err
		}
	}
	dir := log.Path
	if o.InTemp {
		dir, err = os.MkdirTemp("", "walctl-rehearsal-")
		if err != nil {
			return archive.Point{}, 0, err
		}
		defer os.RemoveAll(dir)
	}
	began := time.Now()
	p, err := r.restore(store, dir)
	if err != nil {
		return p, 0, fmt.Errorf("restore from %s: %w", where, err)
	}
	took := time.Since(began)
	if !o.Rehearse {
		r.advise(p)
	}
	return p, took, nil
}

func (r *restorer) restore(store archive.Store, dir string) (p archive.Point, err error) {
	bar := r.opts.Progress.Start("restore", 0)
	defer bar.End()
	o := r.opts.Archive
	o.FS = r.log.FS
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
	if r.opts.Rehearse {
		return archive.Rehearse(r.ctx, store, dir, &o)
	}
	if r.opts.Snapshot == "" {
		return archive.Restore(r.ctx, store, dir, &o)
	}
	if (logdir.Dir{FS: r.log.FS}).Has(r.opts.Snapshot) {
		return p, &fs.PathError{Op: "create", Path: r.opts.Snapshot, Err: fs.ErrExist}
	}
	wrote := false
	o.Snapshot = func(_ wal.LSN, in io.Reader) error {
		out, err := outfile.Create(r.log.FS, r.opts.Snapshot)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, in)
		err = out.Finish(err)
		wrote = err == nil
		return err
	}
	p, err = archive.Restore(r.ctx, store, dir, &o)
	if err != nil && wrote {
		_ = r.log.FS.Remove(r.opts.Snapshot) // or the next try refuses to replace it
	}
	return p, err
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
