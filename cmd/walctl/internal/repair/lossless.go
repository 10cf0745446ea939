package repair

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// target is the directory that is being repaired, and the account of the changes to it.
type target struct {
	logdir.Dir            // its file system is drafts
	drafts     *draft.Dir // on a file system that holds the lock, except in a dry run
	dryRun     bool
	onChange   func(Change) error

	changes int
	drafted map[string][]Change // by path: those that are only in a draft so far
	saved   savedFile
	sectors sectors
}

// repairLocked makes all repairs that lose nothing, and deals with bad sectors. When it returns, the log is unlocked again.
func (r *repairer) repairLocked(ctx context.Context) (*target, error) {
	dir, o := r.log.Dir, r.opts
	t := &target{Dir: dir, dryRun: o.DryRun, onChange: o.OnChange, drafted: map[string][]Change{}}
	var from *copier
	if o.From != "" {
		from = &copier{target: t, source: logdir.Dir{FS: dir.FS, Path: o.From}}
	}
	unlock, err := t.lock()
	if err != nil {
		return nil, err
	}
	err = t.findSectors(ctx)
	if err == nil && !t.sectors.found {
		err = r.checkWithoutSectors()
	}
	if err == nil {
		err = repairInPasses(ctx, t, from, o.Search)
	}
	if err == nil {
		err = t.replaceFiles(ctx, r.log, o)
	}
	err = errors.Join(err, t.saved.close(), unlock())
	if err != nil || from == nil {
		return t, err
	}
	for _, left := range from.left {
		if err := o.OnLeft(left); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// maxPasses limits how often a run looks for more to do.
const maxPasses = 16

// repairInPasses repairs t until it finds nothing more, since a repair may make others possible. from may be nil.
func repairInPasses(ctx context.Context, t *target, from *copier, search int64) error {
	find := recovery.FindRepairs
	if t.dryRun { // nothing keeps a program from writing
		find = verify.FindRepairsLive
	}
	for range maxPasses {
		if from != nil {
			if err := from.repair(ctx); err != nil {
				return err
			}
		}
		repairs, err := find(t.config(), search)
		if from != nil {
			repairs = slices.DeleteFunc(repairs, from.rulesOut)
		}
		if err != nil || len(repairs) == 0 {
			return err
		}
		for _, r := range repairs {
			if err := t.apply(ctx, r); err != nil {
				return err
			}
		}
		if t.dryRun {
			return nil
		}
	}
	return fmt.Errorf("repair: %s is still damaged after %d passes: the disk is unreliable", t.Path, maxPasses)
}

func (t *target) lock() (unlock func() error, err error) {
	if t.dryRun {
		return func() error { return nil }, nil
	}
	locked, err := t.FS.Lock(filepath.Join(t.Path, segment.LockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, t.Explain(wal.ErrLocked)
	}
	if err != nil {
		return nil, err
	}
	t.FS = locked
	t.saved = savedFile{fsys: locked, dir: t.Path}
	return locked.Close, nil
}

func (t *target) config() recovery.Config {
	return recovery.Config{FS: t.FS, Dir: t.Path, Live: t.dryRun}
}

func (t *target) apply(ctx context.Context, r recovery.Repair) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := Change{Damage: r.Damage, Path: r.Path, Offset: r.Offset, Action: r.Action}
	save := t.saved.save
	if t.drafts.Has(r.Path) {
		c.Damage = words.Reason(t.drafts.Error(r.Path))
		save = func(string, int64, []byte) error { return nil } // the old file stays
	}
	onlyDraft := t.drafts.Has(r.Path) && filepath.Ext(r.Path) == segment.Ext && !isRename(r)
	if !t.dryRun || onlyDraft {
		if err := r.Apply(t.config(), save); err != nil {
			return fmt.Errorf("repair: %s: %w", r, err)
		}
	}
	return t.announce(c)
}

// announce reports a change. For a draft, it does so when that replaces its file.
func (t *target) announce(c Change) error {
	if !t.drafts.Has(c.Path) {
		return t.report(c)
	}
	if !slices.Contains(t.drafted[c.Path], c) {
		t.drafted[c.Path] = append(t.drafted[c.Path], c)
	}
	return nil
}

// report counts a change, and passes it to the caller of Run.
func (t *target) report(c Change) error {
	t.changes++
	c.Done = !t.dryRun
	return t.onChange(c)
}
