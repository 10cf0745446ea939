package verify

import (
	"errors"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Verdict is the state of a log in a word. "walctl help verify" describes each.
type Verdict string

// The verdicts.
const (
	Sound      Verdict = "sound"
	Degraded   Verdict = "degraded"
	Torn       Verdict = "torn"
	Ambiguous  Verdict = "ambiguous"
	Corrupt    Verdict = "corrupt"
	Unknown    Verdict = "unknown"
	Unfinished Verdict = "unfinished"
)

// Verdict returns the verdict, and the same in a sentence.
func (v *Result) Verdict() (verdict Verdict, why string) {
	verdict, why = v.judge()
	switch {
	case verdict != Corrupt || v.Plan == nil || v.outlook != Starts || v.OwnerErr != nil:
		return verdict, why
	case v.Set == nil && v.found.missing != nil:
		return verdict, "the program starts, but cannot read " + v.loss.unread().String()
	case v.Set == nil && v.loss.hidden != nil:
		return verdict, why + "; the program starts, but the damage hides " + v.loss.hidden.String() + " from it"
	}
	return verdict, why + "; the program starts"
}

func (v *Result) judge() (verdict Verdict, why string) {
	if v.unfinished != nil {
		return Unfinished, v.unfinished.Error()
	}
	if v.Plan == nil {
		if slices.ContainsFunc(v.Gaps, hasDamagedRecords) {
			return Corrupt, "durable records are damaged or missing, and a file cannot be read: " + words.Cause(v.ReadErr)
		}
		return Unknown, "a file cannot be read: " + words.Cause(v.ReadErr)
	}
	r := v.Plan.Report
	refused := v.Plan.Refusal() != nil
	switch {
	case refused && !v.found.any:
		return Corrupt, "there are no segments, and FRONT is damaged or belongs to another program"
	case v.isDamagedSet():
		return Corrupt, v.Set.summary()
	case refused && v.found.missing == nil && v.found.mayLackMeta():
		return Corrupt, "the log is damaged, and its newest meta may be lost"
	case refused && v.found.missing == nil && len(v.Repairs) > 0 && v.cfg.ExpectLSN <= r.Last:
		return Corrupt, "files of the log are damaged or in disorder, but no record is lost"
	case refused && v.found.isAll(v.Plan.Front, v.cfg.ExpectLSN):
		return Corrupt, "files of the log are damaged or in disorder, but every record can be read"
	case refused:
		return Corrupt, "durable records are damaged or missing"
	case v.OwnerErr != nil:
		return Corrupt, v.OwnerErr.Error()
	case v.snapshot != nil:
		return Corrupt, v.snapshot.Reason
	case v.hidesRecords:
		return Ambiguous, surplusSummary(v.Plan)
	case r.Tail == recovery.TailAmbiguous:
		return Ambiguous, "the log ends in an interrupted write, or in records that were durable and are damaged"
	case r.Tail == recovery.TailTorn:
		return Torn, "a crash interrupted a write, and no acknowledged record is lost"
	case len(v.Repairs) > 0, r.FrontDamaged:
		return Degraded, "all records are whole, but a second copy of something is damaged"
	case v.outside != nil && v.outside != kind.GroupSnapshots: // verify has checked those
		return Sound, "the log is not damaged, but it is no whole backup without " + v.outside.What + ", which verify cannot check"
	}
	if len(r.Harmless) > 0 {
		return Sound, "only dropped records are damaged"
	}
	return Sound, "nothing is damaged"
}

func hasDamagedRecords(gap recovery.Piece) bool {
	return errors.Is(gap.Why, segment.ErrCorrupt) && gap.Last >= gap.LSN
}

// isDamagedSet reports whether the log is a set of streams with damage. An end before -expect is none.
func (v *Result) isDamagedSet() bool {
	return v.Set != nil && (!v.Set.IsWhole() || v.IsDamaged() && (v.cfg.ExpectLSN == 0 || len(v.Gaps) > 0))
}
