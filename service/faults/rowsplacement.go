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
)

// widen gives the log of -partitions at least n partitions. Call it before the row begins.
func (r *rig) widen(n int) {
	for len(r.mu.wide) < n {
		r.mu.wide = append(r.mu.wide, new(check.History))
	}
}

// holders returns the members that have each partition of the log of -partitions.
func (r *rig) holders() [][]*member { return r.holdersOf(wideName) }

func (r *rig) holdersOf(log string) (all [][]*member) {
	var logs []*client.LogInfo
	r.await("the list of logs", func() bool {
		logs, _ = ask(func(ctx context.Context) ([]*client.LogInfo, error) { return r.up()[0].client.ListLogs(ctx, log) })
		return len(logs) == 1
	})
	for _, p := range logs[0].Partitions {
		all = append(all, slices.DeleteFunc(r.up(), func(m *member) bool { return len(p.Replicas) > 0 && !slices.Contains(p.Replicas, m.name) }))
	}
	return all
}

// moving returns the number of partitions that move, or are being repaired.
func (r *rig) moving() (n uint32) {
	r.await("the status", func() bool {
		status, err := ask(r.leader().client.Status)
		n = status.GetMoves()
		return err == nil
	})
	return n
}

// awaitMoves waits until no partition moves, and each member has only the directories of its replicas.
func (r *rig) awaitMoves() {
	r.await("the moves to end", func() bool { return r.moving() == 0 })
	r.await("the files of former replicas to go", func() bool {
		roster := r.roster()
		return len(roster) > 0 && !slices.ContainsFunc(roster, func(m *client.Member) bool {
			dirs, _ := filepath.Glob(filepath.Join(r.dir, m.Id, "logs", "*", "[0-9]*")) // the writers leave no replica without files
			return len(dirs) != int(m.Replicas)
		})
	})
	r.awaitHealth()
}

// awaitEven waits until the leaders and the replicas of the members differ by one at most. A drained member
// must lead nothing, and have only the logs on all members.
func (r *rig) awaitEven(when string) {
	var leads, replicas []uint32
	even := r.within(patience, func() bool {
		leads, replicas = nil, nil
		for _, m := range r.roster() {
			if !m.Draining {
				leads, replicas = append(leads, m.Leads), append(replicas, m.Replicas)
			} else if m.Leads > 0 || m.Replicas > 2 { // the default log, and that of the load
				return false
			}
		}
		return leads != nil && slices.Max(leads)-slices.Min(leads) <= 1 && slices.Max(replicas)-slices.Min(replicas) <= 1
	})
	r.bar(even, "%s, the members that are not drained lead %v partitions and have %v", when, leads, replicas)
}

// rebalances kills members during a cancelled rebalance, a rebalance and a drain. Replicas and leaders must
// end within one of even, and the old files must go.
func rebalances(r *rig) {
	r.crowd = 16
	r.widen(15)
	r.prepare(5)
	r.begin(4)
	r.tidemark("logs", "update", wideName, "--replication-factor", "3")
	r.awaitMoves()
	r.hold(3 * time.Second)
	r.add(r.members[4])
	for range r.scaled(5) {
		before := r.holders()
		r.beginMoves("rebalance")
		r.tidemark("rebalance", "--cancel")
		r.killOne()
		r.awaitMoves()
		back := 0
		for i, members := range r.holders() {
			if slices.Equal(members, before[i]) {
				back++
			}
		}
		r.figure("after a cancel and a kill, %d of %d partitions are where they were", back, len(before))

		r.completeMoves("rebalance")
		r.completeMoves("members", "drain", r.pick(r.members).name)
		r.tidemark("rebalance", "--cancel") // ends the drain
	}
	r.finish()
}

// beginMoves plans slow moves, and kills a member while they run.
func (r *rig) beginMoves(command ...string) {
	r.awaitHealth() // A plan leaves out a member that is not well.
	r.tidemark(append(command, "--no-wait", "--rate", "1KiB")...)
	r.killOne()
	n := r.moving()
	r.bar(n > 0, "%s: %d moves are left after a kill", strings.Join(command, " "), n)
}

// completeMoves is beginMoves. It then lifts the limit, and kills members while the moves end.
func (r *rig) completeMoves(command ...string) {
	r.beginMoves(command...)
	r.awaitHealth()
	r.tidemark(append(command, "--no-wait", "--rate", "32MiB")...)
	for kills := 0; kills == 0 || kills < 3 && r.moving() > 0; kills++ {
		r.killOne()
	}
	r.awaitMoves()
	r.awaitEven("afterwards")
}

func (r *rig) killOne() {
	r.hold(r.between(0, 0.5))
	victim := r.pick(r.up())
	r.kill(victim)
	r.hold(r.between(0, 1.5))
	r.start(victim)
	r.settle()
}

// repairs damages members while they run, and while they are down. All replicas must be repaired without
// an operator.
func repairs(r *rig) {
	r.widen(3)
	r.begin(3)
	for range r.scaled(3) {
		r.repair("while they run", func() {}, func() {})
		r.repair("while they are down", func() {
			r.stop(r.members...)
			for _, m := range r.members {
				r.emptyJournal(m)
			}
		}, func() { r.start(r.members...); r.awaitWrites() })
	}
	r.finish()
}

// repair harms another partition on each of three members, between before and after.
func (r *rig) repair(when string, before, after func()) {
	harms := []func(dir string, oldest segment){
		func(_ string, s segment) { r.flip(s) },
		func(_ string, s segment) { r.delete(s) },
		func(dir string, _ segment) { // A running server could add a file during RemoveAll.
			r.must(os.Rename(dir, filepath.Join(r.dir, "lost")))
			r.must(os.RemoveAll(filepath.Join(r.dir, "lost")))
		},
	}
	dirs, oldest := make([]string, len(harms)), make([]segment, len(harms))
	for i, at := range r.random.Perm(len(r.members)) {
		wal := r.dumpPartition(r.members[at], wideName, uint32(i), nil).Dir
		r.await("segments to damage", func() bool { return len(r.segmentsIn(wal)) >= 3 })
		dirs[i], oldest[i] = filepath.Dir(wal), r.segmentsIn(wal)[0]
	}
	r.figure("write gap before the damage: %.2f s", r.gaps([]check.Span{r.hold(5 * time.Second)}, protocols...)[0].Seconds())
	before()
	for i, harm := range harms {
		r.note("harm %s", dirs[i])
		harm(dirs[i], oldest[i])
	}
	after()
	span := r.during(func() {
		for _, dir := range dirs {
			r.awaitRenewal(dir)
		}
		r.awaitMoves()
	})
	r.bar(true, "a flipped bit, a lost file and a lost directory on three members %s: all are whole after %.1f s", when, (span.End - span.Start).Seconds())
	for _, protocol := range protocols {
		gap := r.gaps([]check.Span{span}, protocol)[0]
		r.bar(gap < 500*time.Millisecond, "write gap of another log over %s: %.2f s; want below 0.5 s, the least time for an election", protocol, gap.Seconds())
	}
}

// awaitRenewal waits until a new replica has replaced the one in a directory, and its mark of damage.
func (r *rig) awaitRenewal(dir string) {
	partition, _, _ := strings.Cut(filepath.Base(dir), ".")
	r.await(fmt.Sprint("the repair of ", dir), func() bool {
		found, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), partition+".*"))
		return len(found) == 1 && found[0] != dir+damageMark && !exists(dir)
	})
}

const damageMark = ".damaged" // follows the name of a replica's directory

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
