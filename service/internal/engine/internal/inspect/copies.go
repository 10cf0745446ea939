package inspect

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// A member has only some partitions, and may have several copies of one. The meta log says which copy
// is the present one. Without the meta log, the newest copy stands for it.

// isListed reports whether a log comes from the meta log, and not from logsOnDisk.
func isListed(log *pb.LogCommand) bool { return !strings.HasPrefix(log.Log, "#") }

// generations returns those of a log's copies on the disk, by partition, oldest first.
func (d *directory) generations(log *pb.LogCommand) map[int][]uint64 {
	all := map[int][]uint64{}
	copies, _, _ := d.Copies(log.LogId) // the check of each partition reports errors
	for _, held := range copies {
		all[held.Partition] = append(all[held.Partition], held.Generation)
	}
	return all
}

// present returns the copy of a partition that the server uses, and reports whether there should be one.
func (d *directory) present(s logs.Slot, onDisk []uint64) (held storage.Copy, here bool) {
	held.Partition = s.N
	switch self := d.Identity().MemberID; {
	case self == 0:
		return held, true
	case isListed(s.Log):
		held.Generation = raft.GenerationOf(s.ReplicaOn(self))
		return held, s.ReplicaOn(self) != 0
	case len(onDisk) > 0:
		held.Generation = slices.Max(onDisk)
	}
	return held, len(onDisk) > 0
}

// awaitsFiles reports whether a member has been given a replica, and may not have made its files yet.
func (d *directory) awaitsFiles(s logs.Slot, held storage.Copy) bool {
	id, at := d.Identity(), d.LocateCopy(s.Log, held)
	replica := raft.ReplicaID(id.MemberID, held.Generation)
	if id.MemberID == 0 || !isListed(s.Log) || s.MustExist(replica, d.made, id.Takeover) || at.CheckMark(d.Dir) != nil {
		return false
	}
	_, err := os.Stat(at.Dir)
	return s.AssignedAt(replica) > 0 || err != nil
}

// copiesToCheck returns the present copies of a log's partitions. It adds a note to head for those that it leaves out.
func (d *directory) copiesToCheck(log *pb.LogCommand, head *Report) (copies []storage.Copy) {
	onDisk := d.generations(log)
	for n := range int(log.Config.GetPartitions()) {
		s := logs.Slot{Log: log, N: n}
		held, here := d.present(s, onDisk[n])
		if here && d.awaitsFiles(s, held) {
			head.note("The member has not opened its copy of %s yet. It does so when it runs.", storage.PartitionName(log, n))
		} else if here {
			copies = append(copies, held)
		}
		for _, generation := range onDisk[n] {
			if at := d.LocateCopy(log, storage.Copy{Partition: n, Generation: generation}); !here || generation != held.Generation {
				head.note("%s is another copy of %s, and is not checked. It stays until the partition is whole without it.", at.Dir, at.Name)
			}
		}
	}
	return copies
}

func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// copyToDump returns the copy with a generation, or the present one if that is nil.
func (d *directory) copyToDump(s logs.Slot, generation *uint64) (storage.Copy, error) {
	onDisk := d.generations(s.Log)[s.N]
	held, here := d.present(s, onDisk)
	problem := "is not on this member"
	switch {
	case generation != nil:
		held.Generation, here = *generation, slices.Contains(onDisk, *generation)
		problem = fmt.Sprintf("has no copy of generation %d here", *generation)
	case here && d.awaitsFiles(s, held) && !slices.Contains(onDisk, held.Generation):
		here, problem = false, "has not been copied to this member yet"
	case !here && isListed(s.Log):
		var names []string
		for _, id := range logs.MembersBeforeMove(s.Placement()) {
			names = append(names, rosters.PeerByID(d.roster, id).GetName())
		}
		problem += ", but on " + strings.Join(names, ", ")
	}
	if here {
		return held, nil
	}
	return held, reason.New(reason.NoSuchLog, "%s %s.%s", storage.PartitionName(s.Log, s.N), problem, offerCopies(onDisk))
}

// offerCopies returns a sentence with a space before it, or nothing.
func offerCopies(generations []uint64) string {
	var flags []string
	for _, g := range generations {
		flags = append(flags, fmt.Sprint("--generation ", g))
	}
	if flags == nil {
		return ""
	}
	return " As a last resort, tidemark dump reads another copy here with " + strings.Join(flags, " or ") + "."
}

// isStillNeeded reports false if a server has deleted the log or given up the copy during the check.
// now is the meta log after the check, unless unknown is set.
func (c *partitionCheck) isStillNeeded(now *catalog.State, unknown error) bool {
	d, log := c.directory, c.slot.Log
	if unknown == nil && isListed(log) {
		s := logs.Slot{Log: now.Find(log.Log), N: c.slot.N}
		if s.Log.GetLogId() != log.LogId {
			return false
		}
		held, here := d.present(s, nil)
		return here && held.Generation == c.report.Generation
	} else if d.Identity().MemberID != 0 {
		return c.isOnDisk()
	}
	_, err := os.Stat(d.LogDir(log.LogId))
	return err == nil
}

func (c *partitionCheck) isOnDisk() bool {
	_, err := os.Stat(c.Dir)
	return err == nil || c.CheckMark(c.store) != nil
}

// forMember returns the report. On a member it adds the mark of damage, the notes and the advice.
func (c *partitionCheck) forMember() Report {
	d, r := c.directory, &c.report
	if d.Identity().MemberID == 0 {
		return *r
	}
	r.Member = d.Identity().Name
	if c.store.CheckLink(c.Location) != nil { // the member does not start, so no repair follows
		return *r
	}
	replica, p := raft.ReplicaID(d.Identity().MemberID, r.Generation), c.slot.Placement()
	former := isListed(c.slot.Log) && c.slot.ReplicaOn(d.Identity().MemberID) != replica
	if err := c.CheckMark(c.store); err != nil && !former {
		r.add(findingOf(err, nil))
	}
	switch {
	case former:
		r.Partial = true
		r.note("%s is not the present copy of %s. It may lack records, or have some that the cluster has dropped.", c.Dir, c.Name)
	case slices.Contains(p.Leaving, replica) && c.votes(replica):
		r.note("The copy of %s is leaving this member.", c.Name)
	case slices.Contains(p.Leaving, replica):
		r.Partial = true
		r.note("The copy of %s is leaving this member, and may lack records.", c.Name)
	case r.Generation != 0 && (p.Moving || !isListed(c.slot.Log)) && c.missingKey == nil && r.Verdict != Damaged && !c.votes(replica):
		r.Partial = true
		others := slices.DeleteFunc(d.generations(c.slot.Log)[c.slot.N], func(g uint64) bool { return g == r.Generation })
		r.note("The member is still copying %s, so later records may be missing.%s", c.Name, offerCopies(others))
	}
	for i, f := range r.Findings {
		if f.Verdict == Damaged && former {
			r.Findings[i].Advice = "This copy does not run again. To read more of it, try walctl repair on a copy of " + c.WALDir
		} else if f.Verdict == Damaged {
			r.Findings[i].Advice = c.replicaAdvice(f.Problem)
		} else if f.needsRemedy() { // a member stops as a whole if its disk fails
			r.Findings[i].Advice = d.MemberAdvice(f.Problem)
		}
	}
	return *r
}

func (c *partitionCheck) votes(replica uint64) bool {
	return c.group != nil && slices.Contains(c.group.state.Seats.GetVoters(), replica)
}

var sentenceEnd = regexp.MustCompile(`\. ([A-Z])`)

// replicaAdvice returns the steps for damage in the present copy, one a line.
func (c *partitionCheck) replicaAdvice(problem string) string {
	if c.slot.IsOnlyOn(c.directory.Identity().MemberID, c.directory.roster) {
		return sentenceEnd.ReplaceAllString(c.store.OnlyCopyAdvice(c.Location, problem), ".\n$1") + "."
	}
	return "Keep the files, and let the member run. Once it meets the damage, it stops only this partition.\n" +
		"If the others are a sound majority, it then copies the partition again by itself. If not, tidemark status says so, and these steps apply:\n" +
		sentenceEnd.ReplaceAllString(c.store.CopyAdvice(c.Location, problem), ".\n$1") + "."
}
