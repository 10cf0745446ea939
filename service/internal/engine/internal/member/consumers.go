package member

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
)

// GroupWriter implements catalog.GroupLog. Only the leader of the meta log changes consumer groups, and each
// write is for one term. So the timers of a former coordinator change nothing. The caller holds the lock.
func (m *Member) GroupWriter() (write func(catalog.Commands) error, epoch uint64, err error) {
	if m.closed {
		return nil, 0, storage.ErrStopping
	}
	if err := m.Coordinator().Err(storage.MetaName); err != nil {
		return nil, 0, err
	}
	meta, err := m.Confirm(context.Background())
	if err != nil {
		return nil, 0, err
	}
	leadership := meta.Leadership()
	version, _ := m.Catalog.Current()
	write = func(c catalog.Commands) error {
		if !c.OnlyEnd { // such commands may use the reserve, but must leave room for the deletion of a log
			err := m.Peers.AdmitBytes(storage.MetaName, int64(c.Size), &pb.LogConfig{IgnoreReserve: true}, meta.Group.Voters)
			if err != nil {
				return err
			}
		}
		return meta.Propose(context.Background(), leadership.Term, version, c.Payloads...)
	}
	return write, leadership.Term, m.Leader(leadership).Err(storage.MetaName)
}
