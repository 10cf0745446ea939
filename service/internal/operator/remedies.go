package operator

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	salvagePrefix = "saved-" // of the logs that get salvaged records
	exitDamaged   = 2
	exitDoubtful  = 3
	scrubTime     = 15 * time.Second // in which a member reads all its records
)

// obeyLine runs a printed command. It must exit with 0, or with one of the codes.
func (c *course) obeyLine(line string, codes ...int) output {
	out := c.run(line)
	if out.exit != 0 && !slices.Contains(codes, out.exit) {
		c.broken(adviceWorks, "%s exits with %d", line, out.exit)
	}
	return out
}

func startServer(c *course, _ notice, _ []string) bool {
	c.stop()
	c.startsNext = true
	return true
}

// accept leaves a partition as it is.
func accept(c *course, n notice, _ []string) bool {
	for _, p := range n.about {
		c.settled[p] = true
	}
	return true
}

// verdictExits are those of walctl repair for a log that is corrupt, torn or ambiguous.
var verdictExits = []int{2, 3, 4}

func repair(c *course, n notice, words []string) bool {
	c.stop()
	if isWholeAgain.MatchString(c.obeyLine(words[1], verdictExits...).text) {
		for _, p := range n.about {
			delete(c.named, p)
		}
	}
	return true
}

func repairAndStart(c *course, n notice, words []string) bool {
	return repair(c, n, words) && startServer(c, n, words)
}

// putBack takes a path from the operator's copy, and returns the age of that copy.
func (c *course) putBack(name string) age {
	a := none
	if c.ask(hasOlderCopy) {
		a = older
	} else if c.ask(hasOldestCopy) {
		a = oldest
	}
	if len(c.site.copies[a].only(name)) == 0 {
		c.lacksMeans = true
		return none
	}
	c.stop()
	c.note("restores %s from the copy", path.Join(c.data, name))
	c.site.copies[a].write(c.t, c.data, name)
	c.changed = append(c.changed, name)
	return a
}

func restoreCopy(c *course, _ notice, _ []string) bool {
	a := c.putBack(".")
	if a != none {
		c.wentBackTo(c.site.copiedAt[a])
	}
	return a != none
}

// wentBackTo follows a restore. Nothing that was said of the damaged directory excuses a loss in this one.
func (c *course) wentBackTo(at time.Time) {
	c.restoredAt = at
	c.outdatesAll = true
	clear(c.named)
	clear(c.settled)
}

func writeIdentity(c *course, _ notice, words []string) bool {
	c.stop()
	c.obeyLine(words[1])
	return true
}

func dropJournal(c *course, _ notice, words []string) bool {
	c.stop()
	c.obeyLine(words[1])
	c.changed = append(c.changed, journalDir)
	return true
}

func resetGroup(c *course, n notice, _ []string) bool {
	if !c.start().isUp() {
		return false
	}
	c.obeyLine(fmt.Sprintf("tidemark groups reset %s --log %s --partition %d --to latest", group, n.about[0].log, n.about[0].n))
	c.hasResetGroup[n.about[0]] = true
	return true
}

func restoreBackup(c *course, _ notice, _ []string) bool {
	if !c.ask(hasBackup) {
		c.lacksMeans = true
		return false
	}
	c.beginNewServer()
	out := c.obeyLine("tidemark restore " + c.site.backup + " --data " + c.data + c.keysFlag())
	if m := restoredUpTo.FindStringSubmatch(out.text); m != nil {
		at, err := time.Parse(time.RFC3339, m[1])
		require.NoError(c.t, err)
		c.wentBackTo(at)
	}
	return true
}

// beginNewServer leaves the damaged directory as it is.
func (c *course) beginNewServer() {
	c.stop()
	c.data = "new"
	c.isRestored = true
	c.outdatesAll = true
	clear(c.settled)
}

// rebuildList is for an operator who wrongly believes that the partitions were empty. The advice has named that risk.
func rebuildList(c *course, n notice, words []string) bool {
	c.stop()
	c.obeyLine(words[1])
	for _, p := range n.about {
		c.mayReuse[p] = true
	}
	return true
}

func removeFile(c *course, _ notice, words []string) bool {
	c.remove(words[1])
	return true
}

func saveAndMove(c *course, n notice, words []string) bool {
	for _, p := range n.about {
		c.obeyLine(fmt.Sprintf("%s %s --partition %d%s > saved.json", strings.TrimSuffix(words[1], "."), c.data, p.n, c.keysFlag()))
	}
	c.remove(words[2])
	return true
}

func (c *course) remove(name string) {
	c.stop()
	c.note("removes %s", name)
	require.NoError(c.t, os.RemoveAll(name))
	c.changed = append(c.changed, strings.TrimPrefix(name, c.data+"/"))
}

// serves reports whether the server has opened a partition.
func (c *course) serves(p partition) bool {
	return c.start().isUp() && c.quietly(fmt.Sprintf("tidemark offsets --log %s --partition %d", p.log, p.n)).exit == 0
}

var affected = regexp.MustCompile(`Affects offsets? (?:\d+ to )?(\d+)`)

func trimPast(c *course, n notice, words []string) bool {
	p, spans := n.about[0], affected.FindAllStringSubmatch(n.problem, -1)
	if p == compacted || spans == nil || !c.ask(keepsTheLog) || !c.serves(p) {
		return false
	}
	last := number(spans[len(spans)-1][1])
	c.obeyLine(fmt.Sprintf("tidemark trim --log %s --partition %d --before %d", p.log, p.n, last+1))
	c.stop() // the status remembers damage until then
	return true
}

func dropDamaged(c *course, n notice, words []string) bool {
	if n.about[0] != compacted || !c.ask(keepsTheLog) || !c.serves(compacted) {
		return false
	}
	c.obeyLine(words[1])
	c.stop()
	return true
}

func salvageLog(c *course, n notice, words []string) bool {
	if !c.start().isUp() {
		return false
	}
	c.salvage(words[1], words[2])
	return accept(c, n, words)
}

// salvageAll fills in each log of verify's table.
func salvageAll(c *course, n notice, words []string) bool {
	c.beginNewServer()
	c.start()
	var lines []string
	for _, row := range n.table {
		lines = append(lines, logFlag.ReplaceAllString(words[1], "--log "+row.log))
	}
	for _, line := range slices.Compact(lines) {
		c.salvage(line, words[2])
	}
	return true
}

var (
	logFlag       = regexp.MustCompile(`--log '?([^\s']+)'?`)
	damagedInJSON = regexp.MustCompile(`"partition":(\d+),"dir":"[^"]*","verdict":"damaged"`)
)

// salvage runs a dump and an append. The dump may name further damage.
func (c *course) salvage(dump, load string) {
	log := logName(logFlag.FindStringSubmatch(dump)[1])
	for _, report := range damagedInJSON.FindAllStringSubmatch(c.obeyLine(dump, exitDamaged, exitDoubtful).text, -1) {
		c.named[partition{log, number(report[1])}] = true
	}
	if info, err := os.Stat("saved.json"); err == nil && info.Size() > 0 {
		c.salvages++
		name := fmt.Sprint(salvagePrefix, c.salvages)
		partitions := uint32(1)
		for _, p := range partitionsOf(log) {
			partitions = max(partitions, p.n+1)
		}
		c.obeyLine(fmt.Sprintf("tidemark logs create %s --partitions %d", name, partitions))
		c.obeyLine(strings.Replace(load, "NEW", name, 1))
	}
}

func letItRun(c *course, n notice, words []string) bool {
	c.start()
	c.note("waits for %v", scrubTime)
	time.Sleep(scrubTime)
	c.startsNext = true
	return true
}

func repairMember(c *course, _ notice, words []string) bool {
	c.stop()
	if isWholeAgain.MatchString(c.obeyLine(words[1], verdictExits...).text) {
		c.remove(words[2])
		c.startsNext = true
	}
	return true
}

// addMember replaces the member if the refusal of "members add" says so.
func addMember(c *course, _ notice, _ []string) bool {
	name := members[len(members)-1]
	out := c.run(fmt.Sprintf("tidemark members add %s %v", name, peerAddress(name)))
	if out.exit != 0 && offersReplace.MatchString(out.text) {
		c.obeyLine("tidemark members replace " + name)
	}
	c.startsNext = true
	return true
}

func replaceIfMember(c *course, n notice, _ []string) bool {
	return c.site.isMember && replaceMember(c, n, []string{1: "tidemark members replace " + members[len(members)-1]})
}

func replaceMember(c *course, _ notice, words []string) bool {
	c.remove(c.data)
	c.start()
	c.obeyLine(words[1])
	c.outdatesAll = true
	c.startsNext = true
	return true
}
