package engine

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal/waltest"
)

// rewired is the Network of a node after a move. With certified, a server answers only to its own
// name, as with TLS.
type rewired struct {
	link
	names     map[string]string // of the node at each address
	certified bool
}

func (r rewired) resolve(to *pb.Peer) *pb.Peer {
	if name := r.names[to.PeerAddress]; name != "" && (name == to.Name || !r.certified) {
		return &pb.Peer{Name: name, PeerAddress: name}
	}
	return nil
}

func (r rewired) Send(to *pb.Peer, p Packet) {
	if to = r.resolve(to); to != nil {
		r.link.Send(to, p)
	}
}

func (r rewired) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if to = r.resolve(to); to == nil {
		return nil, errors.New("no route")
	}
	return r.link.Call(ctx, to, req)
}

// move stops all nodes, and starts them at these addresses.
func (f *fleet) move(certified bool, addresses ...string) {
	names := map[string]string{}
	for i, n := range f.nodes {
		n.stop()
		names[addresses[i]] = n.name
	}
	for i, n := range f.nodes {
		c := n.options.Cluster
		c.Network = rewired{link{f, n.name}, names, certified}
		c.PeerAddress, c.ClientAddress, c.KafkaAddress = addresses[i], "http://"+addresses[i], addresses[i]+":9092"
		n.start()
	}
}

// awaitAddresses waits until each roster has the present addresses of all members.
func (f *fleet) awaitAddresses() {
	f.t.Helper()
	same := func(p *pb.Peer, n *node) bool {
		c := n.options.Cluster
		return p.PeerAddress == c.PeerAddress && p.ClientAddress == c.ClientAddress && p.KafkaAddress == c.KafkaAddress
	}
	for _, n := range f.nodes {
		f.await("the roster of "+n.name, func() bool { return slices.EqualFunc(n.Members(), f.nodes, same) })
	}
}

func TestMovedMembersFindEachOther(t *testing.T) {
	for name, addresses := range map[string][]string{
		"two swap":                     {"b", "a"},
		"all rotate":                   {"b", "c", "a"},
		"only one has a known address": {"x", "y", "z", "w", "a"},
	} {
		for _, certified := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				withFleet(t, len(addresses), func(f *fleet) {
					f.leader().fill(1, 1)
					f.move(certified, addresses...)
					f.awaitAddresses()
					f.leader().fill(1, 1)
					f.hold(0, 2)
				})
			})
		}
	}
}

// b has no roster yet, so it cannot look for a. And a has amended its own address before b is back.
func TestANewMemberIsFoundAtAnAddressThatHasLeftTheRoster(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.spare(waltest.New(512))
		f.drop(func(to string, _ Message) bool { return to == b.name })
		require.NoError(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: b.name, PeerAddress: b.name, Learner: true}))
		f.await("b to join", func() bool { return b.ClusterID() != "" })
		f.move(false, "b", "a")
		b.stop()
		f.await("the new address of a", func() bool { return a.Members()[0].PeerAddress == "b" })
		f.dropNothing()
		b.start()
		f.awaitAddresses()
	})
}

func TestOneMemberWithoutAMajorityIsToldAllAddresses(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		told := f.standby() // it cannot lead, so the voters must learn of each other
		f.leader().fill(1, 1)
		f.move(true, "v", "w", "x", "y", "z")
		time.Sleep(5 * time.Second)
		require.Len(f.t, told.Peers(), 1)
		for _, n := range f.nodes {
			require.NoError(f.t, told.AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.Self().PeerAddress}))
		}
		f.awaitAddresses()
		f.hold(0, 1)
		for _, n := range f.nodes {
			require.Len(f.t, n.Peers(), 5)
		}
	})
}

func TestAnotherServerOfTheSameNameIsNotTakenForAMovedMember(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		b.stop()
		b.disk = waltest.New(512)
		f.move(false, "b", "a")
		time.Sleep(5 * time.Second)
		require.Error(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "b", PeerAddress: "a"}))
		require.Equal(f.t, "b", a.Status(ctx).Members[1].PeerAddress)
		require.Empty(f.t, b.ClusterID())
	})
}
