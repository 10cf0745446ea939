package etcdraft

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Appender is the append thread that raft needs with AsyncStorageWrites. It saves each
// MsgStorageAppend, and holds its responses back until it is durable. No method waits for the disk,
// so the loop that handles raft.Ready calls them itself.
//
// An Appender is for one goroutine at a time. It has no goroutine of its own, and needs no Close.
// Its saves go on after the node has stopped: [Storage.Sync] and [Storage.Close] wait for them.
type Appender struct {
	storage *Storage
	held    []held // oldest first
	err     error  // of the first Append that has failed
}

// held is the responses that wait for one write.
type held struct {
	Pending
	responses []*pb.Message
}

// NewAppender returns an Appender that saves to s.
func NewAppender(s *Storage) *Appender { return &Appender{storage: s} }

// Append begins to save m, a message to raft.LocalAppendThread. Pass all such messages, in raft's
// order, and do not change them afterwards. A message without entries, snapshot, new term or new
// vote normally costs no sync, and its responses wait only for the earlier messages. While a change
// of members is uncommitted, a new commit index costs a sync too.
//
// The errors are those of [Storage.SaveAsync]. After any error all later calls fail, since their
// responses would also acknowledge m. Stop the node.
func (a *Appender) Append(m *pb.Message) error {
	if a.err == nil {
		a.err = a.append(m)
	}
	return a.err
}

func (a *Appender) append(m *pb.Message) error {
	if m.GetType() != pb.MsgStorageAppend {
		return invalid("Append of a %v, want a MsgStorageAppend", m.GetType())
	}
	p, err := a.storage.SaveAsync(Update{
		HardState: &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit},
		Entries:   m.GetEntries(),
		Snapshot:  m.GetSnapshot(),
	})
	if err != nil {
		return err
	}
	if len(a.held) == 0 || a.held[len(a.held)-1].Pending != p {
		a.held = append(a.held, held{Pending: p})
	}
	last := &a.held[len(a.held)-1]
	last.responses = append(last.responses, m.GetResponses()...)
	return nil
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

// Responses returns the responses that may be sent now, each once and in raft's order. There may be
// none. Pass those for this node to Step, and send the others to their nodes. If a response has a
// Snapshot, load it into the application before Step, and after the entries of earlier Readys.
//
// If a message could not be saved, this and all later calls return that error of
// [Storage.Save], and no responses. Stop the node.
//
// If you use [Options.Notify] instead of Done, also call Responses after each Append. A message
// that needs no write causes no Notify.
func (a *Appender) Responses() ([]*pb.Message, error) {
	var responses []*pb.Message
	n := 0
	for ; n < len(a.held) && a.held[n].isDone(); n++ {
		if err := a.held[n].write.err; err != nil {
			return nil, err
		}
		responses = append(responses, a.held[n].responses...)
	}
	a.held = slices.Delete(a.held, 0, n)
	return responses, nil
}
