package member

import (
	"errors"
	"fmt"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
)

// Receive takes a packet from another member, and never waits.
func (m *Member) Receive(p peers.Packet) {
	err := m.Peers.Receive(p)
	if err == peers.ErrInvited {
		m.groups.Invite(p.Hello)
	} else if err != nil {
		m.Fail(err)
	}
}

// Answer answers a call. Any server may ask who this one is. All other requests are only for members.
// Those about transactions go to transact.
func (m *Member) Answer(req *pb.PeerRequest, transact func(*pb.TransactionCall) *pb.TransactionAnswer) (*pb.PeerResponse, error) {
	if req.GetIdentify() != nil {
		return &pb.PeerResponse{Identify: m.identify()}, nil
	}
	err := m.Peers.Admit(req.GetHello())
	if err == peers.ErrInvited {
		m.groups.Invite(req.Hello)
	}
	if err != nil {
		return nil, err
	}

	response := new(pb.PeerResponse)
	switch {
	case req.GetHistories() != nil:
		response.Histories, err = m.auditor.Answer(req.Hello, req.GetHistories().Digest)
	case req.GetBackup() != nil:
		response.Backup, err = m.answerBackup(req.GetBackup())
	case req.GetCopyRuns() != nil:
		response.RunRecords, err = m.answerCopyRuns(req.GetCopyRuns())
	case req.GetReport() != nil:
		response.Report = m.Admin.Report()
	case req.GetProbe() != nil:
		response.Report = m.Prober.AnswerProbe(req.GetProbe())
	case req.GetClaim() != nil:
		response.Report = m.Prober.AnswerClaim(req.GetClaim())
	case req.GetTransaction() != nil:
		response.Transaction = transact(req.GetTransaction())
	default:
		err = errors.New("this version does not know the request")
	}
	return response, err
}

func (m *Member) identify() *pb.Identify {
	return &pb.Identify{
		Peer:      m.Peers.Self(),
		ClusterId: m.Peers.ClusterID(),
		Places:    true,
		Owners:    true,
		Keys:      m.Peers.Keys().Own(),
		Access:    m.Peers.Access().Own(),
	}
}

func (m *Member) answerCopyRuns(req *pb.CopyRuns) (*pb.RunRecords, error) {
	p := m.groups.Replica(req.Group)
	if p == nil || p.Runs() == nil {
		return nil, fmt.Errorf("this member has no runs of group %d", req.Group)
	}
	return p.ReadChunk(req)
}
