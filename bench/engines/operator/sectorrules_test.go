package operator

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/wal"
)

// The rules for a bad sector. Those of rules_test.go hold too.
const (
	ownerOpens     rule = "h: a bad sector stops no owner that can do without it"
	costsItsOwn    rule = "h: a bad sector costs only its own records"
	errorsAreLoud  rule = "h: the error for a bad sector names the file and a remedy"
	repairMends    rule = "i: the printed commands get rid of a bad sector, and keep the other records"
	backupRefills  rule = "i: repair -from brings back all records that the backup has"
	nothingGivenUp rule = "j: without a command, all is back when the sector heals"
	workGoesOn     rule = "j: the owner goes on working beside a bad sector"
	growthIsLoud   rule = "j: no file stays or grows without a loud reason"
	limitsHold     rule = "j: DropOldest holds its limit"
)

// These are in the errors of the owners.
var (
	namesRemedy = regexp.MustCompile(`walctl repair|(?i:\brestore\b.*\bbackup\b|under a new id)`)
	// A set that cannot free space names this remedy, which the operator obeys with acceptAndReclaim.
	reclaimsWithLoss = regexp.MustCompile(`AcceptLoss and call Reclaim`)
)

// excuse returns why the owner may refuse to start, or "". It and the next three functions have all exemptions for a bad sector.
func (i incident) excuse() string {
	switch {
	case i.sector.isAtEnd:
		return "the sector may hide the end of the log, whose LSNs must not be used again"
	case i.sector.mayBeMeta && i.kind().OnDamage != kind.Passes:
		return "the sector may hide the newest meta, such as a vote"
	case i.sector.hasLive && i.replays():
		return "the owner builds its state from every record"
	case isSnapshot(i.path):
		return "a raft node needs its snapshot"
	}
	return ""
}

// mayHide reports whether a running owner may lack the record. Without a seal, only the opening of the next segment says that
// no truncation has dropped the last records. With PassDamage, the owner takes that risk.
func (i incident) mayHide(r record) bool {
	return i.sector.records[r] || i.sector.unconfirmed[r] && i.kind().OnDamage != kind.Passes
}

// needsBackup reports whether the owner may be beyond a repair. It has lost a part of its state, or entries that other nodes rely on.
func (j *judge) needsBackup() bool {
	if j.votes && j.sector.hasLive {
		return true
	}
	return j.plain.refusal != nil && (j.sector.hasLive && j.replays() || isSnapshot(j.path))
}

// mustSurvive reports whether a repair must keep the record. If the owner cannot start with a gap, its log ends there.
func (j *judge) mustSurvive(r record) bool {
	endsThere := j.plain.refusal != nil && !j.kind().LivesWithGaps()
	for lost := range j.sector.records {
		if lost == r || endsThere && lost.n < r.n {
			return false
		}
	}
	return true
}

func isSnapshot(name string) bool { return strings.HasPrefix(path.Base(name), "snapshot-") }

func (o owner) replays() bool {
	return o.kind().OnDamage != kind.Passes && o.kind().OnDamage != kind.Opens
}

func (o owner) kind() *kind.Kind {
	return kind.All()[slices.IndexFunc(kind.All(), func(k *kind.Kind) bool { return k.ID == o.row })]
}

// badSector judges an incident after all its courses. c has the first verify.
func (j *judge) badSector(c course) {
	j.startBesideSector(c)
	j.repairs(c)

	healed := j.reader.open(j.plain.files.healed(), start{})
	if lacks := healed.lacks(j.truth, j.truth); lacks != nil || healed.damage != nil || !maps.Equal(healed.metas, j.truth.metas) {
		j.broken(nothingGivenUp, c, "after a start, the owner %v. It lacks [%s], and has the metas %v", healed, spans(lacks), healed.metas)
	}
	for _, w := range workloads {
		if j.plain.refusal == nil && w.suits(j.owner) {
			j.shift(c, w)
		}
	}
}

func (j *judge) startBesideSector(c course) {
	opens := j.plain.refusal == nil
	if !opens && j.excuse() == "" {
		j.broken(ownerOpens, c, "the owner %v", j.plain)
	}
	if lacks := slices.DeleteFunc(j.plain.lacks(j.truth, j.truth), j.mayHide); opens && len(lacks) > 0 {
		j.broken(costsItsOwn, c, "the owner %v, and lacks %s", j.plain, spans(lacks))
	}
	if opens && !maps.Equal(j.plain.metas, j.want.metas) && j.row != "queue" { // a queue's is its first readable item
		j.broken(costsItsOwn, c, "the owner has the metas %v, want %v", j.plain.metas, j.want.metas)
	}
	if opens && j.plain.damage == nil && j.plain.lacks(j.truth, j.truth) != nil {
		j.broken(errorsAreLoud, c, "the owner lacks records, and has no error")
	}
	for _, err := range []error{j.plain.refusal, j.plain.damage} {
		if err != nil && !j.isLoud(err) {
			j.broken(errorsAreLoud, c, "the owner %v", j.plain)
		}
	}
	mayNotKnow := j.truth.saved != 0 || j.kind().OnDamage == kind.Salvages // walctl reads neither a store nor Pebble's tables
	if c.last().verdict.Starts == "maybe" && !mayNotKnow {
		j.broken(verifyKnows, c, "the owner %v", j.plain)
	}
}

func (j *judge) isLoud(err error) bool {
	return strings.Contains(err.Error(), path.Base(j.path)) && namesRemedy.MatchString(err.Error())
}

// repairs judges the best results with and without the backup.
func (j *judge) repairs(c course) {
	c.outputs = j.heard
	isWorking := func(r outcome) bool {
		_, isBad := r.course.files.badSectors()[j.path]
		return !isBad && r.refusal == nil && !errors.Is(r.damage, wal.ErrUnreadable)
	}
	mends := func(r outcome) bool {
		return isWorking(r) && !r.usesBackup() && !slices.ContainsFunc(r.lacks(j.truth, j.truth), j.mustSurvive)
	}
	refills := func(r outcome) bool {
		return isWorking(r) && r.damage == nil && r.lacks(j.truth, j.truth) == nil && maps.Equal(r.metas, j.truth.metas)
	}
	if !isSegment(j.path) && path.Base(j.path) != "FRONT" && j.plain.refusal == nil && j.plain.damage == nil {
		return // the owner writes such a file anew, or never reads it
	}
	if !j.needsBackup() && !slices.ContainsFunc(j.outcomes, mends) {
		j.broken(repairMends, c, "no course does. Without any, the owner %v", j.plain)
	}
	if j.sector.isInBackup && !j.sector.isAtEnd && !slices.ContainsFunc(j.outcomes, refills) {
		j.broken(backupRefills, c, "no course does. Without any, the owner %v", j.plain)
	}
}

// slack is the number of bytes that a bad sector may add to the files without a reason: two segments.
const slack = 32 << 10

// shift judges a workload by the same one without a bad sector.
func (j *judge) shift(c course, w workload) {
	got, usual := j.reader.work(j.damaged, w), j.reader.usualShift(j.fixture, w)
	if err := errors.Join(got.failure, got.seen.refusal); err != nil {
		j.broken(workGoesOn, c, "%s: %v", w.name, err)
		return
	}
	if got.seen.wrong != nil {
		j.broken(noWrongRecord, c, "%s: %v", w.name, got.seen.wrong)
	}
	for _, err := range got.waits {
		if !j.isLoud(err) {
			j.broken(errorsAreLoud, c, "%s: %v", w.name, err)
		}
	}

	want := usual.seen
	if w.drops() { // an estimate of the sizes may drop a few more items
		want.records = maps.Clone(want.records)
		maps.DeleteFunc(want.records, func(r record, _ wal.LSN) bool { return r.n <= (rounds+w.rounds-1)*perRound })
	}
	lacks := slices.DeleteFunc(got.seen.lacks(want, want), j.mayHide)
	if len(lacks) > 0 {
		written := j.after(j.reader, got.files)
		lacks = slices.DeleteFunc(lacks, func(r record) bool { return written[r] })
	}
	if len(lacks) > 0 {
		j.broken(workGoesOn, c, "%s: the owner %v, and lacks %s", w.name, got.seen, spans(lacks))
	}
	healed := j.reader.open(got.files.healed(), start{})
	if lacks := healed.lacks(want, want); lacks != nil || healed.wrong != nil {
		j.broken(nothingGivenUp, c, "after %s, the owner %v, and lacks %s", w.name, healed, spans(lacks))
	}

	j.growth(c, w, got, usual)
}

// growth judges the space that the files take after a workload.
func (j *judge) growth(c course, w workload, got, usual shift) {
	stays := isSegment(j.path) && got.files.has(j.path) && !usual.files.has(j.path)
	sizes := fmt.Sprintf("%s: the files have %d bytes, and %d without the sector", w.name, got.files.used(), usual.files.used())
	reason := errors.Join(got.waits...)
	switch {
	case !stays && got.files.used() <= usual.files.used()+slack:
	case w.drops():
		j.broken(limitsHold, c, "%s", sizes)
	case !w.trims:
	case reason == nil, j.kind().HasStreams && !reclaimsWithLoss.MatchString(reason.Error()):
		j.broken(growthIsLoud, c, "%s. The reason is: %v", sizes, reason)
	case j.kind().HasStreams:
		if after, err := j.reader.acceptAndReclaim(got.files); err != nil || after.has(j.path) {
			j.broken(growthIsLoud, c, "%s. The remedy does not free the file: %v", sizes, err)
		}
	}
}
