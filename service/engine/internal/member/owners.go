package member

import (
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// allowOwners returns the command that lets entries have owners, or nil if it is not due. A removed
// member counts until it has left, since it still gets entries.
func (m *Member) allowOwners(old *pb.Roster) *pb.Command {
	if old == nil || old.Owners || !m.set.HasTenants.Load() {
		return nil
	}
	for _, p := range old.Members {
		if hello, gone := m.Peers.Heard(p.Id); p.Id != m.Peers.Self().Id && !gone && !hello.GetOwners() {
			return nil
		}
	}
	r := proto.CloneOf(old)
	r.Owners = true
	return rosters.NextVersion(r)
}
