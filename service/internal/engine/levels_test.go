package engine

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// outdate makes n announce the level of an older release.
func (n *node) outdate() *node {
	n.fleet.update(func(f *fleet) { f.outdated[n.name] = true })
	return n
}

func (n *node) upgrade() { n.fleet.update(func(f *fleet) { delete(f.outdated, n.name) }) }

// coordinator waits for a member that leads the meta log.
func (f *fleet) coordinator() (leader *node) {
	f.t.Helper()
	f.await("a coordinator", func() bool {
		for _, n := range f.members() {
			if n.Coordinator().Here {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// bootstrap founds a cluster with manual elections on the directory of a single server.
func (r *rig) bootstrap() *fleet {
	require.NoError(r.t, r.Close())
	f := newFleet(r.t)
	f.manual = true
	f.spare(r.disk)
	f.settle()
	return f
}

const upgradeStep = "too old for this one: first upgrade all members to 1a442383, or stop all members once"

func (n *node) roster() *pb.Roster {
	_, roster := n.meta.Current()
	return roster
}

// spy is a network that keeps the packets of a member for another one.
type spy struct {
	Network
	on      string
	mu      sync.Mutex
	packets []Packet
}

func (s *spy) Send(to *pb.Peer, p Packet) {
	if to.Name == s.on {
		s.mu.Lock()
		s.packets = append(s.packets, p)
		s.mu.Unlock()
	}
	s.Network.Send(to, p)
}

func (s *spy) take() []Packet {
	s.mu.Lock()
	defer s.mu.Unlock()
	packets := s.packets
	s.packets = nil
	return packets
}

func TestAnOlderMemberIsRefusedAndGetsOnlyGreetings(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		var lines strings.Builder
		toC := &spy{Network: a.options.Cluster.Network, on: c.name}
		require.NoError(t, a.stop())
		a.options.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		a.options.Cluster.Network = toC
		c.outdate()
		a.start()
		time.Sleep(10 * time.Second)
		toC.take()

		require.NoError(t, a.TransferLeadership(ctx, a.name))
		a.fill(1, 1)
		require.True(t, a.warns(`the release of "c" is `+upgradeStep))
		time.Sleep(10 * time.Second) // for a greeting: if a was the leader already, hardly any time has passed
		packets := toC.take()
		require.NotEmpty(t, packets)
		for _, p := range packets {
			require.Zero(t, p.Hello.ToId)
			require.Empty(t, p.Messages)
		}
		c.holds(0, 0)

		c.upgrade()
		f.hold(0, 1)
		require.False(t, a.warns("too old"))
		require.NoError(t, a.stop())
		require.Regexp(t, "refusing a server.* name=c .*"+upgradeStep, lines.String())
	})
}

func TestAnOlderNewcomerIsRefused(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		b := f.spare(waltest.New(512)).outdate()
		err := f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: b.name, PeerAddress: b.name})
		require.Contains(t, requireReason(t, reason.Unsupported, err).Message, upgradeStep)
		require.Len(t, f.nodes[0].Members(), 1)
		b.upgrade()
		f.add(b)
	})
}

// The release 1a442383 turns features off if one of these fields is missing.
func TestHellosAndRostersHaveWhatTheLastReleaseReads(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a := f.nodes[0]
		h, _ := a.member.Peers.Heard(2)
		require.True(t, h.FreesNames && h.ManyPartitions && h.Kafka4 && h.Places && h.Owners && h.Raised, "%v", h)
		require.EqualValues(t, 2, h.From.Level)
		who := a.Answer(ctx, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Identify{Identify: new(peerpb.Identify)}}).Identify
		require.True(t, who.Places && who.Owners, "%v", who)
		r := a.roster()
		require.True(t, r.Kafka4 && r.Places && r.Owners && r.Level == 2, "%v", r)
	})
}

func TestMembersUpgradeAStoredRoster(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		_, err := a.mode.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
			r := &pb.Roster{Version: c.Roster.Version, Promoted: 1, Members: proto.CloneOf(c.Roster).Members}
			for _, p := range r.Members {
				p.Level = 0
			}
			return rosters.NextVersion(r), nil
		})
		require.NoError(t, err)
		require.NoError(t, errors.Join(a.stop(), b.stop()))
		a.start()
		require.Zero(t, a.roster().Members[1].Level, "the members have amended the roster before their stop")

		b.start()
		f.await("the amendments", func() bool {
			r := a.roster()
			return r.Places && r.Members[0].Level == rosters.Level && r.Members[1].Level == rosters.Level
		})
	})
}
