package verify

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Notes are sentences for the operator.
type Notes []string

func (n *Notes) addf(format string, args ...any) { *n = append(*n, fmt.Sprintf(format, args...)) }

// Notes returns what is worth knowing besides the verdict, and what Open would do. After an error it returns the notes so far.
func (v *Result) Notes() (n Notes, err error) {
	if v.unfinished != nil {
		return nil, nil
	}
	if v.halfCopy {
		n.addf("A segment ends in zeros where it had synced records. " +
			"A copy that was made file by file, while a program wrote to the log, looks like that: " +
			"make it again with \"walctl backup\". If this is no copy, the disk has lost writes.")
	}
	if keys := v.log.Keys; keys.HasKeys() && v.Set == nil && v.unchecked == nil && v.sectors == nil {
		n.addf("verify has not used the keys. To check them: walctl keys -keys %s %s",
			shellquote.Word(keys.Path()), shellquote.Word(v.cfg.Dir))
	}
	if v.unchecked != nil {
		n = append(n, content.UncheckedNote(v.unchecked))
	}
	err = v.noteOthers(&n)
	if v.snapshot != nil {
		n.addf("The raft node does not start: %v. %s", v.snapshot, v.snapshot.Advice())
	}
	v.noteHarmless(&n)
	v.noteOpen(&n)
	return n, err
}

// noteHarmless mentions the damage to dropped records in a log that has no other.
func (v *Result) noteHarmless(n *Notes) {
	if v.IsDamaged() || len(v.Plan.Report.Harmless) == 0 {
		return
	}
	for _, e := range v.Plan.Report.Harmless {
		n.addf("%s at %d: %s. A truncation has dropped the records there.", e.Path, e.Offset, e.Reason)
	}
	n.addf("The log does not need those bytes, and deletes them with their segment. But check the disk.")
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
		isKept := strings.HasPrefix(name, logdir.AsidePrefix) || strings.HasPrefix(name, logdir.SavedPrefix)
		return isKept || restoremark.IsName(name) || kind.IsGuard(name) || holdmark.IsName(name) || raftfile.IsName(name) || isSet && raftfile.IsGroupName(name)
	}
	if strays := slices.DeleteFunc(slices.Clone(v.Plan.Report.Strays), isKnown); len(strays) > 0 {
		n.addf("Not part of the log: %s", strings.Join(strays, " "))
	}
	return nil
}

// noteOpen says what Open would do.
func (v *Result) noteOpen(n *Notes) {
	switch {
	case v.sectors != nil:
		v.noteSectors(n)
	case v.Plan == nil:
		n.addf("Open fails too. Make the file readable, or move it out of the directory if it does not belong to the log. " +
			"Then run verify again.")
		n.addf("To save every record that can be read: walctl recover %s OUT", shellquote.Word(v.cfg.Dir))
	case v.isDamagedSet():
		v.noteMark(n)
		v.Set.note(n)
	case v.Plan.Refusal() != nil:
		v.noteRefusal(n)
	default:
		v.noteContent(n)
		v.noteCut(n)
	}
	if verdict, _ := v.Verdict(); verdict == Corrupt && v.outlook == Starts {
		n.addf("If you have accepted this loss, nothing is left to do.")
	}
}

// StepsOfOpen returns what the next Open would change in a log that it accepts.
func (v *Result) StepsOfOpen() (n Notes) {
	if v.IsDamaged() || v.isDamagedSet() {
		return nil
	}
	for _, step := range v.Plan.Steps() {
		n.addf("Open would: %s", step)
	}
	return n
}

// noteSectors says whether the owner opens a log with bad sectors.
func (v *Result) noteSectors(n *Notes) {
	for _, s := range v.sectors {
		if !slices.ContainsFunc(v.Gaps, func(gap recovery.Piece) bool { return gap.Path == s.Path }) {
			n.addf("%s at %d: %s", s.Path, s.Offset, words.Reason(s))
		}
	}
	switch {
	case errors.Is(v.refusal, segment.ErrCorrupt):
		n.addf("Open refuses this log and changes nothing: %s", words.Cause(v.refusal))
	case v.refusal != nil:
		n.addf("Open refuses this log and changes nothing, as long as the disk cannot read these bytes.")
	case v.outlook == Starts:
		n.addf("Open succeeds. Only reads that need these bytes fail.")
	default:
		v.noteOwner(n)
	}
	n.addf("A disk may return such bytes later. Check its cable and the kernel's log before you give them up.")
}

// noteOwner is for a log that wal.Open accepts, while its owner may not.
func (v *Result) noteOwner(n *Notes) {
	switch v.outlook {
	case Starts:
		n.addf("The log has %s, whose program starts without the damaged records.", v.kind.Name)
	case MayStart:
		n.addf("The log has %s. Its program starts only if it has the damaged records elsewhere, or does not need them.", v.kind.Name)
	default:
		n.addf("The log has %s. Its program does not start, since it needs the damaged records.", v.kind.Name)
	}
}

// noteContent is about what a log holds whose own files are in order.
func (v *Result) noteContent(n *Notes) {
	v.noteMark(n)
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

// noteRefusal says whether Open refuses a corrupt log.
func (v *Result) noteRefusal(n *Notes) {
	switch {
	case !v.found.any:
		n.addf("Open refuses this directory and changes nothing. If a log was here, nothing is left of it.")
	case v.loss == nil:
		n.addf("Open refuses this log if Options.ExpectLSN is above %d, and succeeds otherwise. "+
			"Only the newest records are lost: restore a backup that has them.", v.Plan.Report.Last)
	case v.loss.start.Refusal() != nil:
		n.addf("Open refuses this log and changes nothing: %v", v.loss.start.Refusal())
	case v.kind.OnDamage != kind.Opens:
		v.noteOwner(n)
	default:
		n.addf("Open succeeds, because the damage is older than the part that it checks. Reading the damaged records fails.")
		v.noteMark(n)
	}
}

// noteMark says if the owner may refuse the log as a copy.
func (v *Result) noteMark(n *Notes) {
	k := v.kind
	hasLost := v.log.Has(restoremark.Mark) || v.log.Has(restoremark.Restored)
	switch {
	case v.log.HasMarkedStreams(), v.log.IsMarked() && (k.OnCopy == kind.Stops || k.HasStreams && hasLost):
		n.addf("The log is a copy, or has given up records. %s", k.Refusal(v.log.Path))
	case v.log.IsMarked() && hasLost:
		n.addf("The log is a copy, or has given up records. Once its program runs, back it up to a new directory.")
	}
}
