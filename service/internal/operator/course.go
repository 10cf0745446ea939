package operator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
)

const (
	maxRounds = 10
	patience  = time.Minute // of fake time, for a cluster
)

// A question is one whose answer chooses between remedies.
type question string

const (
	hasOlderCopy  question = "has the older copy"
	hasOldestCopy question = "has the oldest copy"
	hasBackup     question = "has a backup"
	keepsTheLog   question = "would rather trim a log than copy it"
)

// A habit is one kind of operator.
type habit struct {
	verifiesFirst bool     // otherwise a supervisor starts the server before anybody looks
	yes           question // all other answers are no
}

var habits = []habit{
	{true, ""}, {true, hasOlderCopy}, {true, hasOldestCopy}, {true, hasBackup}, {true, keepsTheLog},
	{false, ""}, {false, hasOlderCopy},
}

func (h habit) String() string {
	text := "starts first"
	if h.verifiesFirst {
		text = "verifies first"
	}
	if h.yes != "" {
		text += ", and " + string(h.yes)
	}
	return text
}

// A course is the work of one operator after one damage.
type course struct {
	*shell
	*judge
	habit habit
	asked map[question]bool

	tried       map[string]bool    // the remedies
	settled     map[partition]bool // they stay damaged, and the advice has nothing more to do there
	lacksMeans  bool               // since the last look, a remedy has needed a copy or a backup that this operator lacks
	startsNext  bool               // the advice was to start the server
	outdatesAll bool               // the last remedy has also dealt with the other notices
	salvages    int
	remedies    int
	isStuck     bool // for lack of means

	// Each remedy clears these.
	isSound bool  // verify has said so
	view    *view // of the last start
}

func newCourse(sh *shell, d damage, h habit) *course {
	d.files.write(sh.t, dataDir, ".")
	sh.startOthers()
	return &course{shell: sh, judge: newJudge(d), habit: h, asked: map[question]bool{}, tried: map[string]bool{}, settled: map[partition]bool{}}
}

func (c *course) ask(q question) bool {
	c.asked[q] = true
	return c.habit.yes == q
}

// follow obeys all advice, until the server runs and verify has nothing more to say.
func (c *course) follow() {
	for range maxRounds {
		notices := c.look()
		if len(notices) == 0 {
			c.finish()
			return
		}
		c.lacksMeans = false
		if c.obey(notices) {
			continue
		}
		c.isStuck = c.lacksMeans
		if !c.isStuck {
			c.broken(adviceEnds, "no remedy is left for: %s", notices[0].problem)
		}
		return
	}
	c.broken(adviceEnds, "the trouble stays after %d rounds", maxRounds)
}

// look returns the advice of the first command that has some.
func (c *course) look() []notice {
	verifiesFirst := c.habit.verifiesFirst && !c.startsNext
	c.startsNext = false
	if verifiesFirst {
		if notices := c.verify(); len(notices) > 0 {
			return notices
		}
	}
	notices := c.serve()
	if len(notices) > 0 || verifiesFirst {
		return notices
	}
	c.stop()
	return c.verify()
}

func (c *course) verify() []notice {
	out := c.run("tidemark verify " + c.data + c.keysFlag())
	if out.exit == 0 {
		c.isSound = true
		c.judgeSoundness()
		return nil
	}
	return c.hear(noticesOfVerify(out.text))
}

func (c *course) judgeSoundness() {
	if c.isSound && c.view != nil {
		c.claimed(soundIsTrue, *c.view)
	}
}

// hear passes the notices to the judge, and returns those that are still open.
func (c *course) hear(notices []notice) []notice {
	for _, n := range notices {
		c.heard(n)
	}
	return slices.DeleteFunc(notices, func(n notice) bool {
		return len(n.about) > 0 && !slices.ContainsFunc(n.about, func(p partition) bool { return !c.settled[p] })
	})
}

// A view is what clients get from a server.
type view struct {
	trouble  string                          // the first error of the start, the status or a read
	records  map[partition]map[uint64]string // the values, by offset
	ends     map[partition]uint64            // of the partitions that are readable to their end
	salvaged []string                        // the values in the logs that the operator has made
}

// serve starts the server, asks for its status, reads all records, and makes a backup.
func (c *course) serve() []notice {
	v := &view{records: map[partition]map[uint64]string{}, ends: map[partition]uint64{}}
	c.view = v
	defer c.judgeSoundness()

	server := c.start()
	notices := c.status()
	if server.isUp() && (len(notices) == 0 || !c.site.isMember) {
		notices = append(notices, c.read(v)...)
	}
	if !server.isUp() {
		notices = []notice{noticeOfError(server.result.text)}
	}
	if len(notices) > 0 {
		v.trouble = notices[0].problem
	}
	notices = c.hear(notices)
	if server.isUp() {
		c.saw(*v)
		c.backUp(*v)
	}
	return notices
}

// status gives a cluster time to become healthy, and to copy damaged partitions again.
func (c *course) status() []notice {
	line := "tidemark status"
	if c.site.isMember {
		line += " --retry-for 0 --server " + c.address()
	}
	deadline := time.Now().Add(patience)
	for pause := time.Second; c.server.isUp(); pause += pause / 2 {
		if c.site.isMember {
			time.Sleep(pause)
		}
		out := c.quietly(line)
		if found := remarks.FindStringSubmatch(out.text); found != nil {
			c.hear(noticesOfLines(found[1]))
		}
		mayWait := c.site.isMember && time.Now().Before(deadline)
		if mayWait && out.exit == 0 && moves.MatchString(out.text) {
			continue
		}
		if out.exit == 0 {
			c.record(line, out)
			return nil
		}
		if !mayWait || waitsToBeAdded.MatchString(out.text) {
			c.record(line, out)
			return noticesOfStatus(out.text)
		}
	}
	return nil
}

// address returns that of the server with the damage.
func (c *course) address() string {
	if c.site.isMember {
		return clientAddress(members[len(members)-1]).String()
	}
	return clientAddress(members[0]).String()
}

// connect returns a client that asks no other member.
func (c *course) connect() *client.Client {
	server, err := client.New(c.address(), &client.Options{Pinned: true, RetryFor: -1, NoIdempotence: true})
	require.NoError(c.t, err)
	return server
}

// read fills in the view. For a partition that fails, it returns the advice of "tidemark read".
func (c *course) read(v *view) (notices []notice) {
	server := c.connect()
	defer server.Close()
	logs, err := server.ListLogs(c.t.Context(), "")
	if err != nil {
		return []notice{noticeOfError(err.Error())}
	}
	for _, log := range logs {
		for _, info := range log.Partitions {
			p := partition{log.Log, info.Partition}
			if err := c.readPartition(server, p, info, v); err != nil {
				out := c.run(fmt.Sprintf("tidemark read --log %s --partition %d --server %s > read.txt", p.log, p.n, c.address()))
				if out.exit == 0 { // another member has answered
					out.text = err.Error()
				}
				notices = append(notices, noticeOfError(out.text))
			}
		}
	}
	return notices
}

func (c *course) readPartition(server *client.Client, p partition, info *client.PartitionInfo, v *view) error {
	values := map[uint64]string{}
	next := info.StartOffset
	var err error
	for isDone := info.HighWatermark == 0 && info.Error == ""; !isDone; {
		var page *client.Page
		page, err = server.Log(p.log).Partition(p.n).Stale().Read(c.t.Context(), next, nil)
		for _, r := range page.GetRecords() {
			values[r.Offset] = string(r.Value)
		}
		isDone = err != nil || page.NextOffset == next || page.NextOffset >= info.HighWatermark
		next = page.GetNextOffset()
	}
	if strings.HasPrefix(p.log, salvagePrefix) {
		v.salvaged = slices.AppendSeq(v.salvaged, maps.Values(values))
		return err
	}
	v.records[p] = values
	if err == nil {
		v.ends[p] = info.HighWatermark
	}
	return err
}

// backUp tests the claim of a backup, unless the server has shown all records and no trouble.
func (c *course) backUp(v view) {
	if c.site.isMember || v.trouble == "" && len(c.lacks(v)) == 0 {
		return
	}
	out := c.run("tidemark backup new-backup --full")
	if !hasAllRecords.MatchString(out.text) {
		return
	}
	var warned []partition
	for _, n := range noticesOfLines(out.text) {
		c.heard(n)
		warned = append(warned, n.about...)
	}
	v.trouble = "" // the claim is only about records
	c.claimed(backupIsTrue, v, warned...)
	if c.remedies == 0 && c.habit.yes == "" { // other courses get here with the same files
		c.checkBackup(v, warned)
	}
}

// checkBackup restores the new backup. It must have all that readers got from the partitions without a warning.
func (c *course) checkBackup(v view, warned []partition) {
	c.obeyLine("tidemark restore new-backup --data trial"+c.keysFlag(), exitDoubtful)
	for p, values := range v.records {
		if len(values) == 0 || slices.Contains(warned, p) {
			continue
		}
		out := c.quietly(fmt.Sprintf("tidemark dump trial --log %s --partition %d --values%s", p.log, p.n, c.keysFlag()))
		for offset, value := range values {
			if !strings.Contains(out.text, value) {
				c.broken(backupIsTrue, "its restore lacks offset %d of %v", offset, p)
			}
		}
	}
}

// checkKnown checks all notices, also those that the remedy of an earlier one outdates.
func (c *course) checkKnown(notices []notice) {
	for _, n := range notices {
		if _, unknown := stepsOf(n); unknown != "" {
			c.broken(adviceIsKnown, "%q", unknown)
		}
	}
}

// obey does the first untried remedy of each notice, and reports whether there was any.
// If the notices have none, but send the operator to verify, it obeys verify.
func (c *course) obey(notices []notice) (acted bool) {
	done := map[string]bool{} // for an earlier one of these notices
	hasAdvice := false
	c.checkKnown(notices)
	for _, n := range notices {
		steps, _ := stepsOf(n)
		hasAdvice = hasAdvice || len(steps) > 0
		c.outdatesAll = len(n.about) == 0
		i := slices.IndexFunc(steps, func(s step) bool {
			return done[s.key(n)] || !c.tried[s.key(n)] && s.do(c, n, s.words)
		})
		if i < 0 || done[steps[i].key(n)] {
			continue
		}
		c.did(steps[i].key(n))
		c.obeyed(n, steps[i].words[0])
		done[steps[i].key(n)] = true
		if c.outdatesAll {
			break
		}
	}
	if len(done) > 0 {
		return true
	}
	if slices.ContainsFunc(notices, func(n notice) bool { return n.isProse && sendsToVerify.MatchString(n.advice) }) {
		return c.obey(slices.DeleteFunc(c.verify(), func(n notice) bool { return n.problem == notices[0].problem }))
	}
	if !hasAdvice && len(notices) > 0 {
		c.broken(adviceIsKnown, "there is none for: %s", notices[0].problem)
	}
	return false
}

func (c *course) did(key string) {
	c.tried[key] = true
	c.remedies++
	c.isSound = false
	c.view = nil
}

// finish judges the end. Each partition that lacks records gets an append, which shows its next offset.
func (c *course) finish() {
	v := *c.view
	lacking := c.lacks(v)
	c.ended(v)
	if len(lacking) == 0 || c.isRestored || c.site.isMember || !c.start().isUp() {
		return
	}
	server := c.connect()
	defer server.Close()
	for _, p := range filled {
		if _, isServed := v.ends[p]; !isServed || len(lacking[p]) == 0 {
			continue
		}
		offset, err := server.Log(p.log).Partition(p.n).Append(c.t.Context(), &client.Record{Value: []byte("new")})
		c.note("appends to %v: offset %d, error %v", p, offset, err)
		c.appended(p, offset, err)
	}
}
