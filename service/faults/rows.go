//go:build linux

package main

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
	"github.com/tidemark/tidemark/service/reason"
)

var rows = map[string]struct {
	title string
	run   func(*rig)
}{
	"1":       {"kill the leader", killLeaders},
	"2":       {"kill all members at once", killAll},
	"3":       {"partitions", partitions},
	"4":       {"pause the leader", pauses},
	"5":       {"slow syncs", slowSyncs},
	"6":       {"a failed sync, and a full disk", failingDisks},
	"7":       {"damage on a minority", damages},
	"8":       {"power cuts", powerCuts},
	"9":       {"members come and go, with kills and partitions", churn},
	"10":      {"one server becomes three, and followers catch up", catchUp},
	"11":      {"rolling restart", rollingRestarts},
	"12":      {"manual leader", manualDrills},
	"13":      {"logs of 50 partitions come and go", wideLogs},
	"14":      {"consumer groups", consumerGroups},
	"15":      {"a member returns on an old copy", rollbacks},
	"16":      {"all addresses change", moves},
	"17":      {"too few descriptors", fewDescriptors},
	"18":      {"full disks on all members", fullDisks},
	"19":      {"members replace after transfer", replacements},
	"20":      {"rebalance, cancel and drain, with kills", rebalances},
	"21":      {"damage on all members, in different partitions", repairs},
	"22":      {"a catch-up behind a slow link", slowCatchUps},
	"23":      {"an import fills slow links", slowImports},
	"24":      {"transactions, with kills, a move and restores", transactions},
	"upgrade": {"upgrade one member at a time, and go back", upgrades},
	"control": {"the rig must notice disks that ignore syncs", control},
	"smoke":   {"many faults, once each", smoke},
}

// killLeaders kills the leader every few seconds, and limits the write gap on each protocol.
func killLeaders(r *rig) {
	r.begin(3)
	var kills []check.Span
	for range r.scaled(200) {
		kills = append(kills, r.killLeader(r.between(3, 3.5)))
	}
	r.finish()
	acks, want := len(r.acked(r.since(0), protocols...)), r.scaled(1e6)
	r.bar(acks >= want, "%d kills, %d records acknowledged to the 64 writers; want %d", len(kills), acks, want)
	r.figure("write gap of all writers: %v", r.gaps(kills, protocols...))
	for _, protocol := range protocols {
		gaps := r.gaps(kills, protocol)
		r.bar(gaps.quantile(0.5) <= 1200*time.Millisecond && gaps.quantile(0.99) <= 2500*time.Millisecond,
			"write gap over %s: %v; want p50 <= 1.2 s, p99 <= 2.5 s", protocol, gaps)
		r.figure("slowest append of each kill over %s: %v", protocol, r.slowest(kills, protocol))
	}
}

// killLeader restarts the leader only after another one has taken over. It takes at least a period.
func (r *rig) killLeader(period time.Duration) check.Span {
	leader := r.leader()
	return r.during(func() {
		over := time.After(period)
		r.kill(leader)
		r.awaitWrites()
		r.start(leader)
		<-over
	})
}

// killAll kills all members at once. Despite a large second log, they must take appends soon after each start.
func killAll(r *rig) {
	const ballast = "ballast"
	r.begin(3)
	mebibytes := r.scaled(1024)
	r.createLog(ballast, 0)
	r.stuff(ballast, mebibytes)
	var recoveries durations
	for range r.scaled(50) {
		r.hold(r.between(0.2, 1))
		r.kill(r.members...)
		span := r.during(func() { r.spawn(r.members...); r.awaitWrites() })
		recoveries = append(recoveries, span.End-span.Start)
		r.settle()
	}
	r.finish()
	r.compare(r.members, ballast)
	kept := r.dump(r.members[0], ballast, nil)
	r.bar(kept.Next-kept.Start == uint64(16*mebibytes), "%d kills, with %d MiB in each member", len(recoveries), (kept.Next-kept.Start)/16)
	r.bar(recoveries.quantile(1) <= 5*time.Second, "from the start to appends over both protocols: %v; want max <= 5 s", recoveries)
}

// partitions splits five members in several ways, and drops a share of their packets. An isolated leader
// must acknowledge nothing and answer no probe, while its successor appends.
func partitions(r *rig) {
	r.begin(5)
	for round := range r.scaled(2) {
		d := r.between(5, 10)
		if round == 1 {
			d = time.Minute // by then, TCP retransmits only rarely
		}
		r.isolateLeader("leader cut off", d, split)
		r.isolateLeader("leader cannot send", r.between(5, 7), mute)
		r.isolateLeader("leader cannot hear", r.between(5, 7), func(leader, rest []*member) rules { return mute(rest, leader) })

		leader := r.pinLeader()
		rest := r.except(leader)
		r.random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
		r.partition("bridge", r.between(5, 7), split([]*member{leader, rest[0]}, rest[2:]))
		r.partition("ring", r.between(5, 7), ring(append(rest, leader)))
		r.partition("20 % of packets lost", r.between(5, 7), loss(20))
	}
	r.finish()
}

// partition holds the rules for a time, and says whether the writes went on.
func (r *rig) partition(name string, d time.Duration, drop rules) check.Span {
	r.cut(drop)
	span := r.hold(d)
	r.heal()
	r.settle()
	whole := []check.Span{r.since(span.Start)}
	r.figure("%s for %.0f s: %d records acknowledged; write gap %.2f s over gRPC, %.2f s over Kafka", name, d.Seconds(),
		len(r.acked(span, protocols...)), r.gaps(whole, grpc)[0].Seconds(), r.gaps(whole, kafka)[0].Seconds())
	return span
}

func (r *rig) isolateLeader(name string, d time.Duration, how func(leader, rest []*member) rules) {
	leader := r.pinLeader()
	rest := r.except(leader)
	span := r.partition(name, d, how([]*member{leader}, rest))
	tried, acks, reads := len(r.appends(span, leader.name)), len(r.acked(span, leader.name)), r.probed(span, leader)
	elsewhere := len(r.acked(span, names(rest)...))
	r.bar(tried > 0 && acks == 0 && reads == 0 && elsewhere > 0,
		"%s acknowledged %d of %d appends and answered %d linearizable reads; its successor acknowledged %d",
		leader.name, acks, tried, reads, elsewhere)
}

// pauses stops the leader with SIGSTOP. When it wakes up, it must acknowledge nothing and answer no probe.
func pauses(r *rig) {
	r.begin(3)
	r.pauseLeader(15 * time.Second)
	for range r.scaled(6) {
		r.pauseLeader(r.between(3, 12))
	}
	r.finish()
}

// pauseLeader pauses the leader, and keeps it isolated when it wakes up. So it takes the waiting
// calls while it still believes that it leads.
func (r *rig) pauseLeader(d time.Duration) {
	leader := r.pinLeader()
	rest := r.except(leader)
	r.cut(r.isolation(leader))
	r.signal(leader, syscall.SIGSTOP)
	paused := r.hold(d)
	r.signal(leader, syscall.SIGCONT)
	awake := r.hold(r.between(0, 1))
	r.heal()
	r.settle()
	missed, whole := len(r.acked(paused, names(rest)...)), check.Span{Start: paused.Start, End: awake.End}
	acks, reads := len(r.acked(whole, leader.name)), r.probed(whole, leader)
	r.bar(missed > 0 && acks == 0 && reads == 0,
		"%s slept for %.0f s and missed %d or more appends; it then acknowledged %d and answered %d linearizable reads",
		leader.name, d.Seconds(), missed, acks, reads)
	all := []check.Span{r.since(paused.Start)}
	r.figure("write gap %.2f s over gRPC, %.2f s over Kafka", r.gaps(all, grpc)[0].Seconds(), r.gaps(all, kafka)[0].Seconds())
}

// rollingRestarts restarts one member after another with SIGTERM. The idempotent writers must get no error,
// and the pinned ones only errors that allow a retry.
func rollingRestarts(r *rig) {
	r.begin(3)
	r.hold(time.Second)
	before, known := describeRoster(r.roster()), r.failures(r.allLanes()...)
	var restarts []check.Span
	var moves int
	for range r.scaled(6) {
		for _, m := range r.members {
			if m == r.leader() {
				moves++
			}
			restarts = append(restarts, r.during(func() { r.restart(m); r.hold(time.Second) }))
		}
	}
	after := describeRoster(r.roster())
	r.finish()
	r.bar(moves > 0 && slices.Equal(before, after), "%d restarts, %d of a leader; members before %v, after %v", len(restarts), moves, before, after)
	for _, protocol := range protocols {
		gaps := r.gaps(restarts, protocol)
		r.bar(gaps.quantile(1) <= 1500*time.Millisecond, "write gap over %s: %v; want max <= 1.5 s", protocol, gaps)
	}
	r.bar(len(r.failures(protocols...)) == 0, "the 64 writers got %d kinds of error", len(r.failures(protocols...)))
	retriable := []string{unreachable, reason.NotLeader.String(), reason.Stopping.String(), reason.UnknownOutcome.String()}
	for why, n := range r.failures(names(r.members)...) {
		if n > known[why] {
			r.bar(slices.Contains(retriable, why), "writers without retries got %d times: %s", n-known[why], why)
		}
	}
}

func (r *rig) restart(m *member) {
	r.stop(m)
	r.start(m)
	r.settle()
}

func describeRoster(roster []*client.Member) (lines []string) {
	for _, m := range roster {
		role := "voter"
		if m.Learner {
			role = "learner"
		}
		lines = append(lines, fmt.Sprintf("%s=%s#%d", m.Id, role, m.Number))
	}
	return lines
}

// smoke has no bar on times, because the machines of CI are shared.
func smoke(r *rig) {
	r.prepareDisks(3)
	r.begin(3)
	kills := []check.Span{r.killLeader(2 * time.Second), r.killLeader(2 * time.Second), r.killLeader(2 * time.Second)}
	r.figure("%d kills of the leader, write gap: %v", len(kills), r.gaps(kills, protocols...))
	r.isolateLeader("leader cut off", 4*time.Second, split)
	r.isolateLeader("leader cannot send", 4*time.Second, mute)
	r.partition("20 % of packets lost", 2*time.Second, loss(20))
	r.pauseLeader(4 * time.Second)
	r.failSync(r.leader())
	r.fillDisk(r.follower())
	r.figure("a power cut of all members dropped %d records that were not synced", r.powerCut(r.members...))
	r.damage("a flipped bit", func(s []segment) { r.flip(s[0]) })
	for _, m := range r.members {
		r.restart(m)
	}
	r.finish()
}
