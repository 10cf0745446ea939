// Package repair repairs the directory of a log. A run has these steps:
//
//  1. It locks the log, and makes the repairs that lose nothing (lossless.go). With a copy of the log, it first
//     takes the damaged groups from there (copy.go). [recovery.FindRepairs] finds all other repairs. Before a
//     repair writes over bytes, these are durable in a file of their own (saved.go). A file with a bad sector is
//     repaired as a draft, which then replaces it (sectors.go).
//  2. It unlocks the log, and reports what is still lost (report.go). Or it gives up records, if the operator
//     has named exactly those (giveup.go).
//
// A crash in step 1 leaves nothing worse than before, and another run finds what is left to do.
package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/recovery"
)

// Options are the flags of "walctl repair".
type Options struct {
	DryRun bool   // change nothing, and take no lock
	From   string // the directory of a copy of the log; "": there is none
	Search int64  // look for a flipped bit in records of up to so many bytes

	AcceptLoss        string // the records to give up, as a [verify.Range]. Without the next two: those in bad sectors
	ReuseLSNs         bool   // with AcceptLoss: new records get the lost LSNs
	DropAll           bool   // with AcceptLoss: the log is empty, and goes on after the lost LSNs
	Stream            string // with AcceptLoss: the records are those of the machine on this stream
	AcceptLostChanges bool   // a set goes on without the changes that it has lost

	// Both must be set. An error ends the run.
	OnChange func(Change) error // after each repair
	OnLeft   func(Left) error   // after all repairs, for each file that the copy could not repair
}

// Change is one repair.
type Change struct {
	_      struct{} `doc:"a repair"`
	Damage string   `json:"damage" doc:"what did not verify"`
	Path   string   `json:"path" doc:"the file"`
	Offset int64    `json:"offset" doc:"where, in bytes"`
	Action string   `json:"action" doc:"what repair does about it"`
	Done   bool     `json:"done" doc:"false with -n"`
}

// Left is damage that the copy cannot repair.
type Left struct {
	_      struct{} `doc:"with -from: the first damage in a file that COPY cannot repair"`
	Path   string   `json:"path" doc:"the file"`
	Offset int64    `json:"offset" doc:"where, in bytes"`
	Why    string   `json:"why" doc:"why COPY does not help"`
}

// Result is the state of the log after a run.
type Result struct {
	_       struct{} `doc:"the result, last"`
	Whole   bool     `json:"whole" doc:"Open succeeds, and every record can be read"`
	Summary string   `json:"result" doc:"the result in a sentence"`
	Loss    string   `json:"loss,omitempty" doc:"the range for -accept-loss"`
	Saved   string   `json:"saved,omitempty" doc:"file with the bytes that were written over"`

	Advice   []string `json:"-"` // for people
	Accepted bool     `json:"-"` // the log is not whole, but opens again without its lost changes or its bad sectors
	ReadErr  bool     `json:"-"` // bad sectors are left

	opens bool // the log is damaged, and its owner starts
}

// Run repairs the log. Damage that stays is in the result, and is no error.
func Run(ctx context.Context, log content.Log, o Options) (Result, error) {
	if err := o.check(); err != nil {
		return Result{}, err
	}
	s, err := log.Examine()
	if err != nil {
		return Result{}, err
	}
	r := &repairer{log: log, opts: o, isSet: log.IsSet(ctx, s.Plan)}
	r.cfg = recovery.Config{FS: log.FS, Dir: log.Path, Full: true, Live: o.DryRun}
	if err := r.checkSetOptions(); err != nil {
		return Result{}, err
	}
	if o.From != "" {
		if err := checkCopy(s, logdir.Dir{FS: log.FS, Path: o.From}); err != nil {
			return Result{}, err
		}
	}
	done, err := r.repairLocked(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := r.checkKeys(); err != nil {
		return Result{}, err
	}
	result, err := r.conclude(ctx, done)
	result.Saved = done.saved.path
	return result, err
}

// conclude is step 2 of a run.
func (r *repairer) conclude(ctx context.Context, done *target) (Result, error) {
	o, sectors := r.opts, done.sectors
	ends := o.AcceptLoss != "" && !o.keepsLater()
	resumes := o.keepsLater() && !sectors.found
	switch {
	case (ends && o.Stream == "" || o.AcceptLostChanges) && !sectors.found && r.lacksOnlyMark():
		if err := r.log.MarkRestored(); err != nil {
			return Result{}, err
		}
		ends = false
	case sectors.left != nil:
		return *sectors.left, nil
	case sectors.replaced && o.DryRun:
		return Result{Summary: "a file has a bad sector; run repair without -n, which replaces the file", ReadErr: true}, nil
	case ends && o.Stream == "":
		return r.giveUp(ctx)
	case sectors.givenUp != nil, resumes:
		if err := r.goOn(ctx, sectors.restored || resumes); err != nil {
			return Result{}, err
		}
	}
	switch {
	case ends:
		return r.giveUpInStream()
	case sectors.replaced, resumes:
		return r.reportReplaced(ctx, done)
	}
	return r.report(ctx, done.changes)
}

// repairer is a log, and what the operator wants done about its losses. It does not hold the lock.
type repairer struct {
	log   content.Log
	isSet bool
	opts  Options
	cfg   recovery.Config
}

var (
	errNeedsEither = errors.New("repair: -accept-loss needs either -reuse-lsns or -drop-all: see \"walctl help repair\"")
	errFromAlone   = errors.New("repair: run -from alone first, and accept a loss only if one is left")
)

// keepsLater reports whether the operator gives up bad sectors, and no records after them.
func (o Options) keepsLater() bool { return o.AcceptLoss != "" && !o.ReuseLSNs && !o.DropAll }

// checkWithoutSectors refuses the options that are only for a log with bad sectors.
func (r *repairer) checkWithoutSectors() error {
	switch o := r.opts; {
	case o.keepsLater() && r.isInterrupted():
		return nil
	case o.keepsLater():
		return errNeedsEither
	case o.From != "" && o.AcceptLoss != "":
		return errFromAlone
	}
	return nil
}

func (o Options) check() error {
	switch {
	case o.AcceptLoss == "" && (o.ReuseLSNs || o.DropAll):
		return errors.New("repair: -reuse-lsns and -drop-all need -accept-loss")
	case o.ReuseLSNs && o.DropAll:
		return errNeedsEither
	case o.AcceptLoss != "" && o.DryRun:
		return errors.New("repair: -n and -accept-loss exclude each other")
	case o.From != "" && o.AcceptLostChanges:
		return errFromAlone
	case o.AcceptLostChanges && o.DryRun:
		return errors.New("repair: -n and -accept-lost-changes exclude each other")
	}
	return nil
}

// checkSetOptions refuses the options that are not for this kind of log.
func (r *repairer) checkSetOptions() error {
	o := r.opts
	switch {
	case o.Stream != "" && (!r.isSet || !o.ReuseLSNs):
		return errors.New("repair: -stream is for a state machine in a set of streams, and needs -accept-loss with -reuse-lsns")
	case r.isSet && o.AcceptLoss != "" && !o.keepsLater() && o.Stream == "":
		harm := "would end its log at the damage. That undoes all later truncations and appends of all streams"
		if o.DropAll {
			harm = "with -drop-all would delete all streams, and the set would not open"
		}
		return fmt.Errorf("repair: %s is a set of streams, and -accept-loss %s. Instead: %s",
			r.log.Path, harm, verify.RescueSteps(r.log))
	case !r.isSet && o.AcceptLostChanges:
		return fmt.Errorf("repair: -accept-lost-changes is for a set of streams, and %s has a plain log", r.log.Path)
	}
	return nil
}
