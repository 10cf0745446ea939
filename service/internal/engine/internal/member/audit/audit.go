// Package audit compares the committed entries of a member with those of all live members. That finds
// the differences that no message of raft shows: in an idle partition, or before entries that agree.
//
// The leader may be the one that differs, so the voters decide. Each member judges only its own copy:
//
//	confirmed   No voter differs, or a majority has this member's entry. The replica serves.
//	undecided   Neither side has a majority yet. The replica is suspended: it votes, and serves no client.
//	outvoted    No majority can have this member's entry. The replica has diverged, and stops for good.
//
// A later audit resumes a suspended replica. It must have heard all live members in time, since a late one may be
// the one that differs. The meta log is never suspended. If it is outvoted, the whole member stops.
package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// Each call opens a connection. So the pause between two audits doubles while no member comes, goes or catches up.
// At rest, a member audits about every 5 s. With 10,000 partitions, it does so about every minute.
const (
	minPauseTicks = 5
	maxPauseTicks = 100
	marksPerTick  = 200 // large histories are compared less often
	restFactor    = 8   // and so much less often again at rest
)

// Auditor runs the audits of a member, one at a time. Its methods are safe for concurrent use.
type Auditor struct {
	host   *replica.Host
	groups *hosted.Groups

	mu struct { // is locked before the host's Lifetime
		sync.Mutex
		running    bool
		tick       int             // the latest one
		isBehind   map[uint64]bool // for each live member, at that tick
		pauseTicks int             // before the next audit

		// The results of the last audit.
		endTick   int
		costTicks int // the shortest pause for histories of that size
		warnings  []string
	}
}

func New(host *replica.Host, groups *hosted.Groups) *Auditor {
	return &Auditor{host: host, groups: groups}
}

// Tick starts a goroutine if an audit is due.
func (a *Auditor) Tick(now int) {
	isBehind := map[uint64]bool{}
	for _, id := range a.host.Peers.Live() {
		hello, _ := a.host.Peers.Heard(id)
		isBehind[id] = hello.GetBehind()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.tick = now
	if !maps.Equal(isBehind, a.mu.isBehind) {
		a.mu.isBehind = isBehind
		a.mu.pauseTicks = 0
	}
	if a.mu.running || now-a.mu.endTick < max(a.mu.pauseTicks, a.mu.costTicks) {
		return
	}
	shortest := max(minPauseTicks, a.mu.costTicks)
	longest := max(maxPauseTicks, restFactor*a.mu.costTicks)
	a.mu.pauseTicks = min(max(2*a.mu.pauseTicks, shortest), longest)
	a.mu.running = a.host.Go(a.run)
}

func (a *Auditor) run() {
	warnings, marks := a.compareHistories()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, warning := range warnings {
		if !slices.Contains(a.mu.warnings, warning) {
			a.host.Dir.Logger.Warn("the members have different entries", "detail", warning)
		}
	}
	a.mu.running = false
	a.mu.endTick = a.mu.tick
	a.mu.costTicks = marks / marksPerTick
	a.mu.warnings = warnings
}

// compareHistories is one audit. It returns its warnings, and the size of this member's histories: see raft.History.
func (a *Auditor) compareHistories() (warnings []string, marks int) {
	// The groups and their accounts are read before the calls. A takeover during the calls stops these groups, so
	// no verdict hits one of the next incarnation. And a leader's answer is never older than an account.
	meta := a.host.Meta()
	replicas := map[uint64]*replica.Replica{}
	for _, p := range a.groups.Replicas() {
		replicas[p.Group.ID] = p
	}
	accounts := a.host.Loop.Accounts()
	answers := a.host.AskHistories(func(member uint64) uint64 { return digestOf(accounts, member) })
	anyLate := slices.ContainsFunc(answers, func(other replica.Histories) bool { return other.Late })

	self := a.host.Peers.Self()
	for _, account := range accounts {
		marks += 1 + len(account.History.Message().Indexes)
		isMeta := account.Group == 0
		p := replicas[account.Group]
		if meta == nil || p == nil && !isMeta {
			continue
		}
		group := meta.Group
		if !isMeta {
			group = p.Group
		}
		found := judge(self.Id, account, answers)
		if found.differing != nil {
			warnings = append(warnings, fmt.Sprintf("%s: the copy on %s differs from that on %s",
				group.Name, self.Name, strings.Join(found.differing, " and ")))
		}
		switch {
		case found.verdict == outvoted:
			group.Diverge(found.fork)
		case found.verdict == undecided && !isMeta:
			p.Suspend(found.differing)
		case found.verdict == confirmed && !isMeta && !anyLate:
			p.Resume()
		}
	}
	for _, other := range answers {
		for _, id := range other.Diverged {
			if p := replicas[id]; p != nil {
				warnings = append(warnings, divergedWarning(p, other.From.Name))
			}
		}
	}
	return warnings, marks
}

// Answer answers the audit of another member. If the digest is that of this member too, it sends no histories.
func (a *Auditor) Answer(hello *peerpb.Hello, digest uint64) (*peerpb.Histories, error) {
	answer := new(peerpb.Histories)
	accounts := a.host.Loop.Accounts()
	if digestOf(accounts, hello.From.Id) == digest {
		answer.Digest = digest
	} else {
		answer.Groups = sharedHistories(accounts, hello.From.Id)
	}
	for _, p := range a.groups.Diverged() {
		answer.Stopped = append(answer.Stopped, p.Group.ID)
	}
	// This comes last. After a takeover in the meantime, the groups may be those of the next incarnation.
	if takeovers.Compare(hello.Takeover, a.host.Dir.Identity().Takeover) != 0 {
		return nil, peers.ErrFenced
	}
	return answer, nil
}

// Warnings returns a warning for each difference that this member knows of.
func (a *Auditor) Warnings() (warnings []string) {
	for _, p := range a.groups.Diverged() {
		warnings = append(warnings, divergedWarning(p, a.host.Peers.Self().Name))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return append(warnings, a.mu.warnings...)
}

func divergedWarning(p *replica.Replica, member string) string {
	return fmt.Sprintf("%s is stopped on %s, because its copy differs from those of the others: "+
		"see the errors that %[2]s has logged", p.Name, member)
}
