package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file replaces the files that have bad sectors. The repairs before it have changed their drafts.

// sectors is what a run has done about bad sectors.
type sectors struct {
	found    bool
	replaced bool
	left     *Result            // says what the other files hide; nil: there are none
	givenUp  *verify.Unreadable // zeros are in place of these bytes now; may be nil
	restored bool               // the log has the mark of a restore, or must get it
}

// findSectors puts drafts in the place of the files with bad sectors.
func (t *target) findSectors(ctx context.Context) (err error) {
	t.drafts, err = draft.Scan(ctx, t.FS, t.Path)
	if err != nil {
		return err
	}
	t.FS = t.drafts
	t.sectors.found = len(t.drafts.Paths()) > 0
	return nil
}

// replaceFiles replaces the files whose drafts lack nothing. It replaces the others if the owner needs nothing of
// what they lack, or if the operator has named it.
func (t *target) replaceFiles(ctx context.Context, log content.Log, o Options) error {
	if err := t.replaceSnapshots(o.From); err != nil || len(t.drafts.Paths()) == 0 {
		return err
	}
	cost, err := t.drafts.Finish(ctx, t.dryRun)
	if err != nil {
		return err
	}
	_, _, frontErr := t.ReadFront() // without it, nothing says which records the log should have
	var lacking []string
	for _, path := range t.drafts.Paths() {
		if cost.IsIn(path) || frontErr != nil {
			lacking = append(lacking, path)
		} else if err := t.replace(path); err != nil {
			return err
		}
	}
	if lacking == nil {
		return nil
	}
	log.FS = t.drafts.FS
	u, err := verify.FindUnreadable(ctx, log, t.drafts, cost, lacking[0], t.dryRun)
	if err != nil {
		return err
	}
	switch {
	case o.AcceptLoss != "" && o.Stream == "":
		err = checkUnreadable(log, u, o)
	case !u.IsHarmless():
		t.sectors.left = &Result{Summary: u.Summary(), Advice: u.Advice(o.From), ReadErr: true}
		if u.GapRefusal() == nil {
			t.sectors.left.Loss = u.Records()
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("repair: no record was given up: %w", err)
	}
	return t.giveUpFiles(u, lacking)
}

// replaceSnapshots replaces the snapshot files that verify with the bytes of the copy in from. A part of one is of no
// use, so the others stay, and the report names those that the node needs.
func (t *target) replaceSnapshots(from string) error {
	for _, path := range t.drafts.Paths() {
		if !draft.IsSnapshot(path) {
			continue
		}
		name := filepath.Base(path)
		if from != "" {
			_ = t.drafts.Fill(path, filepath.Join(from, name)) // the checksum decides
		}
		file := content.OpenSnapshot(t.config(), name)
		err := file.Verify(io.Discard)
		file.Close()
		if err != nil {
			t.drafts.Discard(path)
		} else if err := t.replace(path); err != nil {
			return err
		}
	}
	return nil
}

// checkUnreadable returns an error unless the operator has named the loss, and the owner opens what is left.
func checkUnreadable(log content.Log, u *verify.Unreadable, o Options) error {
	if !o.keepsLater() {
		accepted, err := verify.ParseRange(o.AcceptLoss)
		if err != nil {
			return fmt.Errorf("-accept-loss: %w", err)
		}
		return checkLoss(log, u.Loss, accepted, o)
	}
	if err := u.GapRefusal(); err != nil {
		return fmt.Errorf("%s: see what walctl repair %s says", words.Plain(err), log.Operands())
	}
	if o.AcceptLoss != u.Records() {
		return fmt.Errorf("-accept-loss is %s, but the bad sectors hide %s", o.AcceptLoss, u.Records())
	}
	return nil
}

// giveUpFiles puts zeros in the place of bytes that the log had. Until the run ends, the log counts as restored.
func (t *target) giveUpFiles(u *verify.Unreadable, paths []string) error {
	wasRestored := t.IsMarked()
	t.sectors.givenUp = u
	t.sectors.restored = wasRestored || u.LosesNewest() && u.Kind.OnDamage != kind.Passes
	if !t.dryRun {
		if err := restoremark.Set(t.FS, t.Path); err != nil {
			return err
		}
	}
	for i, path := range paths {
		err := t.replace(path)
		if err != nil && i == 0 && !wasRestored && t.drafts.Has(path) && !t.dryRun {
			err = errors.Join(err, restoremark.Clear(t.FS, t.Path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replace puts the draft of a file in its place, and announces the repairs that it has.
func (t *target) replace(path string) error {
	bad := t.drafts.Error(path)
	c := Change{Path: path, Offset: bad.Offset, Damage: words.Reason(bad),
		Action: "replace the file by a new one, and keep the old one as " + filepath.Base(t.drafts.KeptPath(path))}
	if filepath.Base(path) == segment.LedgerName {
		c.Action += "; if its newest save is lost, items may come again"
	}
	if !t.dryRun {
		if err := t.drafts.Replace(path); err != nil {
			return fmt.Errorf("repair: %w", err)
		}
	}
	t.sectors.replaced = true
	for _, c := range append(t.drafted[path], c) {
		if err := t.report(c); err != nil {
			return err
		}
	}
	return nil
}

// isInterrupted reports whether an earlier run has given up bad sectors, and has not come to its end.
func (r *repairer) isInterrupted() bool {
	names, _ := r.log.FS.List(r.log.Path) // the next step reports that error
	return slices.Contains(names, restoremark.Mark) && slices.ContainsFunc(names, draft.IsKept)
}

// goOn makes the log open again with zeros in its newest segment: it begins a segment after them. Then they are damage
// in an older segment. An owner that passes damage does that itself, and counts the loss.
func (r *repairer) goOn(ctx context.Context, restored bool) error {
	plan, err := recovery.Examine(recovery.Config{FS: r.log.FS, Dir: r.log.Path})
	if err != nil {
		return err
	}
	passes := r.log.Kind(ctx, plan).OnDamage == kind.Passes
	if plan.Refusal() != nil && !passes {
		o := wal.Options{FS: r.log.FS, MustExist: true, PassDamage: true, Codec: keyring.AsStored}
		owner.Grant(&o, owner.Tool)
		log, err := wal.Open(r.log.Path, &o)
		if err == nil {
			err = log.Close()
		}
		if err != nil {
			return fmt.Errorf("repair: %w", err)
		}
	}
	switch {
	case !restored:
		return r.log.KeepAll()
	case passes: // the log is still damaged, so only the file can have the mark
		return nil
	}
	return r.log.MarkRestored()
}

// reportReplaced is report after files were replaced. Zeros in an older segment are damage, but the owner opens the log.
func (r *repairer) reportReplaced(ctx context.Context, done *target) (Result, error) {
	result, err := r.report(ctx, done.changes)
	if u := done.sectors.givenUp; result.Whole && u != nil && u.LosesSegment() {
		result.Summary = "the log has no bad sector any more, and goes on without the records that were given up"
		result.Advice = append(result.Advice, u.GapConsequences()...)
	}
	if err != nil || result.Whole || !result.opens {
		return result, err
	}
	result.Accepted = true
	if r.isSet {
		return result, nil
	}
	result.Loss = ""
	result.Summary = "the log has no bad sector any more, and Open succeeds"
	result.Advice = []string{"Zeros are in the place of those bytes. Until the log drops that segment, verify reports them as damage, and a new backup fails."}
	if u := done.sectors.givenUp; u != nil {
		result.Advice = append(result.Advice, u.GapConsequences()...)
	}
	return result, nil
}
