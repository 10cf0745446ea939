package member

import (
	"context"
	"fmt"

	"github.com/tidemark/tidemark/service/internal/engine/internal/export"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// HolderOf implements export.Members.
func (m *Member) HolderOf(p partition.Managed) uint64 {
	if r := replica.RemoteOf(p); r != nil {
		return r.Holder().GetId()
	}
	return 0
}

// AskToCopy implements export.Members.
func (m *Member) AskToCopy(ctx context.Context, holder uint64, share *peerpb.BackupShare) (*peerpb.BackupShare, error) {
	response, err := m.Peers.Call(ctx, holder, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Backup{Backup: share}})
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", m.Peers.Peer(holder).GetName(), err)
	}
	return response.Backup, nil
}

func (m *Member) answerBackup(share *peerpb.BackupShare) (*peerpb.BackupShare, error) {
	if err := m.Barrier(m.Life); err != nil { // it must know the logs of the caller
		return nil, err
	}
	return export.Answer(m.Life, m.set, share)
}
