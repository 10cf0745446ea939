package raft

import (
	"encoding/binary"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// A replica has the id of its member, plus its generation in the higher bits. So a member that gets a
// group again is another node to raft, and meets no message or vote of the earlier one.
const memberBits = 20

// MaxMemberID is the highest id of a member.
const MaxMemberID = 1<<memberBits - 1

// ReplicaID returns the id of a replica in raft.
func ReplicaID(member, generation uint64) uint64 { return generation<<memberBits | member }

// MemberOf returns the member that has a replica.
func MemberOf(replica uint64) uint64 { return replica & MaxMemberID }

// GenerationOf returns the generation of a replica.
func GenerationOf(replica uint64) uint64 { return replica >> memberBits }

func confState(s *pb.Seats) *raftpb.ConfState {
	return raftpb.EnsureConfState(&raftpb.ConfState{
		Voters: slices.Clone(s.GetVoters()), Learners: slices.Clone(s.GetLearners()),
		VotersOutgoing: slices.Clone(s.GetOutgoing()), LearnersNext: without(s.GetOutgoing(), s.GetVoters()),
	})
}

// without returns the ids that are not among the others.
func without(ids, others []uint64) (rest []uint64) {
	for _, id := range ids {
		if !slices.Contains(others, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

// seated returns all replicas that have a seat.
func seated(s *pb.Seats) []uint64 {
	return slices.Concat(s.Voters, s.Learners, without(s.Outgoing, s.Voters))
}

// Seat returns the role that a member has in a group.
func Seat(s *pb.Seats, id uint64) pb.Peer_Role {
	return roleIn(s, func(replica uint64) bool { return MemberOf(replica) == id })
}

// seatOf is Seat for one replica.
func seatOf(s *pb.Seats, id uint64) pb.Peer_Role {
	return roleIn(s, func(replica uint64) bool { return replica == id })
}

func roleIn(s *pb.Seats, is func(replica uint64) bool) pb.Peer_Role {
	switch {
	case slices.ContainsFunc(s.Voters, is), slices.ContainsFunc(s.Outgoing, is):
		return pb.Peer_VOTER
	case slices.ContainsFunc(s.Learners, is):
		return pb.Peer_LEARNER
	}
	return pb.Peer_REMOVED
}

// Voters returns the replicas that vote. The caller must not change them.
func (g *Group) Voters() []uint64 { return g.State().Seats.GetVoters() }

// voterOn returns the newest voter on a member, or 0.
func (g *Group) voterOn(member uint64) (newest uint64) {
	for _, id := range g.seats.Voters {
		if MemberOf(id) == member {
			newest = max(newest, id)
		}
	}
	return newest
}

// changeSeats applies a committed change of members, unless the seats have it already.
func (g *Group) changeSeats(e *raftpb.Entry) {
	g.asLeader.changing = false
	if e.GetIndex() <= g.seats.Index {
		return
	}
	change := new(raftpb.ConfChangeV2)
	g.check(proto.Unmarshal(e.GetData(), change))
	members := g.node.ApplyConfChange(change)
	roster, size := binary.Uvarint(change.GetContext())
	epoch, _ := binary.Uvarint(change.GetContext()[max(size, 0):])
	g.seats = &pb.Seats{
		Voters: members.GetVoters(), Learners: members.GetLearners(), Outgoing: members.GetVotersOutgoing(),
		Index: e.GetIndex(), Roster: roster, Epoch: epoch,
	}
	g.Logger.Debug("the members have changed", "group", g.ID, "index", g.seats.Index, "voters", g.seats.Voters, "learners", g.seats.Learners, "outgoing", g.seats.Outgoing)

	// Each later acknowledgement of this member comes after this write. A leader's messages do not,
	// so it may announce a commit that it then forgets. See seatNews.
	g.beginWrite(etcdraft.Update{}, g.noteSeats, nil)
}

func (g *Group) noteSeats(s *pb.ReplicaState) { s.Seats = g.seats }

// seatNews is the context of a pre-vote and of its answer.
//
// In raft only a leader announces commits. So after a leader fails, some members may not know that
// a change of the seats is committed. They wait for a vote that the new seats do not need. If their
// logs are the longest among the voters, no other member can win either. So the members tell each
// other of such a commit when they campaign. The idea is from TiKV's raft-rs.
type seatNews struct {
	Term           uint64 // the sender's term; the commit was in that term or an earlier one
	Changed        uint64 // the index of the sender's seats
	Index, LogTerm uint64 // of the sender's last applied entry
}

func hasSeatNews(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgPreVoteResp
}

func (g *Group) tellSeats(m *raftpb.Message) {
	if hasSeatNews(m) {
		news := seatNews{g.node.BasicStatus().GetTerm(), g.seats.Index, g.applied.index, g.applied.term}
		m.Context, _ = binary.Append(nil, binary.LittleEndian, news)
	}
}

// askLearners sends the learners a pre-vote, only for the news in their answers. Raft asks only the
// voters, but a learner may be the last running member that knows of a commit.
func (g *Group) askLearners(term uint64) {
	for _, id := range g.seats.Learners {
		g.send(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: &g.Self, To: &id, Term: new(term + 1)})
	}
}

// learnSeats commits the entries that the sender of m has applied, if the sender has newer seats.
func (g *Group) learnSeats(m *raftpb.Message) {
	if !hasSeatNews(m) {
		return
	}
	var news seatNews
	if _, err := binary.Decode(m.GetContext(), binary.LittleEndian, &news); err != nil || news.Changed <= g.seats.Index {
		return
	}
	// Raft has no call for this. An empty append from member 0 has the same effect: raft commits only
	// if its own entry at the index has that term. The member also takes the sender's term, since a
	// leader of an earlier term may lack the committed entries.
	if status := g.node.BasicStatus(); status.RaftState != etcd.StateLeader && news.Index > status.GetCommit() {
		g.node.Step(&raftpb.Message{
			Type: raftpb.MsgApp.Enum(), Term: new(max(status.GetTerm(), news.Term)),
			Index: &news.Index, LogTerm: &news.LogTerm, Commit: &news.Index,
		})
	}
}
