package replica

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// In an audit, a member compares its committed entries with those of all live members. That finds
// the differences that no message of raft shows: in an idle partition, or before entries that agree.
//
// The leader may be the one that differs, so the voters decide. A group stops on this member if no
// majority can have its entry. It goes on if a majority has it. In between, it keeps voting and serves no client.
//
// At rest, a member audits about every 5 s. With 10,000 partitions, it does so about every minute.

// Each call opens a connection. So the pause between two audits doubles while no member comes, goes or catches up.
const (
	minAuditTicks, maxAuditTicks = 5, 100
	ReportTimeout                = time.Second // for the answer of another member
	marksPerTick                 = 200         // large histories are compared less often
	restFactor                   = 8           // and so much less often again at rest
)

// Auditor runs the audits of a member.
type Auditor struct {
	*Host
	Replicas func() []*Replica // those that are published, by the id of the group

	mu          sync.Mutex // guards the fields below
	running     bool
	live        map[uint64]bool // the live members, and whether each is behind
	now, ended  int             // ticks
	pause, cost int             // in ticks; the next audit waits for both
	warnings    []string        // of the last one
}

// testimony is the answer of another member.
type testimony struct {
	id      uint64
	name    string
	groups  map[uint64]*pb.GroupHistory
	stopped []uint64
	same    bool // it has the histories of this member, and has sent no groups
	late    bool // it has not answered in time
}

// Tick begins an audit if one is due.
func (a *Auditor) Tick(now int) {
	live := map[uint64]bool{}
	for _, id := range a.Peers.Live() {
		hello, _ := a.Peers.Heard(id)
		live[id] = hello.GetBehind()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.now = now; !maps.Equal(live, a.live) {
		a.live, a.pause = live, 0
	}
	if a.running || now-a.ended < max(a.pause, a.cost) {
		return
	}
	a.pause = min(max(2*a.pause, minAuditTicks, a.cost), max(maxAuditTicks, restFactor*a.cost))
	a.running = a.Go(func() {
		warnings, marks := a.compareHistories()
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, warning := range warnings {
			if !slices.Contains(a.warnings, warning) {
				a.Dir.Logger.Warn("the members have different entries", "detail", warning)
			}
		}
		a.running, a.ended, a.cost, a.warnings = false, a.now, marks/marksPerTick, warnings
	})
}

// compareHistories is one audit. It returns its warnings, and the number of marks that it has seen.
func (a *Auditor) compareHistories() (warnings []string, marks int) {
	// These come first. A takeover during the calls then stops their groups, and a leader's log
	// is not older than an account.
	l, replicas := a.Meta.Load(), map[uint64]*Replica{}
	for _, p := range a.Replicas() {
		replicas[p.Group.ID] = p
	}
	accounts := a.Loop.Accounts()
	answers := a.askHistories(accounts)
	complete := !slices.ContainsFunc(answers, func(peer testimony) bool { return peer.late })
	for _, account := range accounts {
		marks += 1 + len(account.History.Message().Indexes)
		p := replicas[account.Group]
		if l == nil || p == nil && account.Group != 0 {
			continue
		}
		group, doubt := l.Group, error(nil)
		if p != nil {
			group = p.Group
		}
		fork, others, verdict := judge(a.Peers.Self().Id, account, answers)
		if others != nil {
			warnings = append(warnings, fmt.Sprintf("%s: the copy on %s differs from that on %s", group.Name, a.Peers.Self().Name, strings.Join(others, " and ")))
		}
		switch verdict {
		case outvoted:
			group.Diverge(fork)
			continue
		case undecided:
			doubt = reason.New(reason.NotLeader, "%s is not served on %s: %w here and on %s, and no majority confirms either. %s. "+
				"Start and upgrade all voters. If that does not help, stop the member whose records you give up, and replace it",
				group.Name, a.Peers.Self().Name, ErrDiverged, strings.Join(others, " and "), likelyCause)
		}
		if p != nil && (complete || doubt != nil) && p.refuse(doubt) && doubt != nil {
			p.Logger.Error("this member does not serve a partition for now", "error", doubt)
		}
	}
	for _, peer := range answers {
		for _, id := range peer.stopped {
			if p := replicas[id]; p != nil {
				warnings = append(warnings, stoppedWarning(p, peer.name))
			}
		}
	}
	return warnings, marks
}

type verdict int

const (
	confirmed verdict = iota // no voter differs, or a majority agrees with this one
	undecided
	outvoted
)

// judge compares an account with those of other members. It returns the first entry that differs,
// and the names of the members that differ.
func judge(self uint64, a raft.Account, answers []testimony) (fork uint64, others []string, v verdict) {
	var against int
	var agreeing []raft.History
	voters := logs.MembersOf(a.Voters)
	for _, peer := range answers {
		g := peer.groups[a.Group]
		theirs, votes := raft.HistoryOf(g.GetHistory()), slices.Contains(voters, peer.id)
		if peer.same && isShared(a, peer.id) {
			theirs = a.History
		}
		index := a.Fork(theirs)
		if g.GetLeads() >= max(1, a.Term) && g.Last < a.Applied { // a leader has all entries that were committed up to its term
			return cmp.Or(index, g.Last+1), []string{peer.name}, outvoted
		}
		if index == 0 && votes {
			agreeing = append(agreeing, theirs)
		} else if index != 0 {
			if fork, others = min(index, cmp.Or(fork, index)), append(others, peer.name); votes {
				against++
			}
		}
	}
	if slices.Contains(voters, self) {
		agreeing = append(agreeing, a.History)
	}
	agreeing = slices.DeleteFunc(agreeing, func(h raft.History) bool { return !h.Covers(fork) })
	switch {
	case against == 0 || 2*len(agreeing) > len(a.Voters):
		return fork, others, confirmed
	case 2*against >= len(a.Voters):
		return fork, others, outvoted
	}
	return fork, others, undecided
}

// isShared reports whether a member should have the group too.
func isShared(a raft.Account, member uint64) bool {
	replicas := a.Placement.GetReplicas()
	return len(replicas) == 0 || slices.ContainsFunc(replicas, func(id uint64) bool { return raft.MemberOf(id) == member })
}

// digestOf returns a number that two idle members agree on, so that they need not send their histories. It is never 0.
func digestOf(accounts []raft.Account, other uint64) uint64 {
	var sum uint64
	mix := func(numbers ...uint64) {
		for _, n := range numbers {
			sum = (sum ^ n) * 0x9e3779b97f4a7c15
			sum ^= sum >> 32
		}
	}
	for _, a := range accounts {
		if !isShared(a, other) {
			continue
		}
		h := a.History.Message()
		mix(a.Group, a.Applied, h.After, h.Last, uint64(len(h.Indexes)))
		mix(h.Indexes...)
		mix(h.Fingerprints...)
	}
	return sum | 1
}

// askHistories returns the answers of the live members. An older release gives none. With own accounts, a
// member that has the same ones only says so.
func (h *Host) askHistories(own []raft.Account) (answers []testimony) {
	for _, p := range h.Peers.LivePeers() {
		if p.Id == h.Peers.Self().Id {
			continue
		}
		var digest uint64
		if own != nil {
			digest = digestOf(own, p.Id)
		}
		ctx, cancel := context.WithTimeout(h.Life, ReportTimeout)
		response, _ := h.Peers.Call(ctx, p.Id, &pb.PeerRequest{Request: &pb.PeerRequest_Histories{Histories: &pb.Histories{Digest: digest}}})
		peer := testimony{p.Id, p.Name, map[uint64]*pb.GroupHistory{}, response.GetHistories().GetStopped(), response.GetHistories().GetDigest() != 0, ctx.Err() != nil}
		cancel()
		for _, g := range response.GetHistories().GetGroups() {
			peer.groups[g.Group] = g
		}
		answers = append(answers, peer)
	}
	return answers
}

// Answer answers the audit of another member.
func (a *Auditor) Answer(h *pb.Hello, digest uint64) (*pb.PeerResponse, error) {
	all := new(pb.Histories)
	accounts := slices.DeleteFunc(a.Loop.Accounts(), func(a raft.Account) bool { return !isShared(a, h.From.Id) })
	if digestOf(accounts, h.From.Id) == digest {
		all.Digest, accounts = digest, nil
	}
	for _, account := range accounts {
		g := &pb.GroupHistory{Group: account.Group, History: account.History.Message(), Last: account.Last}
		if all.Groups = append(all.Groups, g); account.Leads {
			g.Leads = account.Term
		}
	}
	for _, p := range a.Stopped() {
		all.Stopped = append(all.Stopped, p.Group.ID)
	}
	if takeovers.Compare(h.Takeover, a.Dir.Identity().Takeover) != 0 { // the groups may be those of the next incarnation
		return nil, peers.ErrFenced
	}
	return &pb.PeerResponse{Histories: all}, nil
}

// Stopped returns the partitions that have diverged on this member.
func (a *Auditor) Stopped() []*Replica {
	if !a.hasStopped.Load() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.Replicas()), func(p *Replica) bool {
		p.own.Lock()
		defer p.own.Unlock()
		return !p.own.stopped
	})
}

func stoppedWarning(p *Replica, member string) string {
	return fmt.Sprintf("%s is stopped on %s, because its copy differs from those of the others: see the errors that %[2]s has logged", p.Name, member)
}

// Warnings returns a warning for each difference that this member knows of.
func (a *Auditor) Warnings() (warnings []string) {
	for _, p := range a.Stopped() {
		warnings = append(warnings, stoppedWarning(p, a.Peers.Self().Name))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return append(warnings, a.warnings...)
}
