package repair

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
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
	sectors *verify.Unreadable // what the drafts that are left lack; nil: none is left
}

// repairLossless makes all repairs that lose nothing.
func (r *repairer) repairLossless(ctx context.Context) (_ *target, err error) {
	dir, o := r.log.Dir, r.opts
	if !o.DryRun {
		dir = r.stage.Dir
	}
	t := &target{Dir: dir, dryRun: o.DryRun, onChange: o.OnChange, drafted: map[string][]Change{}}
	t.saved = savedFile{fsys: dir.FS, dir: dir.Path}
	from, err := r.copierFor(t)
	if err != nil {
		return nil, err
	}
	t.drafts, err = draft.Scan(ctx, t.FS, t.Path)
	if err != nil {
		return nil, err
	}
	t.FS = t.drafts
	err = repairInPasses(ctx, t, from, o.Search)
	if err == nil {
		err = t.replaceFiles(ctx, r.log, o.From)
	}
	err = errors.Join(err, t.saved.close())
	if err == nil && t.saved.path != "" {
		err = o.OnKept(Kept{Saved: t.saved.path})
	}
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

// copierFor returns nil if the run has no copy of the log.
func (r *repairer) copierFor(t *target) (*copier, error) {
	if r.opts.From == "" {
		return nil, nil
	}
	source := logdir.Dir{FS: r.log.FS, Path: r.opts.From}
	err := checkCopy(r.log.Dir, source)
	if err != nil && r.isTaken() { // that has given the log a new id
		return nil, nil
	}
	return &copier{target: t, source: source}, err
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
	return errUnreliable(t.Path)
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
	if err := t.markIfGuessed(ctx, r); err != nil {
		return err
	}
	if !t.dryRun || onlyDraft {
		if err := r.Apply(t.config(), save); err != nil {
			return fmt.Errorf("repair: %s: %w", r, err)
		}
	}
	return t.announce(c)
}

// markIfGuessed marks the log as restored before r replaces a lost FRONT. That FRONT may have had the mark of a copy, and only it
// shows whether the newest segments are missing. A raft node must not go on by itself then.
func (t *target) markIfGuessed(ctx context.Context, r recovery.Repair) error {
	if t.dryRun || !r.Guessed || kind.ServerOf(t.FS, t.Path) != "" {
		return nil
	}
	k := content.Log{Dir: t.Dir}.Kind(ctx, nil)
	if k.OnCopy == kind.GoesBack && !t.Has(restoremark.Restored) {
		return nil
	}
	return restoremark.Set(t.FS, t.Path)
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

// report counts changes, and passes them to the caller of Run.
func (t *target) report(changes ...Change) error {
	for _, c := range changes {
		t.changes++
		c.Done = !t.dryRun
		if err := t.onChange(c); err != nil {
			return err
		}
	}
	return nil
}
