package peers

import pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"

// Queued returns the bytes that wait for the link to a member, or 0 if the network does not tell.
func (t *Table) Queued(id uint64) int {
	network, tells := t.options.Network.(interface{ Queued(to *pb.Peer) int })
	if to := t.Peer(id); tells && to != nil {
		return network.Queued(to)
	}
	return 0
}
