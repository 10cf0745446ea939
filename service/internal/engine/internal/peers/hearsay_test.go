package peers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

func saying(leads *peerpb.Leads) func(*peerpb.Hello) {
	return func(h *peerpb.Hello) { h.Leads = leads }
}

// tells passes the leads of b to another table, and returns them.
func (b *bench) tells(other *bench) *peerpb.Leads {
	Leaders{b.Table}.Relay(raft.Leadership{})
	other.hears(b.Self().Id, saying(b.mu.leads))
	return b.mu.leads
}

func (b *bench) leaderBeyond(group uint64) string {
	leader, _ := Leaders{b.Table}.Hearsay().Leader(group)
	return leader.GetName()
}

func TestAThirdMemberRelaysLeadsOnlyWhileItHearsThem(t *testing.T) {
	a, c := newBench(t, 1, Options{}), newBench(t, 3, Options{})
	c.hears(2, saying(&peerpb.Leads{Groups: []uint64{7}, Terms: []uint64{2}}))
	require.Empty(t, c.tells(a).Relayed)
	a.tells(c)
	relayed := c.tells(a)
	require.Equal(t, "b", a.leaderBeyond(7))
	require.Same(t, relayed, c.tells(a), "an equal hello is not sent again")

	c.pass(vouchTicks + 1)
	a.tells(c)
	c.tells(a)
	require.Empty(t, a.leaderBeyond(7))
}

func TestALinkInOneDirectionIsBroken(t *testing.T) {
	a := newBench(t, 1, Options{})
	a.hears(2, saying(&peerpb.Leads{Groups: []uint64{7}, Terms: []uint64{2}, Silent: []uint64{1}}))
	require.Equal(t, "b", a.leaderBeyond(7))
}
