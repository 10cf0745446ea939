package raft

import (
	"fmt"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// A step has two halves. First tick and receive give raft its input. Then advance takes raft's output, a Ready:
// it sends the messages, begins the write, and applies the committed entries. The other subjects of the package
// are called from here.

// tick advances the time of a group that is awake.
func (g *Group) tick() {
	g.handOverIfOutOfRoom()
	g.tickStall()
	g.tickFileless()

	g.clock.now++
	g.probes.beginTick()
	if g.election.isNewGroup {
		g.beginFirstElection()
	}
	g.tickRaft()
	g.retryReads()
	if g.writes.age(g.clock.now) >= stuckTicks {
		abortOn(fmt.Errorf("the disk has not finished a write for %d ticks", stuckTicks), g.Name)
	}
	status := g.node.BasicStatus()
	if status.RaftState == etcd.StateLeader {
		g.tickLeader(status)
	} else {
		g.tickFollower(status)
	}
}

// receive steps a message of another member. It may drop the message, as the network may.
func (g *Group) receive(m *raftpb.Message) {
	if m.GetTo() != g.Self || etcd.IsLocalMsg(m.GetType()) || etcd.IsLocalMsgTarget(m.GetFrom()) {
		return
	}
	if !g.admit(m) {
		return
	}
	if !g.takeRoomFor(m) {
		return
	}
	m = g.intercept(m)
	if m == nil {
		return
	}
	before := g.log.bytesRead
	g.node.Step(m) // an error means that raft has dropped the message
	g.loop.bytesRead += g.log.bytesRead - before
	g.timers.noteMessage(m, g.clock.now)
	g.readCommitHint(m)
}

// intercept acts on a message before raft does. It returns the message that raft must step, or nil.
func (g *Group) intercept(m *raftpb.Message) *raftpb.Message {
	switch m.GetType() {
	case msgQuery:
		g.answerQuery(m)
		return nil
	case raftpb.MsgProp:
		if !g.Forward || len(m.GetEntries()) == 0 {
			return nil
		}
	case raftpb.MsgTransferLeader:
		if !g.refusesClaim(m) {
			g.transfer(m.GetFrom())
		}
		return nil
	case raftpb.MsgReadIndex:
		if !g.mayRead() {
			return nil
		}
	case raftpb.MsgVoteResp:
		// Raft would let this member win with the votes of the others alone. But its own term must
		// be durable first. Otherwise it could win the same term again after a power loss, with
		// another log.
		if len(g.writes) > 0 {
			g.writes.hold(m)
			return nil
		}
	case raftpb.MsgHeartbeat:
		g.abortIfForgotten(m)
		g.lease.noteHeartbeat(m, g.policy)
	case raftpb.MsgHeartbeatResp:
		g.tenure.noteHeartbeatResp(m, g.policy, g.clock.now)
		if g.exceedsReadBudget(m) {
			return nil
		}
		return g.limitHeartbeatResps(m)
	case raftpb.MsgAppResp:
		if g.exceedsReadBudget(m) {
			return nil
		}
		return g.probes.translateAnswer(m, g.canResumeAfter)
	case raftpb.MsgApp:
		return g.skipCommitted(m)
	case raftpb.MsgTimeoutNow:
		// Raft drops it while a committed change of the configuration is not applied. The news of that
		// commit often comes in the same packet.
		g.finishWrites()
		for g.node.HasReady() {
			g.handleReady()
		}
	case raftpb.MsgSnap:
		if !g.offerSnapshot(m) {
			return nil
		}
	}
	return m
}

// advance passes the finished writes and the queued requests to raft, and handles one Ready.
// A further Ready waits for the next step, so that a busy group does not hold up the others.
func (g *Group) advance() {
	if !g.running { // it has stopped in this step
		return
	}
	g.finishWrites()
	gathering := g.gatherProposals()
	if !gathering {
		g.proposeOrQueueForLinks()
	}
	g.beginRead()
	if g.node.HasReady() {
		g.handleReady()
		g.finishWrites()
	}
	g.updateLeadership()
	g.noteJoined()
	g.current.Store(g.leadership.Here || g.hasLeadersEntries())
	g.reads.finish(g.log.machineIndex, g.clock.now)
	if g.node.HasReady() {
		g.loop.schedule(g)
	}
}

// runStep makes a step of this group alone, for a caller outside the loop. It calls work, and then advances the group.
func (g *Group) runStep(work func()) error {
	err := ErrStopped
	g.loop.run(func() {
		if !g.running {
			return
		}
		g.loop.wakeGroup(g)
		g.try(func() {
			work()
			g.advance()
			err = nil
		})
	})
	return err
}

// handleReady carries out one Ready. With AsyncStorageWrites, raft asks for writes and applies by messages too.
func (g *Group) handleReady() {
	rd := g.node.Ready()
	var voteRequests []*raftpb.Message
	for _, m := range rd.Messages {
		switch m.GetType() {
		case raftpb.MsgVote:
			// A request waits until the log that it names is durable. Otherwise a vote that arrives
			// after a power loss could elect this member without a committed entry.
			if len(g.writes) > 0 || len(rd.Entries) > 0 {
				voteRequests = append(voteRequests, m)
			} else {
				g.send(m)
			}
		case raftpb.MsgApp:
			g.sendAppend(m)
		case raftpb.MsgStorageAppend:
			m.Responses = append(voteRequests, m.GetResponses()...)
			g.beginAppend(m)
		case raftpb.MsgStorageApply:
			for _, e := range m.GetEntries() {
				g.apply(e)
			}
			g.log.evictApplied()
			g.deliver(m.GetResponses())
		default:
			g.send(m)
		}
	}
	g.reads.noteAnswers(rd.ReadStates)
}

func (g *Group) apply(e *raftpb.Entry) {
	decoded, err := decode(e, g.log.applied.header)
	abortOn(err, g.Name)
	if decoded.Kind == entry.KindConf {
		g.applyConfChange(e)
	}
	err = g.machine.Apply(e.GetIndex(), decoded)
	abortOn(err, g.Name)
	g.log.noteApplied(e.GetIndex(), decoded)
}

// deliver passes on the messages that have waited for a write or an apply. Some are for this replica's own raft.
func (g *Group) deliver(responses []*raftpb.Message) {
	for _, m := range responses {
		if m.GetTo() == g.Self {
			g.node.Step(m)
		} else {
			g.send(m)
		}
	}
}

// send puts a message into the outbox, unless it is unwanted. It first adds this package's own
// data, in fields that raft does not use in a message of that type.
func (g *Group) send(m *raftpb.Message) {
	forEarlierReplica := MemberOf(m.GetTo()) == MemberOf(g.Self)
	if m.GetTo() == etcd.None || forEarlierReplica {
		return
	}
	switch m.GetType() {
	case raftpb.MsgPreVote:
		if !g.policy.Campaign {
			return
		}
		g.attachCommitHint(m)
	case raftpb.MsgPreVoteResp:
		g.attachCommitHint(m)
		if m.GetReject() {
			g.election.noteRefusedPreVote(m.GetTerm(), g.clock.now)
		} else {
			g.attachNewestMark(m)
		}
	case raftpb.MsgApp:
		g.attachCopyFlag(m)
		g.attachFingerprint(m)
	case raftpb.MsgAppResp:
		if g.grantsLease() {
			repeated := g.lease.noteAck(m)
			if repeated {
				return
			}
		}
	case raftpb.MsgHeartbeat:
		g.attachCopyFlag(m)
		requestLease(m, g.policy, g.log.last)
	case raftpb.MsgHeartbeatResp:
		// The answer makes the leader send entries again. A copy may have them in its backlog, or no room for them.
		if len(g.backlog.messages) > 0 || g.copyPause.staysSilent(g.policy.Spare, g.clock.now) {
			return
		}
		g.lease.confirm(m)
	}
	g.loop.links.to(m.GetTo()).charge(m.Entries)
	g.loop.outbox.add(Message{g.ID, m})
}
