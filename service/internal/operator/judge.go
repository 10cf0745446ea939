package operator

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// A rule is a promise of the server.
type rule string

const (
	adviceIsKnown rule = "each trouble has advice, and the operator understands it"
	adviceWorks   rule = "a printed command works"
	adviceEnds    rule = "the advice ends the trouble"
	noWrongRecord rule = "a reader gets no wrong or aborted record"
	lossIsNamed   rule = "no acknowledged record goes without being named"
	soundIsTrue   rule = `"is sound" is true`
	backupIsTrue  rule = `a backup's "has all records" is true`
	reuseIsSaid   rule = "no offset is reused silently"
	clusterHasAll rule = "a member ends with all records"
)

// An exemption is a loss that no remaining file proves.
type exemption string

const (
	olderPartition exemption = "all files of a partition are those of an older copy"
	olderJournal   exemption = "after a kill, the journal is an older copy"
	lastWrite      exemption = "after a kill, damage in the last write looks like the kill"
)

// A judge applies the rules to one course.
type judge struct {
	damage damage

	// What the operator was told.
	named      map[partition]bool // it may lack records
	mayReuse   map[partition]bool // new records may get the offsets of lost ones
	restoredAt time.Time          // later records are gone
	mayBeTorn  bool               // aborted records may count as committed

	// What the operator has done.
	changed       []string // the paths that a remedy has replaced or removed
	hasResetGroup map[partition]bool
	isRestored    bool // the server is a new one, so its logs have other ids

	violations map[rule]string
	exemptions map[partition]exemption
}

func newJudge(d damage) *judge {
	return &judge{
		damage: d, named: map[partition]bool{}, mayReuse: map[partition]bool{}, hasResetGroup: map[partition]bool{},
		violations: map[rule]string{}, exemptions: map[partition]exemption{},
	}
}

func (j *judge) broken(r rule, format string, args ...any) {
	if j.violations[r] == "" {
		j.violations[r] = fmt.Sprintf(format, args...)
	}
}

func (j *judge) heard(n notice) {
	j.mayBeTorn = j.mayBeTorn || n.warnsOfTorn
	if deniesLoss.MatchString(n.advice) {
		return
	}
	for _, p := range n.about {
		j.named[p] = true
	}
}

// obeyed notes the warnings in a sentence whose remedy the operator has chosen.
func (j *judge) obeyed(n notice, sentence string) {
	j.mayBeTorn = j.mayBeTorn || warnsOfTorn.MatchString(sentence)
	if !warnsOfReuse.MatchString(sentence) {
		return
	}
	for _, p := range filled {
		if len(n.about) == 0 || slices.Contains(n.about, p) || !j.restoredAt.IsZero() {
			j.mayReuse[p] = true
		}
	}
}

// lacks returns the acknowledged records that clients do not get.
func (j *judge) lacks(v view) map[partition][]*record {
	lacking := map[partition][]*record{}
	for _, r := range j.damage.site.records {
		isThere := v.records[r.partition][r.offset] == r.value || slices.Contains(v.salvaged, r.value)
		if !isThere && !r.isDropped && !r.isAborted {
			lacking[r.partition] = append(lacking[r.partition], r)
		}
	}
	return lacking
}

// saw judges the records that clients get.
func (j *judge) saw(v view) {
	records := j.damage.site.records
	check := func(value string, isInPlace func(*record) bool) {
		i := slices.IndexFunc(records, func(r *record) bool { return r.value == value })
		if i < 0 || !isInPlace(records[i]) || records[i].isAborted && !j.mayBeTorn {
			j.broken(noWrongRecord, "%.30q", value)
		}
	}
	for p, values := range v.records {
		for offset, value := range values {
			check(value, func(r *record) bool { return r.partition == p && r.offset == offset })
		}
	}
	for _, value := range v.salvaged {
		check(value, func(*record) bool { return true })
	}
}

// claimed judges a statement that the server has everything. A loss that was named does not make it false,
// since the server cannot know of it any more. That changes if a file still proves the loss.
func (j *judge) claimed(r rule, v view, except ...partition) {
	if v.trouble != "" {
		j.broken(r, "the server says: %s", v.trouble)
		return
	}
	for p, lost := range j.lacks(v) {
		_, isServed := v.ends[p]
		_, exists := v.records[p]
		switch witness := j.witness(p, lost, v); {
		case slices.Contains(except, p):
		case exists && !isServed:
			j.broken(r, "a read of %v fails", p)
		case witness != "":
			j.broken(r, "%s, and %s proves it", describe(lost), witness)
		case !j.isExcused(p, lost, v):
			j.broken(r, "%s", describe(lost))
		}
	}
}

// ended judges the state after all remedies.
func (j *judge) ended(v view) {
	for p, lost := range j.lacks(v) {
		if j.damage.site.isMember {
			j.broken(clusterHasAll, "%s", describe(lost))
		} else if !j.isExcused(p, lost, v) {
			j.broken(lossIsNamed, "%s", describe(lost))
		}
	}
}

// appended judges the first append to a partition that lacks records.
func (j *judge) appended(p partition, offset uint64, err error) {
	if err != nil {
		j.broken(adviceEnds, "an append to %v fails: %v", p, err)
		return
	}
	if offset < j.damage.site.end(p) && !j.mayReuse[p] && j.exemptions[p] == "" {
		j.broken(reuseIsSaid, "a new record gets offset %d of %v", offset, p)
	}
}

// isExcused reports whether the loss was named, or is exempt.
func (j *judge) isExcused(p partition, lost []*record, v view) bool {
	isAfterRestore := !j.restoredAt.IsZero() && !lost[0].at.Before(j.restoredAt)
	if j.named[p] || isAfterRestore {
		return true
	}
	e := j.exemption(p, lost, v)
	if e != "" {
		j.exemptions[p] = e
	}
	return e != ""
}

// exemption returns why nobody can know of a loss, or nothing. The damage itself must have caused the loss, and no remedy.
func (j *judge) exemption(p partition, lost []*record, v view) exemption {
	d := j.damage
	if j.isRestored || j.hasChanged(p.dir()) || j.hasChanged(journalDir) || j.witness(p, lost, v) != "" {
		return ""
	}
	if a := d.harm.rollsBackTo; a != none && maps.Equal(d.files.only(p.dir()), d.site.copies[a].only(p.dir())) {
		return olderPartition
	}
	if !d.site.isKilled {
		return ""
	}
	isOnlyJournaled := !slices.ContainsFunc(lost, func(r *record) bool { return !r.isJournaled })
	isInJournal := isOnlyJournaled && (d.path == journalDir || d.path == d.site.files.newestSegment(journalDir))
	if isInJournal && d.harm.rollsBackTo != none {
		return olderJournal
	}
	isInPartition := d.path == d.site.files.newestSegment(path.Join(p.dir(), "wal"))
	isOnlyLast := lost[0].offset+1 == d.site.end(p)
	if (isInJournal || isInPartition) && isOnlyLast && d.harm.name == "blot" {
		return lastWrite
	}
	return ""
}

func (j *judge) hasChanged(dir string) bool {
	return slices.ContainsFunc(j.changed, func(name string) bool { return overlap(name, dir) })
}

// witness returns the file outside a partition that proves its loss, or nothing.
func (j *judge) witness(p partition, lost []*record, v view) string {
	isIntact := func(dir string) bool { return !j.isRestored && !overlap(j.damage.path, dir) && !j.hasChanged(dir) }
	end, isServed := v.ends[p]
	switch {
	case !isServed || j.damage.site.isMember:
	case isIntact(journalDir) && lost[len(lost)-1].isJournaled && end < j.damage.site.end(p):
		return "the journal"
	case isIntact("meta") && !j.hasResetGroup[p] && j.damage.site.groups[p] > end:
		return "a group's offset"
	}
	return ""
}

func describe(lost []*record) string {
	var offsets []string
	for _, r := range lost {
		offsets = append(offsets, fmt.Sprint(r.offset))
	}
	return fmt.Sprintf("%v lacks the offsets %s", lost[0].partition, strings.Join(offsets, ", "))
}
