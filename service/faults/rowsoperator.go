//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
	"github.com/tidemark/tidemark/service/reason"
)

// rollbacks brings a member back on an older copy. The last member with the lost records must never serve
// them. The row has no load, since a loss is certain, and the checker would report it.
func rollbacks(r *rig) {
	r.prepare(3)
	r.foundWithLogs(r.members[0])
	r.add(r.members[1])
	r.add(r.members[2])
	for round := range r.scaled(8) + 1 {
		r.rollBack(round)
	}
}

// rollBack lets a and b acknowledge records. Then b returns on an older copy, and b and c give those
// offsets to other records. In even rounds a stops as planned, so it knows what was committed.
func (r *rig) rollBack(round int) {
	order := r.random.Perm(3)
	a, b, c := r.members[order[0]], r.members[order[1]], r.members[order[2]]
	name := fmt.Sprint("rolled", round)
	r.createLog(name, 0)
	r.tidemark("append", "--log", name, "base")
	r.tidemark("transfer", a.name)
	r.awaitHealth()
	r.stop(b)
	r.must(os.CopyFS(b.data+".copy", os.DirFS(b.data)))
	r.start(b)
	r.awaitHealth()
	r.stop(c)
	acked := numbered("acknowledged", round, 3)
	r.tidemark(append([]string{"append", "--log", name}, acked...)...)
	r.kill(b)
	if round%2 == 0 {
		r.stop(a)
	} else {
		r.kill(a)
	}
	r.must(os.RemoveAll(b.data))
	r.must(os.Rename(b.data+".copy", b.data))
	r.start(b, c)
	others := numbered("other", round, 1+r.random.IntN(5))
	r.tidemark(append([]string{"append", "--log", name}, others...)...)

	r.spawn(a)
	a.process.doomed = true // A conflict in the meta log stops it.
	var outcome string
	r.await(a.name+" to notice the conflict", func() bool {
		got, err := values(a.client.Log(name).Linearizable())
		if err == nil && !slices.Equal(got[1:], others) {
			r.fatal("linearizable reads differ: %s has %v, and the others %v", a.name, got[1:], others)
		}
		outcome = r.noticed(a, name, acked)
		return outcome != ""
	})
	r.bar(true, "%s has the last copy of 3 records, and the others have %d new ones: it %s", a.name, len(others), outcome)
	if a.running() {
		r.kill(a)
	}
	r.replace(a)
}

// noticed says how a member has kept records that the others have lost, or returns "".
func (r *rig) noticed(m *member, log string, records []string) string {
	for _, path := range divergedFiles(m, log) {
		text, err := os.ReadFile(path)
		r.must(err)
		if !slices.ContainsFunc(records, func(record string) bool { return !strings.Contains(string(text), record) }) {
			return "saves them in " + filepath.Base(path)
		}
	}
	loud := !m.running() && strings.Contains(r.lastWords(m), "differ") || strings.Contains(r.health(m), "differ")
	if loud && r.dump(m, log, nil).Next == uint64(1+len(records)) {
		return "keeps them, and says that its copy differs"
	}
	return ""
}

// moves restarts each member on the address of another, which must heal by itself. Then all get new
// addresses, which must heal after "members add" at one member.
func moves(r *rig) {
	r.prepare(6)
	r.begin(3)
	cluster, spare := r.members[:3], r.members[3:]
	for range r.scaled(3) {
		span := r.move(cluster, func() {
			cluster[0].host, cluster[1].host, cluster[2].host = cluster[1].host, cluster[2].host, cluster[0].host
		}, func() {})
		r.bar(true, "each member has the address of another: the health is good after %.1f s", span.Seconds())

		span = r.move(cluster, func() {
			for i := range cluster {
				cluster[i].host, spare[i].host = spare[i].host, cluster[i].host
			}
		}, func() {
			told := r.pick(cluster)
			for _, m := range r.except(told) {
				_, err := r.tryAt([]*member{told}, patience, "members", "add", m.name, m.peerAddress())
				r.must(err)
			}
		})
		r.bar(true, "all addresses are new, and one member is told: the health is good after %.1f s", span.Seconds())
	}
	r.finish()
}

// move kills the members, changes their hosts, starts them, and lets the operator act. It returns
// the time from their start to a good health.
func (r *rig) move(members []*member, change, operate func()) time.Duration {
	r.hold(time.Second)
	r.stopLoad()
	r.kill(members...)
	change()
	span := r.during(func() { r.start(members...); operate(); r.awaitHealth() })
	r.startLoad()
	r.settle()
	r.await("the roster to have the new addresses", func() bool {
		return !slices.ContainsFunc(r.roster(), func(listed *client.Member) bool {
			m := members[slices.IndexFunc(members, func(m *member) bool { return m.name == listed.Id })]
			return listed.PeerAddress != m.peerAddress() || !strings.HasSuffix(listed.Address, m.address())
		})
	})
	return span.End - span.Start
}

// replacements sends each command to the member that has just lost the lead, at any time within the
// next twelve ticks. An unknown outcome is true only if the coordinator has changed again.
func replacements(r *rig) {
	r.crowd = 2
	r.begin(3)
	var wrong, elections int
	runs := r.scaled(1000)
	for run := range runs {
		old := r.leader()
		next := r.pick(r.except(old))
		victim := r.pick(r.except(old, next))
		r.kill(victim)
		r.wipe(victim)
		r.tidemark("transfer", next.name)
		before, _ := ask(next.client.Status)
		r.hold(r.between(0, 0.6))
		_, err := r.tryAt([]*member{old}, patience, "members", "replace", victim.name)
		if after, _ := ask(next.client.Status); err != nil && strings.Contains(err.Error(), reason.UnknownOutcome.String()) {
			if after.GetEpoch() == before.GetEpoch() {
				wrong++
			} else {
				elections++
			}
			_, err = r.try(patience, "members", "replace", victim.name)
		}
		r.must(err)
		victim.joined = true
		r.settle()
		if run%20 == 9 { // Each new member copies the log.
			c := r.cluster()
			_, err := c.Log(logName).Trim(context.Background(), r.awaitReaders(r.leader()))
			c.Close()
			r.must(err)
		}
	}
	r.bar(wrong == 0, "%d replacements: %d false unknown outcomes, and %d after an election", runs, wrong, elections)
	r.finish()
}

// upgrades starts a cluster on the last release, and upgrades it under load. Its founder has kept --bootstrap.
// Before each restart, "config check" must name the steps that the flags need. Then the leaders must spread,
// a log from the last release moves, and the cluster goes back to that release. Kafka's consumer protocol and its
// transactions must work after both changes.
func upgrades(r *rig) {
	r.crowd = 16
	r.widen(6)
	r.prepare(3)
	for _, m := range r.members {
		r.goBack(m)
	}
	r.beginIdle()
	r.members[0].peerFlags = []string{"--bootstrap"}
	r.startLoad()
	r.settle()
	r.hold(r.between(2, 3))
	r.changeProgram(r.upgrade, "is upgraded")
	r.servesConsumerProtocol()
	r.servesTransactions()
	r.kill(r.members...)
	r.start(r.members...)
	r.awaitEven("after the upgrade")
	r.tidemark("logs", "update", wideName, "--replication-factor", "2")
	r.awaitMoves()
	r.tidemark("members", "drain", r.pick(r.members).name)
	r.awaitMoves()
	r.awaitEven("with a replication factor of 2 and a drain")
	r.changeProgram(r.goBack, "has gone back")
	r.servesConsumerProtocol()
	r.servesTransactions()
	r.finish()
}

// goBack gives the next start the last release, and its flags.
func (r *rig) goBack(m *member) {
	m.program = r.old
	m.clientFlags = nil
	m.peerFlags = nil
}

// upgrade gives the next start this release. It runs "config check" on the flags of the running server, and
// takes only the steps that it names.
func (r *rig) upgrade(m *member) {
	m.program = r.program
	check := func() error {
		_, err := execute(patience, r.program, slices.Concat([]string{"config", "check"}, r.serveFlags(m), m.inCluster())...)
		return err
	}
	refusal := check()
	if refusal == nil {
		r.fatal("config check takes the old flags of %s", m.name)
	}
	_, said, _ := strings.Cut(refusal.Error(), "\n") // the first line has the flags
	var steps []string
	for flag, flags := range map[string]*[]string{
		"--allow-anonymous": &m.clientFlags, "--kafka-allow-anonymous": &m.clientFlags, "--peer-allow-anonymous": &m.peerFlags,
	} {
		if strings.Contains(said, flag) {
			*flags = append(*flags, flag)
			steps = append(steps, "add "+flag)
		}
	}
	if strings.Contains(said, "Remove --bootstrap") {
		m.peerFlags = slices.DeleteFunc(m.peerFlags, func(flag string) bool { return flag == "--bootstrap" })
		steps = append(steps, "remove --bootstrap")
	}
	slices.Sort(steps)
	r.must(check())
	r.bar(!slices.Contains(m.peerFlags, "--bootstrap"), "config check names the steps for %s: %s", m.name, strings.Join(steps, ", "))
}

// changeProgram restarts one member after another, with the program that choose gives it. The first two lead when their turn
// comes; one stops as planned, and the other is killed. After each restart, each member leads once.
func (r *rig) changeProgram(choose func(*member), done string) {
	for i, at := range r.random.Perm(len(r.members)) {
		m := r.members[at]
		choose(m)
		if i < 2 {
			r.tidemark("transfer", m.name)
		}
		role := r.role(m)
		span := r.during(func() {
			if i == 1 {
				r.kill(m)
			} else {
				r.stop(m)
			}
			r.start(m)
			r.settle()
			r.awaitHealth()
		})
		r.figure("%s, a %s, %s: write gap %.2f s", m.name, role, done, r.gaps([]check.Span{span}, protocols...)[0].Seconds())
		for _, next := range r.members {
			r.tidemark("transfer", next.name)
			r.settle()
			r.hold(r.between(0.5, 1))
		}
	}
}
