//go:build linux

package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
)

// stuff appends random records of 64 KiB to a log.
func (r *rig) stuff(name string, mebibytes int) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	c := r.cluster()
	defer c.Close()
	value := make([]byte, 64<<10)
	for i := range value {
		value[i] = byte(r.random.Uint32())
	}
	for range 16 * mebibytes {
		_, err := c.Log(name).AppendAsync(ctx, &client.Record{Value: value})
		r.must(err)
	}
	r.must(c.Log(name).Flush(ctx))
}

// slowSyncs delays the syncs of one member. A slow follower must hardly slow the appends, and a slow
// leader must give up the lead.
func slowSyncs(r *rig) {
	r.begin(3)
	r.pinLeader()
	for _, d := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond} {
		r.slowFollower(d)
	}
	for _, d := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 3 * time.Second} {
		r.slowLeader(d)
	}
	r.finish()
}

// slowFollower takes turns with and without the delay, so that a drift of the machine hits both.
// That needs many turns, so -size does not reduce them.
func (r *rig) slowFollower(d time.Duration) {
	const turns = 10
	var normal, slow durations
	var hits int
	for range turns {
		normal = append(normal, latencies(r.acked(r.hold(time.Second), protocols...))...)
		undo := r.inject(delay(d), r.follower())
		slow = append(slow, latencies(r.acked(r.hold(time.Second), protocols...))...)
		hits += undo()
		r.settle()
	}
	before, after := normal.quantile(0.5), slow.quantile(0.5)
	r.bar(after > 0 && after < before*12/10, "%d syncs of a follower +%v: p50 of appends from %v to %v, %+.0f %%; want below +20 %%",
		hits, d, before.Round(time.Microsecond), after.Round(time.Microsecond), 100*(float64(after)/float64(before)-1))
}

func (r *rig) slowLeader(d time.Duration) {
	leader := r.pinLeader()
	undo := r.inject(delay(d), leader)
	start := r.now()
	moved := r.within(10*time.Second, func() bool { return claimant(r.except(leader)) != nil })
	span := r.since(start)
	r.hold(d) // strace counts a sync when it returns
	undo()
	if took := span.End - start; moved {
		r.bar(took <= 5*time.Second, "syncs of the leader +%v: another member leads after %.1f s; want <= 5 s", d, took.Seconds())
	} else {
		r.bar(false, "syncs of the leader +%v: it still leads after 10 s; want <= 5 s", d)
	}
	r.figure("p50 of appends until then: %v", latencies(r.acked(span, protocols...)).quantile(0.5).Round(time.Microsecond))
	r.settle()
	r.hold(2 * time.Second)
}

// failingDisks fails a sync or fills the disk, on the leader and on a follower. After EIO the member must
// end with an error, and rejoin later. With a full disk it must stay up, and say so.
func failingDisks(r *rig) {
	r.prepareDisks(3)
	r.begin(3)
	for range r.scaled(2) {
		for _, victim := range []func() *member{r.leader, r.follower} {
			r.failSync(victim())
			r.pinLeader()
			r.failNeededSync(victim())
			r.fillDisk(victim())
		}
	}
	r.finish()
}

// oneEIO fails the first sync of each thread. A server that tries again succeeds.
const oneEIO = "error=EIO:when=1"

func (r *rig) failSync(m *member) {
	role := r.role(m)
	m.process.doomed = true
	undo := r.inject(oneEIO, m)
	r.awaitFailure(m, "input/output error")
	r.awaitWrites()
	r.bar(true, "EIO in %d syncs of a %s: it ended, and the others went on", undo(), role)
	r.start(m)
	r.settle()
}

// failNeededSync fails the sync of one known append. The third member is down, so no majority has
// it.
func (r *rig) failNeededSync(m *member) {
	w := r.load.newWriter("single")
	r.stopLoad()
	leader, role := r.leader(), r.role(m)
	third := r.pick(r.except(leader, m))
	r.kill(third)
	r.hold(2 * time.Second) // otherwise a checkpoint of the journal may get the error, and the append's own sync succeeds
	m.process.doomed = true
	undo := r.inject(oneEIO, m)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	err := w.appendOnce(ctx, leader)
	r.awaitFailure(m, "input/output error")
	undo()
	if err == nil {
		r.fatal("an append was acknowledged, although its sync failed on one of two members")
	}
	r.bar(true, "EIO on a %s that the majority needs: the append got %s", role, describe(err))
	r.start(m, third)
	r.startLoad()
	r.settle()
}

func (r *rig) fillDisk(m *member) {
	role := r.role(m)
	undo := r.fill(m)
	r.await("the status to name the full disk", func() bool { return saysFull(r.health(m)) })
	r.hold(3 * time.Second)
	r.awaitWrites()
	r.bar(m.running(), "the disk of a %s is full: it stays up and says so, and appends go on", role)
	undo()
	r.settle()
	r.awaitHealth()
}

func (r *rig) role(m *member) string {
	if m == r.leader() {
		return "leader"
	}
	return "follower"
}

// damages flips a bit, cuts a file or deletes one, in an old segment and in the newest. The victim must
// stay up and keep its files. Once the leader is back, the victim must repair itself, and be able to lead.
func damages(r *rig) {
	r.begin(3)
	old := func(s []segment) segment { return s[r.random.IntN(len(s)-1)] }
	newest := func(s []segment) segment { return s[len(s)-1] }
	r.damage("a flipped bit in an old segment", func(s []segment) { r.flip(old(s)) })
	r.damage("a flipped bit in the newest segment", func(s []segment) { r.flip(newest(s)) })
	r.damage("an old segment cut in half", func(s []segment) { r.truncate(old(s)) })
	r.damage("the newest segment cut in half", func(s []segment) { r.truncate(newest(s)) })
	r.damage("an old segment deleted", func(s []segment) { r.delete(old(s)) })
	r.damage("the newest segment deleted", func(s []segment) { r.delete(newest(s)) })
	r.finish()
}

// damage harms a member that has acknowledged records together with only the leader. It then kills
// the leader. If the damaged member voted or led now, the third one could not know of a loss.
func (r *rig) damage(name string, harm func([]segment)) {
	leader := r.leader()
	victim := r.pick(r.except(leader))
	third := r.pick(r.except(leader, victim))
	r.kill(third)
	r.awaitWrites()
	r.await("segments to damage", func() bool {
		s := r.segments(victim)
		return len(s) >= 3 && len(s[len(s)-1].data) > 100<<10 && len(s[len(s)-1].data) < 500<<10
	})
	r.kill(leader, victim)
	r.note("%s: %s", victim.name, name)
	r.emptyJournal(victim)
	dir := filepath.Dir(r.dump(victim, logName, nil).Dir)
	harm(r.segments(victim))

	// Until the scrub finds damage in an old segment, the victim may vote. It has all the newest records then.
	r.start(third, victim)
	r.await(victim.name+" to notice the damage", func() bool { return exists(dir + damageMark) })
	r.await("the status to say that no majority is left", func() bool { return strings.Contains(r.health(victim), "no sound majority") })
	alone := r.hold(time.Second)
	r.bar(len(r.acked(alone, r.allLanes()...)) == 0 && r.probed(alone, victim) == 0 && exists(dir),
		"%s: %s stays up and keeps its files, and the replica does not vote or lead", name, victim.name)
	r.start(leader)
	r.awaitRenewal(dir)
	r.settle()
	r.tidemark("transfer", victim.name)
	r.settle()
}

// powerCuts cuts the power of one member, and of all. A cut is SIGKILL, and then the shutdown ioctl of ext4
// with NOLOGFLUSH. So the next mount sees nothing that was only in the page cache.
func powerCuts(r *rig) {
	r.prepareDisks(3)
	r.begin(3)
	var one, all uint64
	var rounds int
	for ; rounds < r.scaled(10) || min(one, all) == 0 && rounds < 10; rounds++ {
		one += r.powerCut(r.pick(r.members))
		all += r.powerCut(r.members...)
	}
	r.finish()
	r.bar(one > 0, "%d power cuts of one member dropped %d records that were written and not synced", rounds, one)
	r.bar(all > 0, "%d power cuts of all members dropped %d such records", rounds, all)
}

// powerCut delays the syncs first. Otherwise few cuts would fall between a write and its sync.
func (r *rig) powerCut(members ...*member) (forgotten uint64) {
	undo := r.inject(delay(30*time.Millisecond), members...)
	r.hold(r.between(0.5, 1))
	forgotten = r.cutPower(members...)
	undo()
	r.start(members...)
	r.settle()
	return forgotten
}

// control is the negative control. It skips all syncs, and then cuts the power. It passes if the
// checker reports a lost write.
func control(r *rig) {
	r.prepareDisks(3)
	r.begin(3)
	undo := r.inject("retval=0", r.members...)
	r.hold(time.Second)
	r.stopLoad()
	forgotten := r.cutPower(r.members...)
	r.figure("%d syncs were skipped, and the power cut dropped %d records", undo(), forgotten)
	anomalies := r.collect(r.members).Check()
	r.bar(slices.ContainsFunc(anomalies, func(a check.Anomaly) bool { return a.Kind == check.LostWrite }),
		"the checker reports %v", anomalies)
}
