package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// restoring is one restore, with the runs that it may use.
type restoring struct {
	*history
	dir   string
	at    time.Time  // of --at, or zero
	point *backupRun // the last run before at
	next  *backupRun // the run after at, or nil

	claims    restoreClaims
	hasMerged bool
}

// restore gives up the present servers. The history goes on with a restored one.
func (h *history) restore() {
	if len(h.backups.runs) == 0 {
		return
	}
	h.stopServers()
	r := &restoring{history: h, dir: filepath.Join(h.root, h.name("restored"))}
	r.chooseTime()
	r.runCommand()
	r.checkTimes()

	h.model = r.point.copied.clone()
	h.model.decisions = r.point.catalog.clone().decisions
	h.model.groupOffset = r.point.catalog.groupOffset
	for n := range h.model.partitions {
		r.addLater(n)
		r.checkUndoneCommits(n)
		r.checkMerged(n)
	}
	r.abortUndecided()
	r.checkFigures()

	// A user may dump the directory before any server has opened it.
	var dumped [][]logRecord
	for n := range h.model.partitions {
		dumped = append(dumped, h.dump(r.dir, n))
	}
	h.moveTo(h.start(r.dir, nil))
	for n := range h.model.partitions {
		h.checkReadersOf(n, dumped[n])
	}
	h.checkGroup()
	h.backups = backupModel{dir: filepath.Join(h.root, h.name("backups"))}
}

func (h *history) stopServers() {
	h.kafka.hangUp()
	h.stopProducers()
	h.server.Stop()
	if h.standby != nil {
		h.standby.Stop()
		h.standby = nil
	}
}

// chooseTime chooses none, or one between two runs, or one after the last.
func (r *restoring) chooseTime() {
	runs := r.backups.runs
	r.point = &runs[len(runs)-1]
	if r.oneIn(2) {
		return
	}
	until := time.Now()
	if len(runs) > 1 && !r.oneIn(8) {
		i := r.random.IntN(len(runs) - 1)
		r.point = &runs[i]
		r.next = &runs[i+1]
		until = r.next.began
	}
	times := slices.DeleteFunc(slices.Clone(r.pauses), func(at time.Time) bool { return at.Before(r.point.ended) || at.After(until) })
	r.at = times[max(r.random.IntN(len(times)), r.random.IntN(len(times)))] // more happens before a late time
}

func (r *restoring) runCommand() {
	args := []string{"restore", r.backups.dir, "--data", r.dir}
	if !r.at.IsZero() {
		args = append(args, "--at", formatTime(r.at.UnixMilli()))
	}
	said := r.run(args...)
	r.note("exit code %d\n%s", said.code, said.stdout)
	require.Empty(r.t, said.stderr)
	r.claims = r.parseRestore(said.stdout)

	wantCode := exitDone
	if len(r.claims.short) > 0 {
		wantCode = exitDoubtful
	}
	require.Equal(r.t, wantCode, said.code, "the exit code")
	require.Equal(r.t, len(r.claims.short) > 0, r.claims.exceptsAny, "the restore excepts partitions")
	require.Len(r.t, r.claims.short, r.claims.shortCount)
	for n, short := range r.claims.short {
		require.NotEqual(r.t, shortPartition{end: short.end}, short, "the restore names partition %d without a reason", n)
	}
	require.Equal(r.t, r.point.series, r.claims.series, "the series")
	serves := quote(r.dir)
	if r.keys != "" {
		serves += " --keys " + quote(r.keys)
		r.reached[encryptedRestore]++
	}
	require.Equal(r.t, serves, r.claims.serves)
	require.Equal(r.t, os.Geteuid() == 0, r.claims.rootOwns, "the files belong to root")
}

func (r *restoring) checkTimes() {
	asOf, beforeAt := r.point.began, time.Duration(0)
	if r.next != nil {
		asOf = r.at
	} else if !r.at.IsZero() {
		beforeAt = r.at.Sub(asOf)
	}
	require.WithinDuration(r.t, asOf, r.claims.asOf, 0, "the time that the restore has reached")
	require.Equal(r.t, beforeAt, r.claims.beforeAt, "the time that is left up to --at")
	if r.claims.aborted > 0 {
		require.WithinDuration(r.t, r.point.began, r.claims.abortedAt, 0, "the run that has decided the transactions")
	}
}

// addLater adds the offsets that the next run has up to the time of --at. The partition may end
// earlier only if the restore says so, and if its reason is true.
func (r *restoring) addLater(n int) {
	p := &r.model.partitions[n]
	all := p.slots
	if r.next != nil {
		all = r.next.copied.partitions[n].slots
		if i := slices.IndexFunc(all, func(s slot) bool { return s.at.After(r.at) }); i >= 0 {
			all = all[:i]
		}
	}
	continues := len(all) >= len(p.slots) && slices.Equal(all[:len(p.slots)], p.slots) // a forced promotion may have replaced some
	short, isNamed := r.claims.short[n]
	if short.isOvertaken {
		r.reached[overtakenPartition]++
		require.True(r.t, r.mayBeOvertaken(n), "nothing has overtaken partition %d", n)
		if !continues {
			all = p.slots
		}
		require.True(r.t, p.end() <= short.end && short.end <= uint64(len(all)), "partition %d must end between the point and --at", n)
		all = all[:short.end]
	} else {
		require.True(r.t, continues, "the restore does not say that partition %d has another history in the next run", n)
	}
	p.slots = slices.Clone(all)
	if isNamed {
		require.Equal(r.t, p.end(), short.end, "the end of partition %d", n)
	}
}

func (r *restoring) mayBeOvertaken(n int) bool {
	if r.next == nil {
		return false
	}
	rewritten := r.next.copied.partitions[n].rewritten
	mayCopyAgain := r.next.series != r.point.series || r.next.restarted.After(r.point.began)
	if mayCopyAgain { // a new copy may lack the last entry of the old one
		return !rewritten.IsZero()
	}
	return rewritten.After(r.point.began)
}

// isUndoneCommit reports whether a record was committed before the time that the restore has reached, but after the run began.
func (r *restoring) isUndoneCommit(s slot) bool {
	if s.isMarker || r.model.fateOf(s) != undecided || r.next == nil {
		return false
	}
	// A forced promotion between the runs may have lost the commit that the first one has copied.
	for _, run := range []*backupRun{r.point, r.next} {
		if d := run.copied.decisions[s.transaction]; d.fate == committed && d.at.Before(r.claims.asOf) {
			return true
		}
	}
	return false
}

// checkUndoneCommits checks that the restore names a partition if and only if it takes a commit back there.
func (r *restoring) checkUndoneCommits(n int) {
	p, short := &r.model.partitions[n], r.claims.short[n]
	if from := short.undoneFrom; from != nil {
		require.True(r.t, *from < p.end() && r.isUndoneCommit(p.slots[*from]), "no commit is undone at offset %d of partition %d", *from, n)
	}
	i := slices.IndexFunc(p.slots[p.start:], r.isUndoneCommit)
	if i < 0 {
		return
	}
	r.reached[undoneCommit]++
	first := p.start + uint64(i)
	isNamed := short.undoneFrom != nil && *short.undoneFrom <= first
	// If the partition was overtaken, the backup may have nothing that shows the commit.
	require.True(r.t, isNamed || short.isOvertaken || short.isMerged, "the restore undoes a commit without a word, at offset %d of partition %d", first, n)
}

// checkMerged checks the reason if the restore says that a partition has a part of a later transaction.
func (r *restoring) checkMerged(n int) {
	if !r.claims.short[n].isMerged {
		return
	}
	r.reached[mergedTransaction]++
	r.hasMerged = true
	p := &r.model.partitions[n]
	isMerged := func(s slot) bool {
		return s.Offset < p.cleanBelow && r.model.fateOf(s) == undecided && r.point.copied.fateOf(s) != undecided
	}
	require.True(r.t, slices.ContainsFunc(p.slots, isMerged), "compaction has merged no transaction in partition %d", n)

	// The records that are there count as plain ones from now on. The others may have replaced older values.
	dumped := r.parseRecords(r.run("dump", r.dir, "--json", "-p", fmt.Sprint(n)).ok(r.t))
	for i, s := range p.slots {
		if s.isMarker || r.model.fateOf(s) != undecided || r.point.copied.fateOf(s) != committed {
			continue
		}
		if slices.Contains(dumped, s.logRecord) {
			p.slots[i].transaction = noTransaction
		}
		p.slots[i].wasMerged = true
	}
}

// abortUndecided aborts the transactions that had no outcome when the run began, since the group has the offset of that time.
func (r *restoring) abortUndecided() {
	open, surely := r.model.open(), 0
	for _, id := range open {
		if slices.ContainsFunc(r.model.partitions, func(p partitionModel) bool { return r.mustAbort(id, p) }) {
			surely++
		}
		r.model.decisions[id] = decision{aborted, time.Now()}
	}
	if !r.hasMerged {
		require.GreaterOrEqual(r.t, r.claims.aborted, surely, "the restore counts too few aborted transactions")
		require.LessOrEqual(r.t, r.claims.aborted, len(open), "the restore counts too many aborted transactions")
	}
}

// mustAbort reports whether a partition surely has records of a transaction, and lacks the marker of an abort for them.
func (r *restoring) mustAbort(id transactionID, p partitionModel) bool {
	kept := p.slots[min(max(p.start, p.cleanBelow), p.end()):]
	first := slices.IndexFunc(kept, func(s slot) bool { return s.transaction == id && !s.isMarker })
	return first >= 0 && !slices.ContainsFunc(kept[first:], func(s slot) bool {
		return s.isMarker && !s.commits && (s.transaction == id || s.transaction == noTransaction) // see takeMarkers
	})
}

func (r *restoring) checkFigures() {
	offsets, groups := 0, 0
	for n := range r.model.partitions {
		entries := r.entries(r.dir, n)
		r.takeMarkers(n, entries)
		r.countUnusual(n, entries)
		offsets += int(r.model.partitions[n].end() - r.model.partitions[n].start)
	}
	if r.model.groupOffset >= 0 {
		groups = 1
	}
	require.Equal(r.t, offsets, r.claims.offsets, "the offsets that the restore counts")
	require.Equal(r.t, groups, r.claims.groups, "the groups that the restore counts")
}

// countUnusual counts the entries of a partition that only a restore makes.
func (r *restoring) countUnusual(n int, entries []entry.Header) {
	unmarked := map[uint64]bool{} // by the server's number of a committed transaction
	for _, e := range entries {
		switch {
		case e.Kind == entry.KindMarker && e.Compacted:
			r.reached[restoredCompactedMarker]++
		case e.Kind == entry.KindMarker:
			delete(unmarked, e.Transaction)
		case e.Transaction != 0 && !e.Compacted && r.model.fateOf(r.model.partitions[n].slots[e.Base]) == committed:
			unmarked[e.Transaction] = true
		}
	}
	r.reached[commitWithoutMarker] += len(unmarked)
}
