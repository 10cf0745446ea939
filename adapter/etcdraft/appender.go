package etcdraft

import (
	"context"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Appender is the append thread that raft needs with AsyncStorageWrites. It saves each
// MsgStorageAppend, and holds its responses back until it is durable. The loop that handles
// raft.Ready calls the methods itself. None waits for the disk, except for Append in an election.
//
// An Appender is for one goroutine at a time. It has no goroutine of its own, and needs no Close.
// Its saves go on after the node has stopped: [Storage.Sync] and [Storage.Close] wait for them.
type Appender struct {
	storage *Storage
	held    []held // oldest first
	err     error  // of the first Submit or Append that has failed
}

// held is the responses that wait for one write.
type held struct {
	Pending
	responses []*pb.Message
}

// NewAppender returns an Appender that saves to s.
func NewAppender(s *Storage) *Appender { return &Appender{storage: s} }

// Submit takes the Messages of each raft.Ready, before the caller sends any of them. It never waits
// for the disk. It begins to save the MsgStorageAppend, and holds each MsgVote back until that save
// is durable. It returns the other messages in their order, for the caller to send or apply now.
// Do not change the MsgStorageAppend afterwards.
//
// A save without entries, snapshot, new term or new vote normally costs no sync, and its responses
// wait only for the earlier saves. While a change of members is uncommitted, a new commit index
// costs a sync too.
//
// The errors are those of [Storage.SaveAsync]. After any error all later calls fail, since their
// responses would also acknowledge the lost save. Stop the node.
func (a *Appender) Submit(messages []*pb.Message) ([]*pb.Message, error) {
	rest := make([]*pb.Message, 0, len(messages))
	var requests []*pb.Message
	for _, m := range messages {
		switch m.GetType() {
		case pb.MsgVote: // raft puts it before the save of its term
			requests = append(requests, m)
		case pb.MsgStorageAppend:
			a.save(m, requests)
			requests = nil
		default:
			rest = append(rest, m)
		}
	}
	if a.err == nil && len(requests) > 0 {
		a.err = invalid("Submit of a MsgVote without its MsgStorageAppend: " +
			"set AsyncStorageWrites, and pass all Messages of a Ready")
	}
	if a.err != nil {
		return nil, a.err
	}
	return rest, nil
}

// Append is [Appender.Submit] for one message to raft.LocalAppendThread. Pass all such messages, in
// raft's order. Prefer Submit: Append does not see the node's requests for votes, and cannot hold
// them back.
//
// Instead, Append waits for the disk if the node campaigns in m. It returns once m and all earlier
// messages are durable. That is safe under the conditions in Elections in the package comment.
func (a *Appender) Append(m *pb.Message) error {
	if a.err == nil && m.GetType() != pb.MsgStorageAppend {
		a.err = invalid("Append of a %v, want a MsgStorageAppend", m.GetType())
	}
	if a.save(m, nil); a.err == nil && slices.ContainsFunc(m.GetResponses(), isOwnVote) {
		a.err = a.storage.awaitCampaign(a.held[len(a.held)-1].Pending)
	}
	return a.err
}

// isOwnVote reports whether m is the vote of a node for itself. A pre-vote counts, because the
// MsgVote that follows it must describe a durable log.
func isOwnVote(m *pb.Message) bool {
	return m.GetTo() == m.GetFrom() && (m.GetType() == pb.MsgVoteResp || m.GetType() == pb.MsgPreVoteResp)
}

// save begins to save m, and holds its responses and the requests. It leaves its error in a.err.
func (a *Appender) save(m *pb.Message, requests []*pb.Message) {
	if a.err != nil {
		return
	}
	p, err := a.storage.SaveAsync(Update{
		HardState: &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit},
		Entries:   m.GetEntries(),
		Snapshot:  m.GetSnapshot(),
	})
	if a.err = err; err != nil {
		return
	}
	if len(a.held) == 0 || a.held[len(a.held)-1].Pending != p {
		a.held = append(a.held, held{Pending: p})
	}
	last := &a.held[len(a.held)-1]
	last.responses = append(append(last.responses, requests...), m.GetResponses()...)
}

// awaitCampaign waits for p, and makes [Storage.FirstIndex] wait as long. That stops a node which
// runs on another goroutine than Append: a new leader calls FirstIndex before it sends an entry.
func (s *Storage) awaitCampaign(p Pending) error {
	s.campaign.Store(&p)
	defer s.campaign.Store(nil)
	return p.Wait(context.Background())
}

// Done returns a channel that is closed once the oldest message is saved, or has failed. Then call
// [Appender.Responses]. If no message is left, the channel is nil, and a select ignores it. Call
// Done again for each select.
func (a *Appender) Done() <-chan struct{} {
	if len(a.held) == 0 {
		return nil
	}
	return a.held[0].Done()
}

// Responses returns the held messages that may be sent now, each once and in raft's order. There
// may be none. Pass those for this node to Step, and send the others to their nodes. If a response
// has a Snapshot, load it into the application before Step, and after the entries of earlier Readys.
//
// If a message could not be saved, this and all later calls return that error of
// [Storage.Save], and no responses. Stop the node.
//
// If you use [Options.Notify] instead of Done, also call Responses after each Submit or Append. A
// message that needs no write causes no Notify.
func (a *Appender) Responses() ([]*pb.Message, error) {
	var responses []*pb.Message
	n := 0
	for ; n < len(a.held) && a.held[n].isDone(); n++ {
		if err := a.held[n].outcome.err; err != nil {
			return nil, err
		}
		responses = append(responses, a.held[n].responses...)
	}
	a.held = slices.Delete(a.held, 0, n)
	return responses, nil
}
