package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file takes the steps that give something up. Each makes the new log in a workshop, and leaves the old files as they are.

// take takes the step of a choice. v is the judgement that has offered it.
func (r *repairer) take(ctx context.Context, t *target, v *verify.Result, c *verify.Choice) error {
	aside, err := r.stage.Replace(stage.Plan{Choice: c.Consent.String(), Leaves: stage.IsOfLog, Build: func(w *stage.Workshop) (err error) {
		switch c.Step {
		case verify.Rebuild, verify.KeepLater, verify.Renumber:
			err = r.rebuild(ctx, t, v, c, w.Dir)
		default:
			err = r.edit(t, v.Kind(), c, w)
		}
		if err != nil {
			return err
		}
		return t.keepBadFiles(w)
	}})
	if err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	return r.opts.OnKept(Kept{Aside: aside, Taken: c})
}

// rebuild makes a log with a new id.
func (r *repairer) rebuild(ctx context.Context, t *target, v *verify.Result, c *verify.Choice, to logdir.Dir) error {
	old := content.Log{Dir: t.Without(unfinished.Name).Without(unfinished.Workshop), Keys: r.log.Keys}
	if v.HidesRecords() {
		old.Dir = old.Without(segment.FrontName)
	}
	o := transfer.ImportOptions{From: c.First, To: transfer.NoEnd, Renumber: c.Step == verify.Renumber}
	return transfer.Rebuild(ctx, old, to, o, r.opts.Progress)
}

// edit lets the library change the log. The log keeps its id.
func (r *repairer) edit(t *target, k *kind.Kind, c *verify.Choice, w *stage.Workshop) error {
	if err := t.share(w); err != nil {
		return err
	}
	switch {
	case c.Step == verify.Gaps:
		return passZeros(t.sectors, w.Dir)
	case k.HasStreams:
		return r.editSet(c, w.Dir)
	}
	o := wal.Options{Recovery: wal.PointInTime, ReuseLSNs: c.Step == verify.ReuseLSNs}
	if c.Step == verify.DropAll {
		o.CoveredLSN = c.First - 1
	}
	if err := reopen(w.Dir, o, k); err != nil {
		return err
	}
	return w.MarkRestored()
}

// reopen opens and closes the log in dir, for its owner.
func reopen(dir logdir.Dir, o wal.Options, k *kind.Kind) error {
	o.FS = dir.FS
	o.MustExist = true
	o.Codec = keyring.AsStored
	owner.Grant(&o, owner.Tool|k.Grant)
	log, err := wal.Open(dir.Path, &o)
	if err != nil {
		return err
	}
	if o.PassDamage { // on a full disk, Open leaves the new segment to the first append
		err = log.Rotate()
	}
	if err := errors.Join(err, log.Close()); err != nil {
		return err
	}
	names, err := dir.FS.List(dir.Path)
	if err != nil {
		return err
	}
	givenUp := slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, segment.Ext+segment.QuarantinedExt) })
	return restoremark.Remove(dir.FS, dir.Path, givenUp...) // the old files are kept anyway
}

// passZeros makes a log open again that has zeros in the place of its bad sectors.
func passZeros(u *verify.Unreadable, dir logdir.Dir) error {
	isCopy := dir.IsMarked() || u.LosesNewest()
	if u.NeedsSegment() {
		if err := reopen(dir, wal.Options{PassDamage: true}, kind.Plain); err != nil {
			return err
		}
	}
	switch {
	case u.Kind.OnDamage == kind.Passes:
		return nil
	case isCopy:
		return dir.MarkRestored()
	}
	plan, err := recovery.Examine(recovery.Config{FS: dir.FS, Dir: dir.Path})
	if err != nil {
		return err
	}
	return cmp.Or(plan.Refusal(), restoremark.Clear(dir.FS, dir.Path))
}

// editSet lets a set go on without its lost changes, or ends the stream of a machine.
func (r *repairer) editSet(c *verify.Choice, dir logdir.Dir) error {
	if front, _, _ := dir.ReadFront(); r.log.Keys.HasKeys() && front.Codecs&segment.CodecEncrypted == 0 {
		return fmt.Errorf("%s is not encrypted: leave -keys out", r.log.Path) // they would lock its program out
	}
	o := streams.Options{AcceptLoss: c.Step == verify.LostChanges}
	owner.Grant(&o.Log, owner.Tool|owner.Machines)
	set, err := content.Log{Dir: dir, Keys: r.log.Keys}.OpenSet(o)
	if err != nil {
		return err
	}
	if o.AcceptLoss {
		if err := set.Close(); err != nil {
			return err
		}
		return dir.MarkRestored()
	}
	st, err := set.Stream(c.Consent.Stream)
	if err == nil {
		err = st.TruncateBack(c.Lost[0].First - 1)
	}
	return errors.Join(err, set.Close())
}

// share gives the workshop the files of the log, with the drafts in the place of those that have bad sectors.
func (t *target) share(w *stage.Workshop) error {
	names, err := t.FS.List(t.Path)
	for _, name := range names {
		switch {
		case err != nil || !stage.IsOfLog(name):
		case t.drafts.Has(filepath.Join(t.Path, name)):
			err = w.Copy(t.Dir, name)
		default:
			err = w.Share(name)
		}
	}
	return err
}
