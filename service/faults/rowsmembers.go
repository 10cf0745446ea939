//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
	"github.com/tidemark/tidemark/wal"
)

// churn adds, promotes, demotes and removes members. A kill or a partition hits each change, which must
// still settle.
func churn(r *rig) {
	r.prepare(5)
	r.begin(3)
	var faults int
	change := func(args ...string) {
		r.tidemark(append(args, "--no-wait")...)
		r.disturb()
		faults++
	}
	for range r.scaled(4) {
		spare := slices.DeleteFunc(slices.Clone(r.members), func(m *member) bool { return m.joined })
		r.add(spare[0], "--no-wait")
		r.disturb()
		r.add(spare[1], "--no-wait", "--learner")
		r.disturb()
		faults += 2
		change("members", "promote", spare[1].name)
		demoted := r.pick(r.up())
		change("members", "demote", demoted.name)
		for _, m := range []*member{r.leader(), demoted} {
			m.process.doomed = true // It ends when it learns of its removal.
			r.tidemark("members", "remove", m.name, "--no-wait")
			m.joined = false
			r.disturb()
			faults++
			r.kill(m)
			r.must(os.RemoveAll(m.data))
		}
	}
	roster := r.roster()
	r.bar(len(roster) == 3 && slices.ContainsFunc(roster, func(m *client.Member) bool { return m.Number > 3 }),
		"%d changes, each with a kill or a partition; members at the end: %v", faults, describeRoster(roster))
	r.finish()
}

// disturb kills or isolates a member while a change is under way. Half of the time it is the
// leader.
func (r *rig) disturb() {
	r.hold(r.between(0, 0.1))
	victim := r.pick(r.up())
	if leader := claimant(r.up()); r.random.IntN(2) == 0 && leader != nil {
		victim = leader
	}
	if d := r.between(0.5, 2); r.random.IntN(2) == 0 {
		r.kill(victim)
		r.hold(d)
		r.start(victim)
	} else {
		r.cut(r.isolation(victim))
		r.hold(d)
		r.heal()
	}
	r.settle()
}

// catchUp turns a single server with data into three. An old leader with a diverging tail then needs a
// snapshot, and is killed while it catches up. A follower is wiped, and must get a new id.
func catchUp(r *rig) {
	r.growFromOne()
	for range r.scaled(3) {
		r.fallBehind()
	}
	wiped, before := r.follower(), describeRoster(r.roster())
	r.kill(wiped)
	r.replace(wiped)
	after := describeRoster(r.roster())
	r.bar(len(after) == 3 && !slices.Equal(before, after), "%s was wiped and replaced: members before %v, after %v", wiped.name, before, after)
	r.tidemark("transfer", wiped.name)
	r.finish()
}

// growFromOne turns a single server into a cluster of three. The load goes on meanwhile.
func (r *rig) growFromOne() {
	r.prepare(3)
	first := r.members[0]
	r.launch(first)
	r.awaitAnswer(first)
	r.createLogs(256 << 10)
	r.startLoad()
	r.awaitWrites()
	single := len(r.acked(r.hold(3*time.Second), protocols...))
	r.stop(first)
	r.found(first)
	r.add(r.members[1])
	r.add(r.members[2])
	r.settle()
	r.bar(single > 0 && len(r.roster()) == 3, "a single server with %d or more records became %v", single, describeRoster(r.roster()))
}

// strand cuts the leader off until it has records that no other member has, and kills it. Heal
// only once another member leads, because the kernel still sends what the dead process has written.
func (r *rig) strand(leader *member) (tail check.Replica) {
	r.cut(r.isolation(leader))
	r.hold(400 * time.Millisecond)
	r.kill(leader)
	return r.replica(leader)
}

// diverging counts the records of an old log that the leader does not have at the same offset.
func (r *rig) diverging(old check.Replica) (n int) {
	now := r.replica(r.leader())
	for i, v := range old.Values {
		if at := int(old.Start) + i - int(now.Start); at >= len(now.Values) || at >= 0 && now.Values[at] != v {
			n++
		}
	}
	return n
}

// fallBehind brings back an old leader after the others have dropped all entries that it knows.
func (r *rig) fallBehind() {
	victim := r.pinLeader()
	tail := r.strand(victim)
	dir := r.dump(victim, logName, nil).Dir
	_, last := extent(dir)
	r.awaitWrites()
	r.heal()
	diverging := r.diverging(tail)
	for _, m := range r.up() {
		dir := r.dump(m, logName, nil).Dir
		r.await(m.name+" to drop its old entries", func() bool {
			r.hold(time.Second)
			leader := r.leader()
			_, err := leader.client.Log(logName).Trim(context.Background(), r.awaitReaders(leader))
			first, _ := extent(dir)
			return err == nil && first > last+1
		})
	}
	r.hold(3 * time.Second)

	undo := r.throttle(victim, "4mbit")
	_, goal := extent(r.dump(r.leader(), logName, nil).Dir)
	var first, reached wal.LSN
	r.spawn(victim)
	r.await("the snapshot", func() bool { first, _ = extent(dir); return first > last })
	r.kill(victim)
	_, reached = extent(dir)
	for range 3 {
		r.spawn(victim)
		r.hold(r.between(0.05, 0.6))
		r.kill(victim)
	}
	undo()
	r.start(victim)
	r.settle()
	r.bar(diverging > 0 && reached < goal, "%s ended at entry %d with %d diverging records, began again at %d, was killed at %d of %d, and caught up",
		victim.name, last, diverging, first, reached, goal)
}

// manualDrills switches and promotes leaders under --elect manual. Only promote --force may lose records,
// exactly from the offset that it prints. The old leader must save those in its *.diverged.
func manualDrills(r *rig) {
	r.prepare(3)
	for _, m := range r.members {
		m.peerFlags = append(m.peerFlags, "--elect", "manual")
	}
	r.begin(3)
	for range r.scaled(3) {
		r.plannedSwitch()
		r.promoteWithMajority()
	}
	r.promoteByForce()
	r.finish()
}

func (r *rig) plannedSwitch() {
	next := r.follower()
	span := []check.Span{r.during(func() { r.tidemark("promote", next.name); r.settle() })}
	r.bar(r.leader() == next, "planned switch to %s: write gap %.2f s", next.name, r.gaps(span, protocols...)[0].Seconds())
}

func (r *rig) promoteWithMajority() {
	old := r.leader()
	tail := r.strand(old)
	idle := r.hold(3 * time.Second)
	r.bar(claimant(r.up()) == nil && len(r.acked(idle, r.allLanes()...)) == 0, "%s is dead for 3 s, and nobody leads", old.name)
	next := r.pick(r.up())
	r.tidemark("promote", next.name)
	r.awaitWrites()
	r.heal()
	diverging := r.diverging(tail)
	r.start(old)
	r.settle()
	r.bar(r.leader() == next && diverging > 0, "%s is promoted; %s rejoins, and drops %d records that were never acknowledged",
		next.name, old.name, diverging)
}

// promoteByForce lets two members go on without the third, kills both, and promotes the third.
func (r *rig) promoteByForce() {
	old := r.leader()
	next := r.pick(r.except(old))
	rest := r.except(next)
	r.cut(r.isolation(next))
	r.hold(2 * time.Second)
	r.stopLoad()
	r.kill(rest...)
	r.heal()
	tail := r.replica(old)
	for _, path := range divergedFiles(old, logName) { // of its earlier kills
		r.must(os.Remove(path))
	}
	_, refused := r.try(5*time.Second, "promote", next.name)
	r.bar(refused != nil && claimant(r.up()) == nil, "without a majority, promote fails")

	from := r.declareLosses(r.tidemark("promote", next.name, "--force", "--json"))
	var end uint64
	r.await("the end of the log", func() bool { var err error; end, err = next.end(); return err == nil })
	lost := r.mu.history.Lose(from)
	r.bar(len(lost) > 0 && end == from, "promote --force prints a loss from offset %d on; the log ends at %d, and %d acknowledged records are lost",
		from, end, len(lost))
	r.startLoad()
	r.awaitWrites()

	// Until it hears of the takeover, an old member serves its old records. So the readers pause.
	r.stopLoad()
	r.start(rest...)
	r.settle()
	saved := r.diverged(old)
	r.bar(slices.Equal(saved, tail.Values[from:]) && !slices.ContainsFunc(lost, func(l check.Record) bool { return !slices.Contains(saved, l.Value) }),
		"%s rejoins, and its *.diverged has %d records; want its %d from offset %d on", old.name, len(saved), len(tail.Values[from:]), from)
	r.startLoad()
	for _, m := range rest {
		r.tidemark("members", "promote", m.name)
	}
	r.tidemark("promote", old.name)
}

// declareLosses applies the losses of a forced promotion to the log of -partitions. It returns the
// first lost offset of the other log.
func (r *rig) declareLosses(printed []byte) uint64 {
	var response client.PromoteResponse
	r.must(protojson.Unmarshal(printed, &response))
	for _, loss := range response.Losses {
		if loss.Log == wideName {
			r.mu.wide[loss.Partition].Lose(loss.FirstLost)
		}
	}
	for _, loss := range response.Losses {
		if loss.Log == logName {
			return loss.FirstLost
		}
	}
	r.fatal("promote --force names no loss in the log %s: %s", logName, printed)
	return 0
}

func divergedFiles(m *member, log string) []string {
	paths, _ := filepath.Glob(filepath.Join(m.data, log+"-0.*.diverged"))
	return paths
}

func (r *rig) diverged(m *member) (values []check.Value) {
	var paths []string
	r.await("the file *.diverged", func() bool {
		paths = divergedFiles(m, logName)
		return len(paths) == 1
	})
	text, err := os.ReadFile(paths[0])
	r.must(err)
	for line := range bytes.Lines(text) {
		var record struct {
			Text   string `json:"value"`
			Base64 []byte `json:"value_base64"`
		}
		r.must(json.Unmarshal(line, &record))
		values = append(values, decode(append(record.Base64, record.Text...)))
	}
	return values
}
