package replica

import (
	"context"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// ReportTimeout is how long a member waits for another one to describe itself.
const ReportTimeout = time.Second

// Histories is what another member says about its committed entries.
type Histories struct {
	From     *pb.Peer
	Groups   map[uint64]*peerpb.GroupHistory // by id
	Diverged []uint64                        // the groups that have diverged there
	Same     bool                            // its histories have the digest of the request, so it has sent no groups
	Late     bool                            // it has not answered in time
}

// Of returns the history of a group. It is empty if the member has sent none.
func (h Histories) Of(group uint64) raft.History { return raft.HistoryOf(h.Groups[group].GetHistory()) }

// AskHistories asks the other live members, one after the other. digestFor returns the digest that a member
// should have: see Histories.Same. If it is nil, all members send their groups.
func (h *Host) AskHistories(digestFor func(member uint64) uint64) []Histories {
	var answers []Histories
	for _, other := range h.Peers.LivePeers() {
		if other.Id == h.Peers.Self().Id {
			continue
		}
		req := new(peerpb.Histories)
		if digestFor != nil {
			req.Digest = digestFor(other.Id)
		}
		answers = append(answers, h.askHistoriesOf(other, req))
	}
	return answers
}

func (h *Host) askHistoriesOf(other *pb.Peer, req *peerpb.Histories) Histories {
	ctx, cancel := context.WithTimeout(h.Life, ReportTimeout)
	defer cancel()
	response, _ := h.Peers.Call(ctx, other.Id, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Histories{Histories: req}})
	got := response.GetHistories()
	answer := Histories{
		From:     other,
		Groups:   map[uint64]*peerpb.GroupHistory{},
		Diverged: got.GetStopped(),
		Same:     got.GetDigest() != 0,
		Late:     ctx.Err() != nil,
	}
	for _, g := range got.GetGroups() {
		answer.Groups[g.Group] = g
	}
	return answer
}
