package member

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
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
func (m *Member) Answer(req *peerpb.PeerRequest, transact func(*peerpb.TransactionCall) *peerpb.TransactionAnswer) (*peerpb.PeerResponse, error) {
	if req.GetIdentify() != nil {
		return &peerpb.PeerResponse{Identify: m.identify()}, nil
	}
	err := m.Peers.Admit(req.GetHello())
	if err == peers.ErrInvited {
		m.groups.Invite(req.Hello)
	}
	if err != nil {
		return nil, err
	}

	response := new(peerpb.PeerResponse)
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

func (m *Member) identify() *peerpb.Identify {
	return &peerpb.Identify{
		Peer:      m.Peers.Self(),
		ClusterId: m.Peers.ClusterID(),
		Places:    true,
		Owners:    true,
		Keys:      m.Peers.Keys().Own(),
		Access:    m.Peers.Access().Own(),
	}
}

func (m *Member) answerCopyRuns(req *peerpb.CopyRuns) (*peerpb.RunRecords, error) {
	p := m.groups.Replica(req.Group)
	if p == nil || p.Runs() == nil {
		return nil, fmt.Errorf("this member has no runs of group %d", req.Group)
	}
	return p.ReadChunk(req)
}
