package inspect

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/recovery"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/wal"
)

// This file finds the losses that the files of a partition do not show. The journal and the meta log know of them.

// proofs is what the journal and the meta log know of the partitions.
type proofs struct {
	lacksJournal bool                          // it is missing, damaged, or another one
	awaited      map[string]string             // by the directory of a write-ahead log: a lost segment with records in the journal
	claims       map[partitionID]catalog.Claim // the highest of each partition; only on a single server
	notEmpty     catalog.Proofs                // only on a single server
	mayRebuild   map[uint64]bool               // by the id of a log; filled on demand
}

type partitionID struct {
	log string
	n   int
}

// readJournal returns the findings about the journal itself. Call it after the meta log is read, and before any partition.
func (d *directory) readJournal() []Finding {
	if !d.Identity().HasJournal() {
		return nil
	}
	d.findAwaited()
	found := Report{Dir: d.JournalDir()}
	plan := found.examine(d.FS())
	switch {
	case plan == nil:
	case plan.Refusal() != nil:
		found.add(d.journalFinding(plan.Refusal()))
	case d.isJournalForeign():
		found.add(Finding{Verdict: Damaged, Problem: d.JournalDir() + " is not the one with which the meta log was left open", Advice: restoreAdvice})
	case d.errOfJournal() != nil:
		found.add(d.journalFinding(d.Err()))
	}
	for i, f := range found.Findings {
		found.Findings[i].Problem = storage.JournalName + ": " + f.Problem
		if f.Verdict == Damaged || f.isBadSector() && d.Err() != nil { // a start passes a sector that hides no record
			d.lacksJournal = true
			found.Findings[i].Advice += "\n" + d.withoutJournalAdvice()
		}
	}
	return found.Findings
}

// errOfJournal returns the first error from the read of the journal. It leaves out that of a log that lacks its journal.
func (d *directory) errOfJournal() error {
	if errors.Is(d.Err(), wal.ErrNeedsJournal) {
		return nil
	}
	return d.Err()
}

// isSeparated reports whether a log was left open with another journal, or under another path.
func (d *directory) isSeparated(walDir string) bool {
	_, err := d.TiedTo(walDir)
	return errors.Is(err, wal.ErrNeedsJournal)
}

// isJournalForeign reports whether the journal fits neither the meta log nor any partition. If it fits one, it may have
// the newest records of that log, and no advice may give it up.
func (d *directory) isJournalForeign() bool {
	if !d.isSeparated(d.Meta().WALDir) {
		return false
	}
	for _, log := range d.logsOnDisk() {
		copies, _, _ := d.Copies(log.LogId) // the check of each partition reports errors
		for _, held := range copies {
			if root, _ := d.TiedTo(d.LocateCopy(log, held).WALDir); root != "" {
				return false
			}
		}
	}
	return true
}

// putJournalFirst reports a log that lacks its own journal beside a sound one. It also holds back the advice to repair
// a log, since walctl changes none that waits for its journal.
func (d *directory) putJournalFirst(r *Report, at storage.Location) {
	isSeparated := !d.lacksJournal && d.isSeparated(at.WALDir)
	if isSeparated || d.lacksJournal {
		for i, f := range r.Findings {
			if d.Identity().MemberID == 0 && strings.Contains(f.Advice, "walctl repair") {
				r.Findings[i].Advice = journalFirst
			}
		}
	}
	if isSeparated {
		r.addFirst(Finding{
			Verdict: Damaged, Advice: dropAdvice(at.WALDir),
			Problem: at.Name + " was left open with another journal or path, so it may lack its newest records",
		})
	}
}

func (d *directory) findAwaited() {
	d.awaited = map[string]string{}
	for _, path := range d.Missing(d.Path) {
		d.awaited[filepath.Dir(path)] = path
	}
}

func (d *directory) journalFinding(err error) Finding {
	f := findingOf(err, nil)
	if f.Verdict == Damaged && !errors.Is(err, wal.ErrNeedsJournal) {
		f.Advice = repairAdvice(d.JournalDir())
	}
	return f
}

// readClaims keeps what the meta log of a single server knows of its partitions.
func (d *directory) readClaims(m *catalog.State) {
	if d.Identity().MemberID != 0 {
		return
	}
	d.Witness, d.claims = m.HadRecords, map[partitionID]catalog.Claim{}
	d.notEmpty = m.Proofs()
	for c := range m.Claims() {
		if at := (partitionID{c.Log, int(c.Partition)}); c.Offset > d.claims[at].GetOffset() {
			d.claims[at] = c
		}
	}
}

// checkLosses reports what a log lacks although its files are sound. plan describes them. end is as in "offset 7".
func (d *directory) checkLosses(r *Report, at storage.Location, plan *recovery.Plan, end string) {
	isSingle := d.Identity().MemberID == 0
	isOpen := plan.JournalMark != "" || plan.Last != nil && !plan.Report.Closed && !d.HasGivenUp(at)
	if isSingle && isOpen && d.lacksJournal {
		r.add(Finding{
			Verdict: Damaged, Problem: fmt.Sprintf("%s was not closed, so without the journal it may lack records from %s on", at.Name, end),
			Advice: journalFirst,
		})
	}
	if !isSingle && d.HasGivenUp(at) {
		r.add(findingOf(storage.Translate(at.Name, wal.ErrRestored), nil))
	} else if loss := d.AcceptedLoss(at); loss != "" {
		r.note("%s.", loss)
	}
}

const journalFirst = "Follow the steps for the journal, above."

// checkNotAwaited reports records in the journal that the files at that location lack.
func (d *directory) checkNotAwaited(r *Report, at storage.Location) (isAwaited bool) {
	path, isAwaited := d.awaited[at.WALDir]
	if isAwaited {
		r.add(Finding{
			Verdict: Damaged, Advice: restoreAdvice,
			Problem: fmt.Sprintf("%s is not whole: the journal has acknowledged records for %s, which is missing", at.Name, path),
		})
	}
	return isAwaited
}

// checkStrayRecords reports the records in the journal of a single server that belong to none of the partitions.
func (d *directory) checkStrayRecords(head *Report, checks []*partitionCheck) {
	strays := maps.Clone(d.awaited)
	delete(strays, d.Meta().WALDir)
	for _, c := range checks {
		delete(strays, c.WALDir)
	}
	for _, dir := range slices.Sorted(maps.Keys(strays)) {
		head.add(Finding{
			Verdict: Damaged, Problem: "the journal has acknowledged records for " + dir + ", which is missing, and is not in the meta log",
			Advice: dropAdvice(dir),
		})
	}
}

// checkPartitionCount reports the partitions with records that the meta log of a single server does not count.
func (d *directory) checkPartitionCount(head *Report, log *pb.LogCommand) {
	copies, _, _ := d.Copies(log.LogId) // the check of each partition reports errors
	for _, held := range copies {
		at := d.LocateCopy(log, held)
		if held.Partition < int(log.Config.GetPartitions()) || !d.HasEntries(at.WALDir) {
			continue
		}
		now, err := d.loadMeta() // a running server may have added the partition meanwhile
		if err == nil && held.Partition >= int(now.View().ByID(log.LogId).GetConfig().GetPartitions()) {
			head.add(unknownFinding(log.LogId, at.Dir))
		}
	}
}

func unknownFinding(logID uint64, dir string) Finding {
	return Finding{Verdict: Damaged, Problem: dir + " is not in the meta log, which may be an older copy", Advice: unknownAdvice(logID, dir)}
}

// checkClaim reports a group's offset beyond the end of the partition.
func (c *partitionCheck) checkClaim() {
	claim, r := c.directory.claims[partitionID{c.slot.Log.Log, c.slot.N}], &c.report
	if claim.GetOffset() <= r.Next || r.Encrypted || r.Verdict == Unreadable {
		return
	}
	if r.Verdict == Damaged {
		r.note("%s: %v.", c.Name, claim)
		return
	}
	if c.isOvertaken {
		return
	}
	if err := c.directory.notEmpty.CheckEmpty(c.Name, c.slot.Log.LogId, c.slot.N); err != nil && r.Next == 0 && c.directory.AcceptedLoss(c.Location) == "" {
		r.add(findingOf(err, nil))
		return
	}
	r.add(Finding{
		Verdict: Doubtful, Problem: claim.Doubt(c.Name, r.Next),
		Advice: "To go on, start the server, and move the group with tidemark groups reset. Until then, it skips new records.\n" +
			"If a part of the directory was replaced by an older copy, those records are lost, and new ones reuse their offsets. To get them back:\n" + wayBack,
	})
}

// offersRebuild reports whether all partitions of a log that have no files may be empty. If one of them has had records, the
// others may have had some too.
func (d *directory) offersRebuild(log *pb.LogCommand) bool {
	if may, isKnown := d.mayRebuild[log.LogId]; isKnown {
		return may
	}
	may := exists(d.LogDir(log.LogId)) && d.Witness != nil && !d.lacksJournal
	if may {
		hadRecords := d.Witness(log.LogId)
		for n := range int(log.Config.GetPartitions()) {
			at := d.Locate(log, n)
			if (hadRecords[n] != "" || d.awaited[at.WALDir] != "") && d.LacksFiles(at) {
				may = false
			}
		}
	}
	d.mayRebuild[log.LogId] = may
	return may
}
