package peers

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// bench is the table of one of the members a, b and c, with the ids 1 to 3.
type bench struct {
	*Table
	sent      sent
	delivered int
}

// sent is a network that keeps the last packet to each address.
type sent map[string]Packet

func (s sent) Send(to *pb.Peer, p Packet) { s[to.PeerAddress] = p }

func (sent) Call(context.Context, *pb.Peer, *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	return nil, io.EOF
}

func listed(id uint64) *pb.Peer {
	name := string(rune('a' + id - 1))
	return &pb.Peer{Id: id, Name: name, ServerId: "data of " + name, PeerAddress: name, Level: rosters.Level}
}

func newBench(t *testing.T, id uint64, o Options) *bench {
	self, b := listed(id), &bench{sent: sent{}}
	dir := storage.New(storage.Options{Name: self.Name, Memory: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, dir.SaveIdentity(storage.Identity{Name: self.Name, ServerID: self.ServerId, ClusterID: "cluster", MemberID: id}))
	o.Network, o.PeerAddress = b.sent, self.PeerAddress
	b.Table = New(t.Context(), dir, o, func(messages []raft.Message) { b.delivered += len(messages) })
	b.SetRoster(&pb.Roster{Members: []*pb.Peer{listed(1), listed(2), listed(3)}, Promoted: 1})
	return b
}

// hears passes the table a packet with one message. change may be nil.
func (b *bench) hears(from uint64, change func(*peerpb.Hello)) error {
	h := &peerpb.Hello{ClusterId: "cluster", From: listed(from), ToId: b.Self().Id, ToName: b.Self().Name, ToServerId: b.Self().ServerId}
	if change != nil {
		change(h)
	}
	return b.Receive(Packet{Hello: h, Messages: []raft.Message{{Message: new(raftpb.Message)}}})
}

func (b *bench) pass(ticks int) (p raft.Policy) {
	for range ticks {
		_, p = b.Tick(nil)
	}
	return p
}

func TestAMemberIsLiveForASecondAfterItsLastPacket(t *testing.T) {
	b := newBench(t, 2, Options{})
	require.NoError(t, b.hears(3, nil))
	require.Equal(t, []uint64{2, 3}, b.pass(int(time.Second/TickEvery)).Live)
	require.Equal(t, []uint64{2}, b.pass(1).Live)
}

func TestOnlyAnAdmittedPacketReachesRaft(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*peerpb.Hello)
		verdict error
	}{
		"another cluster":       {func(h *peerpb.Hello) { h.ClusterId = "other" }, nil},
		"another receiver":      {func(h *peerpb.Hello) { h.ToId = 3 }, nil},
		"a sender with no data": {func(h *peerpb.Hello) { h.From.ServerId = "empty" }, nil},
		"a newer takeover":      {func(h *peerpb.Hello) { h.Takeover = &pb.Takeover{Incarnation: 1} }, ErrInvited},
	} {
		b := newBench(t, 2, Options{})
		require.Equal(t, c.verdict, b.hears(1, c.change), name)
		require.Zero(t, b.delivered, name)
		require.Equal(t, []uint64{2}, b.Live(), name)
	}
	b := newBench(t, 2, Options{})
	for _, offline := range []bool{true, false} {
		b.SetOffline(offline)
		require.NoError(t, b.hears(1, nil))
	}
	require.Equal(t, 1, b.delivered)
}

func TestRefusalOfAHelloNamesTheFlagToCheck(t *testing.T) {
	for name, want := range map[string]string{"b": "check --data", "c": "check --name and --peer-listen"} {
		hello := &peerpb.Hello{ClusterId: "cluster", From: listed(1), ToId: 2, ToName: name, ToServerId: "another"}
		require.ErrorContains(t, newBench(t, 2, Options{}).Admit(hello), want)
	}
}

func TestARemovedMemberStopsOnlyAfterTheLastHeartbeat(t *testing.T) {
	b, removed := newBench(t, 2, Options{}), func(h *peerpb.Hello) { h.Removed = true }
	b.pass(leaveTicks)
	require.NoError(t, b.hears(1, removed), "its groups may have slept")
	b.pass(leaveTicks - 1)
	require.NoError(t, b.hears(1, removed))
	b.pass(1)
	require.ErrorIs(t, b.hears(1, removed), ErrRemoved)
}

func TestManualElectionsNeedThePromotedMember(t *testing.T) {
	b := newBench(t, 2, Options{Manual: true})
	require.NoError(t, b.hears(3, nil))
	require.False(t, b.pass(1).Campaign)
	require.NoError(t, b.hears(1, nil))
	require.True(t, b.pass(claimTicks).Campaign)
	require.False(t, b.pass(1).Campaign)
}

func TestAThirdMemberPassesOnANewAddress(t *testing.T) {
	b, moved := newBench(t, 2, Options{}), listed(3)
	moved.PeerAddress = "elsewhere"
	require.NoError(t, b.hears(1, func(h *peerpb.Hello) { h.Moved = []*pb.Peer{moved} }))
	b.Ping(nil)
	require.ElementsMatch(t, []string{"a", "elsewhere"}, slices.Collect(maps.Keys(b.sent)))
	require.Equal(t, []uint64{1, 2}, b.Live(), "only its own hello makes it live")
}

func TestMembersThatAreListedAsOlderMeetByAGreeting(t *testing.T) {
	a, b := newBench(t, 1, Options{}), newBench(t, 2, Options{})
	stored := &pb.Roster{Members: []*pb.Peer{listed(1), listed(2)}}
	stored.Members[0].PeerAddress = "before its move"
	for _, p := range stored.Members {
		p.Level = 0
	}
	a.SetRoster(stored)
	b.SetRoster(stored)

	a.Ping(nil)
	require.Zero(t, a.sent["b"].Hello.ToId)
	require.NoError(t, b.Receive(a.sent["b"]))
	require.Equal(t, []uint64{2}, b.Live(), "a greeting makes no member live")
	require.NoError(t, a.Receive(b.sent["a"]))
	require.Equal(t, []uint64{1, 2}, a.Live())
	a.Ping(nil)
	require.NoError(t, b.Receive(a.sent["b"]))
	require.Equal(t, []uint64{1, 2}, b.Live())
}

func TestNewPartitionsMustFitTheWeakestMember(t *testing.T) {
	b, c := newBench(t, 2, Options{}), &pb.LogCommand{Log: "x", Config: new(pb.LogConfig)}
	require.NoError(t, b.hears(3, func(h *peerpb.Hello) { h.Room = &peerpb.Room{NewPartitions: 5} }))
	require.NoError(t, b.CheckFit(c, 5))
	require.Equal(t, reason.NoSpace, reason.Of(b.CheckFit(c, 6)))
}

func TestMemberThatIsCatchingUpDismissesNoOther(t *testing.T) {
	m := newBench(t, 3, Options{})
	seated := func(leader uint64, voters ...uint64) []raft.Standing {
		return []raft.Standing{{Leadership: raft.Leadership{Leader: leader}, Seats: &pb.Seats{Voters: voters}}}
	}
	require.True(t, m.HasLeft(2, seated(1, 1, 3)))
	require.False(t, m.HasLeft(2, seated(1, 1, 2, 3)))
	require.False(t, m.HasLeft(2, seated(1, 1)), "these are the seats of the founding")
	require.False(t, m.HasLeft(2, seated(2, 1, 3)), "it leads, so these seats are old")
}
