// Package repair repairs the directory of a log. A run is one loop, under the lock of the log:
//
//  1. It makes the repairs that lose nothing (lossless.go), with the bytes of a copy if there is one (copy.go). Before it writes
//     over bytes, these are durable in a file of their own (saved.go). A file with a bad sector is repaired as a draft,
//     which then replaces it (sectors.go).
//  2. Package verify judges the log, and lists the choices.
//  3. If the operator has agreed to one, the run takes it (giveup.go), and begins again.
//
// So no step decides whether the run has succeeded: the result is always the last judgement. A stop in step 1 leaves nothing
// worse than before. Package stage makes step 3 safe.
package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/segment"
)

// Options are the flags of "walctl repair".
type Options struct {
	DryRun  bool           // change nothing, and take no lock
	From    string         // the directory of a copy of the log; "": there is none
	Search  int64          // look for a flipped bit in records of up to so many bytes
	Consent verify.Consent // zero: give up nothing
	Undo    bool           // undo the work of another command that has not finished

	Command  []string // the words of the command line
	Progress progress.Display

	// All must be set. An error ends the run.
	OnChange func(Change) error // after each repair
	OnLeft   func(Left) error   // for each file that the copy could not repair
	OnKept   func(Kept) error   // after a run has kept old bytes or files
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

// Kept says where the log's earlier bytes are.
type Kept struct {
	_     struct{}       `doc:"what repair has kept"`
	Saved string         `json:"saved,omitempty" doc:"file with the bytes that were written over"`
	Aside string         `json:"aside,omitempty" doc:"directory with the files that were replaced"`
	Taken *verify.Choice `json:"taken,omitempty" doc:"the choice that repair has taken"`
}

// Result is the last judgement of a run.
type Result struct {
	*verify.Result
	Choices []verify.Choice // those to offer
}

// repairer is one run.
type repairer struct {
	log   content.Log
	opts  Options
	stage *stage.Stage // nil in a dry run
}

// Run repairs the log. Damage that stays is in the result, and is no error.
func Run(ctx context.Context, log content.Log, o Options) (_ Result, err error) {
	r := &repairer{log: log, opts: o}
	var mark *unfinished.Error
	_, err = log.Survey() // the lock would add a file to a directory without a log
	switch {
	case errors.As(err, &mark) && !r.mayUndo(mark.Mark), errors.Is(err, segment.ErrCorrupt):
		return r.onlyJudge(ctx)
	case err != nil && mark == nil:
		return Result{}, err
	case o.DryRun:
		return r.loop(ctx)
	}
	r.stage, err = stage.Lock(log.Dir, o.Command)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, r.stage.Close()) }()
	if err := r.stage.Cancel(); err != nil {
		return Result{}, err
	}
	return r.loop(ctx)
}

// onlyJudge is for a directory that repair must not touch: it has unfinished work of another command, or may have no log at all.
func (r *repairer) onlyJudge(ctx context.Context) (Result, error) {
	v, err := verify.Run(ctx, r.log, verify.Options{})
	if err != nil {
		return Result{}, err
	}
	choices, err := v.Choices(ctx, nil, "")
	return Result{v, verify.Offered(choices)}, err
}

// mayUndo reports whether this run may undo unfinished work. It cancels nothing else that the operator has chosen.
func (r *repairer) mayUndo(mark unfinished.Mark) bool {
	return mark.Replaces && !r.opts.DryRun && (r.opts.Undo || mark.Choice == "" || mark.Choice == r.opts.Consent.String())
}

func (r *repairer) loop(ctx context.Context) (Result, error) {
	for range maxPasses {
		t, err := r.repairLossless(ctx)
		if err != nil {
			return Result{}, err
		}
		if t.sectors != nil && t.sectors.IsHarmless() && !t.dryRun {
			if err := r.dropHarmless(t); err != nil {
				return Result{}, err
			}
			continue
		}
		v, err := verify.Run(ctx, r.log, verify.Options{Progress: r.opts.Progress})
		if err != nil {
			return Result{}, err
		}
		if t.dryRun && t.changes > 0 { // the repairs may make each loss smaller
			return Result{v, v.FirstChoices()}, nil
		}
		choices, err := v.Choices(ctx, t.sectors, r.opts.From)
		if err != nil {
			return Result{}, err
		}
		chosen, err := r.choose(choices)
		if chosen == nil {
			return Result{v, verify.Offered(choices)}, err
		}
		if err := r.take(ctx, t, v, chosen); err != nil {
			return Result{}, err
		}
		r.opts.Consent = verify.Consent{}
		r.opts.From = "" // the log may have a new id
	}
	return Result{}, errUnreliable(r.log.Path)
}

// choose returns the choice to which the operator has agreed. It is nil if there is no consent, or an earlier run has taken it.
func (r *repairer) choose(choices []verify.Choice) (*verify.Choice, error) {
	consent := r.opts.Consent
	if consent.Step == "" {
		return nil, nil
	}
	at := slices.IndexFunc(choices, func(c verify.Choice) bool {
		return c.Consent.Step == consent.Step && c.Consent.Stream == consent.Stream
	})
	why := errors.New("the log has lost nothing that this step would give up")
	switch {
	case at < 0:
	case choices[at].Refusal != nil:
		why = choices[at].Refusal
	case choices[at].Consent != consent:
		why = fmt.Errorf("it would give up %s", choices[at].Consent.Loss)
	default:
		return &choices[at], nil
	}
	if r.isTaken() {
		return nil, r.opts.OnKept(Kept{})
	}
	return nil, fmt.Errorf("repair: no record was given up with %s: %v. To see the choices: %s", consent, why, shellquote.Command(r.log.Command("repair")))
}

// isTaken reports whether the last replacement of the log has had the consent of this run.
func (r *repairer) isTaken() bool {
	return r.opts.Consent.Step != "" && r.stage.LastChoice() == r.opts.Consent.String()
}

func errUnreliable(dir string) error {
	return fmt.Errorf("repair: %s is still damaged after %d passes: the disk is unreliable", dir, maxPasses)
}
