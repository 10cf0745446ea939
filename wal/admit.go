package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// This file refuses an Open that would lose records: above all, those of a log that has an owner in package kind.
// Its tests need such logs, so they are with the owners, and in cmd/walctl.

// admission decides whether one call of Open may write to a log.
type admission struct {
	dir             string
	fs              FS
	owns            owner.Kinds // the caller may write to such logs
	journaled       bool        // the file system has dealt with the journals above dir
	refusesRestored bool
	covered         LSN  // Options.CoveredLSN
	asked           bool // askJournals has run
	marked          bool // keepMark has made the file
}

func newAdmission(dir string, o Options, lock vfs.LockedDir) *admission {
	return &admission{dir: dir, fs: o.FS, owns: owner.Granted(&o.grants), refusesRestored: o.RefuseRestored,
		covered:   o.CoveredLSN,
		journaled: vfs.KnowsJournals(o.FS) || vfs.KnowsJournals(lock)}
}

// admit returns an error if a write to the log that plan describes could lose records.
func (a *admission) admit(plan *recovery.Plan) error {
	has := kind.OfPlan(plan)
	wants := kind.OfGrant(a.owns)
	if err := a.checkGrant(has); err != nil {
		return err
	}
	if wants.OnDamage == kind.Passes && wants.BlankMeta != nil && has != wants && !a.mayBecome(wants, plan) { // that caller would give up another's records
		return fmt.Errorf("%w: the log in %s is no %s: choose another directory", ErrOwned, a.dir, wants.ID)
	}
	if err := a.refuseMarked(plan); err != nil {
		return err
	}
	return a.askJournals(plan)
}

// checkGrant returns ErrOwned unless the caller may write to a log of that kind.
func (a *admission) checkGrant(has *kind.Kind) error {
	if has.Admits(a.owns) {
		return nil
	}
	return fmt.Errorf("%w: %s has %s: %s, or set Options.ReadOnly", ErrOwned, a.dir, has.Name, has.HowToOpen)
}

// mayBecome reports whether a log without a meta of kind k is empty, or has lost all such metas.
func (a *admission) mayBecome(k *kind.Kind, plan *recovery.Plan) bool {
	if len(plan.Meta) == 0 && (plan.Next <= plan.Front.First || len(plan.Chain) == 0) {
		return true
	}
	if plan.Meta != nil || !plan.Report.MetaUnknown {
		return false
	}
	names, _ := a.fs.List(a.dir) // if in doubt, it is another log
	return kind.OfFiles(names) == k
}

// askJournals returns an error if the owner of a journal has the log open, or if the log is not whole
// without a journal. plan is nil for a log that looks damaged.
func (a *admission) askJournals(plan *recovery.Plan) error {
	if a.journaled || a.asked {
		return nil
	}
	a.asked = true
	if plan != nil && !plan.Exists && plan.Last == nil {
		return a.mayCreate()
	}
	if !redo.MayNeedJournal(a.fs, a.dir, plan) {
		return nil
	}
	root, err := redo.MarkedRoot(a.fs, a.dir)
	if err != nil {
		return err
	}
	if root != "" { // most logs of a journal hold no lock of their own
		lock, err := lockDir(a.fs, filepath.Join(root, redo.Dir))
		if err != nil {
			return fmt.Errorf("%s belongs to a journal, and needs its Journal.FS as Options.FS: %w", a.dir, err)
		}
		defer lock.Close() // it has no data
	}
	return redo.CheckWhole(a.fs, a.dir, redo.Roots(a.fs, a.dir), openJournal)
}

// mayCreate refuses a new log in the place of one that a journal waits for.
func (a *admission) mayCreate() error {
	for _, root := range redo.Roots(a.fs, a.dir) {
		err := redo.CheckWhole(a.fs, a.dir, []string{root}, openJournal)
		switch {
		case errors.Is(err, ErrCorrupt): // a rescue may need new logs beside it
		case errors.Is(err, fs.ErrPermission): // it belongs to another user
		case errors.Is(err, fs.ErrNotExist): // it has just been removed
		case err != nil:
			return err
		}
	}
	return nil
}

// removeJournalMark removes the mark that a crash has left in a log that admit has accepted. If that fails, the next Open does.
func (a *admission) removeJournalMark(plan *recovery.Plan) {
	if plan.JournalMark != "" && plan.JournalMark != redo.SelfMark && !a.journaled {
		_ = a.fs.Remove(filepath.Join(a.dir, plan.JournalMark))
	}
}

// openJournal is a [redo.Opener].
func openJournal(fsys FS, dir string) (redo.Log, error) {
	l, err := Open(dir, &Options{FS: fsys, ReadOnly: true, Logger: warnings.Nobody})
	return redo.LogOf(l), err
}
