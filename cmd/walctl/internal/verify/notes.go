package verify

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Notes are sentences for the operator.
type Notes []string

func (n *Notes) addf(format string, args ...any) { *n = append(*n, fmt.Sprintf(format, args...)) }

// Remarks returns what is worth knowing besides the verdict. After an error it returns the notes so far.
func (v *Result) Remarks() (n Notes, err error) {
	if v.halfCopy {
		n.addf("A segment ends in zeros where it had synced records. " +
			"A copy that was made file by file, while a program wrote to the log, looks like that: " +
			"make it again with \"walctl backup\". If this is no copy, the disk has lost writes.")
	}
	if keys := v.log.Keys; keys.HasKeys() && v.Set == nil && v.unchecked == nil && v.sectors == nil {
		n.addf("verify has not used the keys. To check them: walctl keys -keys %s %s",
			human.ShellWord(keys.Path()), human.ShellWord(v.cfg.Dir))
	}
	if v.unchecked != nil {
		n = append(n, content.UncheckedNote(v.unchecked))
	}
	err = v.noteOthers(&n)
	return n, err
}

// noteOthers mentions the files that are not part of the log.
func (v *Result) noteOthers(n *Notes) error {
	names, err := v.log.FS.List(v.cfg.Dir)
	if err != nil {
		return err
	}
	noteAside(n, noteKept(n, v.log.Path, names))
	v.noteSurplus(n)
	if v.Plan == nil {
		return nil
	}
	isKnown := func(name string) bool {
		isSet := v.Set != nil || v.unchecked != nil
		return restoremark.IsName(name) || kind.IsGuard(name) || holdmark.IsName(name) || raftfile.IsName(name) || isSet && raftfile.IsGroupName(name)
	}
	if strays := slices.DeleteFunc(slices.Clone(v.Plan.Report.Strays), isKnown); len(strays) > 0 {
		n.addf("Not part of the log: %s", strings.Join(strays, " "))
	}
	return nil
}

// Advice says what Open would do, and what the operator can do. After an error it returns the notes so far.
func (v *Result) Advice(ctx context.Context) (n Notes, err error) {
	dir := human.ShellWord(v.cfg.Dir)
	switch {
	case v.sectors != nil:
		v.noteSectors(ctx, &n)
	case v.Plan == nil:
		n.addf("Open fails too. Make the file readable, or move it out of the directory if it does not belong to the log. " +
			"Then run verify again.")
		n.addf("To save every record that can be read: walctl recover %s OUT", dir)
	case v.isDamagedSet():
		if v.IsDamaged() {
			n.addf("First, to repair what can be repaired without any loss: walctl repair %s", v.log.Operands())
		}
		n = append(n, v.Set.Advice(v.Plan)...)
	case v.Plan.Refusal() != nil:
		err = v.noteRefusal(ctx, &n)
	default:
		v.noteContent(&n)
		v.noteCut(&n)
		for _, step := range v.Plan.Steps() {
			n.addf("Open would: %s", step)
		}
		if v.Plan.Report.Tail == recovery.TailAmbiguous {
			n.addf("Before Open does that, this may bring damaged records back: walctl repair %s", dir)
		}
	}
	return n, err
}

// noteSectors says whether the owner opens a log with bad sectors, and names the repair.
func (v *Result) noteSectors(ctx context.Context, n *Notes) {
	for _, s := range v.sectors {
		if !slices.ContainsFunc(v.Gaps, func(gap recovery.Piece) bool { return gap.Path == s.Path }) {
			n.addf("%s at %d: %s", s.Path, s.Offset, words.Reason(s))
		}
	}
	k := kind.Of(v.log.TellingMeta(v.found.meta))
	if !v.found.hasMeta() {
		k = v.log.Kind(ctx, nil)
	}
	outlook, refusal := startBesideSectors(v.log, true, k, v.found)
	snapshot := slices.IndexFunc(v.sectors, func(s *segment.UnreadableError) bool { return draft.IsSnapshot(s.Path) })
	if snapshot >= 0 {
		refusal = v.sectors[snapshot]
	}
	n.addf("%s", openNote(outlook, refusal, k))
	n.addf("To replace a file with a bad sector, or to learn what that costs: walctl repair %s", v.log.Operands())
	if _, _, err := v.log.ReadFront(); err == nil && (v.Gaps != nil || snapshot >= 0) {
		n.addf("To take what cannot be read from a backup or another copy: walctl repair -from COPY %s", v.log.Operands())
	}
	n.addf("To save every record that can be read: walctl recover %s OUT", human.ShellWord(v.cfg.Dir))
}

// noteContent is about what a log holds whose own files are in order.
func (v *Result) noteContent(n *Notes) {
	if v.OwnerErr != nil {
		n.addf("%s", v.ownerRemedy)
	}
	v.noteMark(n)
	if v.snapshot != nil {
		n.addf("%s", v.snapshot.Advice())
	}
	if v.Set != nil {
		n.addf("The set has %s with %s, and all can be read.",
			words.Count(v.Set.stats.Streams, "stream"), words.Count(v.Set.stats.Records, "record"))
	}
}

// noteCut says what Open would cut off.
func (v *Result) noteCut(n *Notes) {
	r := v.Plan.Report
	if r.CutPath == "" {
		return
	}
	loses := "the interrupted write"
	if r.Tail != recovery.TailTorn {
		loses = fmt.Sprintf("and with them the records from LSN %d on, if there were any", r.LostFrom)
		if r.LostTo >= r.LostFrom {
			loses = fmt.Sprintf("and with them %s", words.Span(r.LostFrom, r.LostTo))
		}
	}
	n.addf("Open would: cut off %s of %s at %d, %s", words.Count(r.CutBytes, "byte"), filepath.Base(r.CutPath), r.CutAt, loses)
}

// noteRefusal says whether Open refuses a corrupt log, and what can be done.
func (v *Result) noteRefusal(ctx context.Context, n *Notes) error {
	if server := serverAdvice(v.log); !v.found.any && server != nil {
		*n = append(*n, server...)
		return nil
	}
	if !v.found.any {
		n.addf("Open refuses this directory and changes nothing. If a log was here, nothing is left of it. %s.", kind.Plain.Restore)
		return nil
	}
	if v.cfg.ExpectLSN > v.Plan.Report.Last {
		whole := v.cfg
		whole.ExpectLSN = 0
		if plan, err := recovery.Examine(whole); err != nil || plan.Refusal() == nil {
			n.addf("Open refuses this log if Options.ExpectLSN is above %d, and succeeds otherwise. "+
				"Only the newest records are lost: restore a backup that has them.", v.Plan.Report.Last)
			return err
		}
	}
	loss, err := lossOf(ctx, v.log, v.cfg, v.found)
	if err != nil {
		return err
	}
	switch refusal := loss.start.Refusal(); {
	case loss.Kind.OnDamage == kind.Passes: // its advice says whether it opens
	case refusal != nil:
		n.addf("Open refuses this log and changes nothing: %s", words.Plain(refusal))
	case loss.Kind.OnDamage != kind.Opens:
		n.addf("The log has %s, which does not open if it needs a damaged record.", loss.Kind.Name)
	default:
		n.addf("Open succeeds, because the damage is older than the part that it checks. Reading the damaged records fails.")
	}
	*n = append(*n, loss.adviceBeforeRepair()...)
	return nil
}

// noteMark says if the owner may refuse the log as a copy.
func (v *Result) noteMark(n *Notes) {
	k := kind.OfPlan(v.Plan)
	hasLost := v.log.Has(restoremark.Mark) || v.log.Has(restoremark.Restored)
	switch {
	case v.log.HasMarkedStreams(), v.log.IsMarked() && (k.OnCopy == kind.Stops || k.HasStreams && hasLost):
		n.addf("The log is a copy, or has given up records. %s", k.Refusal(v.log.Path))
	case v.log.IsMarked() && hasLost:
		n.addf("The log is a copy, or has given up records.")
	}
}
