package engine

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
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

// listAsOlder stops n, and gives it the entry of an older release in the roster.
func (n *node) listAsOlder() {
	n.t.Helper()
	id := n.Self().Id
	require.NoError(n.t, n.stop())
	_, err := n.fleet.coordinator().mode.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
		r := proto.CloneOf(c.Roster)
		rosters.PeerByID(r, id).Level = 0
		return rosters.NextVersion(r), nil
	})
	require.NoError(n.t, err)
}

// forgetHellos restarts the members that run. They then know the others only from the roster.
func (f *fleet) forgetHellos() {
	for _, n := range f.members() {
		require.NoError(f.t, n.stop())
		n.start()
	}
	f.settle()
}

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

// refusesModernGroups requires that the cluster names an older member, and stays readable for it.
func (f *fleet) refusesModernGroups(older *node) {
	f.t.Helper()
	info := requireReason(f.t, reason.Unsupported, f.coordinator().tryChange(changeOf("ann")))
	require.Contains(f.t, info.Message, "member "+older.name+" has an older version")
	time.Sleep(time.Minute)
	for _, n := range f.members() {
		require.Empty(f.t, groupsText(n.Engine))
		require.Equal(f.t, 4, n.Identity().Format)
	}
}

func (n *node) awaitFormat(want int) {
	n.t.Helper()
	n.fleet.await(fmt.Sprint("the format ", want, " on ", n.name), func() bool { return n.Identity().Format == want })
}

func (f *fleet) tryAdd(n *node) error {
	return f.coordinator().AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.name})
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

func TestAMemberThatIsListedAsOlderBlocksModernGroupsUntilItsUpgrade(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		c := f.nodes[2]
		c.listAsOlder()
		f.forgetHellos()
		f.refusesModernGroups(c)

		c.start()
		f.await("the amendment", func() bool {
			_, roster := f.nodes[0].meta.Current()
			return rosters.PeerByID(roster, c.Self().Id).Level == uint32(rosters.OwnLevel)
		})
		require.NoError(f.t, c.stop())
		f.forgetHellos()
		f.coordinator().change("ann") // the upgraded member is down

		c.start()
		c.awaitFormat(6)
		f.settle()
		require.Equal(f.t, "g: ann", groupsText(c.Engine))
	})
}

func TestAMemberThatHasGoneBackBlocksModernGroups(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		c := f.nodes[2].outdate() // the roster still has its higher level
		f.settle()
		f.refusesModernGroups(c)
		c.upgrade()
		f.settle()
		f.coordinator().change("ann")
	})
}

func TestARemovedOlderMemberDoesNotBlockModernGroups(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		c := f.nodes[2]
		c.listAsOlder()
		require.NoError(f.t, f.coordinator().SetRole(ctx, c.name, pb.Peer_REMOVED))
		f.forgetHellos()
		f.coordinator().change("ann")
	})
}

func TestARemovedOlderMemberBlocksModernGroupsWhileItGetsCommands(t *testing.T) {
	use := func(draining bool, seats *pb.Seats) error {
		roster := &pb.Roster{Members: []*pb.Peer{{Id: 1, Level: 1}, {Id: 2, Role: pb.Peer_REMOVED, Draining: draining}}}
		_, err := rosters.UseLevel(roster, rosters.ModernGroups, seats, func(uint64) *peerpb.Hello { return nil })
		return err
	}
	require.NoError(t, use(false, &pb.Seats{Voters: []uint64{1}}))
	requireReason(t, reason.Unsupported, use(false, &pb.Seats{Voters: []uint64{1}, Learners: []uint64{2}}))
	requireReason(t, reason.Unsupported, use(true, &pb.Seats{Voters: []uint64{1}}))
}

func TestAnOlderServerIsRefusedOnlyAfterTheFirstUse(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		b := f.spare(waltest.New(512)).outdate()
		f.add(b)
		b.upgrade()
		f.settle()
		f.coordinator().change("ann")
		f.coordinator().change("-ann") // the meta log still has the commands

		c := f.spare(waltest.New(512)).outdate()
		require.Contains(f.t, requireReason(f.t, reason.Unsupported, f.tryAdd(c)).Message, "c has an older version")
		c.upgrade()
		f.add(c)
		c.awaitFormat(6)
	})
}

func TestTheFirstUseRaisesTheFormatOfASingleServer(t *testing.T) {
	r := simulated(t, nil)
	require.NoError(t, r.SetMembership("g", membersOf("classic")))
	r.restart()
	require.Equal(t, 3, r.Identity().Format)

	r.disk.Fail(waltest.Fault{Err: syscall.EIO, Match: func(c waltest.Call) bool { return strings.Contains(c.Name, identityName) }})
	require.Error(t, r.tryChange(changeOf("ann")))
	r.hasGroups("g: classic") // no command comes before the format

	r.change("ann")
	r.losePower()
	require.Equal(t, 5, r.Identity().Format)
}

func TestTheFirstUseRaisesTheFormatOfEachMember(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		require.NoError(f.t, f.coordinator().SetMembership("g", membersOf("classic")))
		time.Sleep(time.Minute)
		for _, n := range f.nodes {
			require.Equal(f.t, 4, n.Identity().Format)
		}
		f.coordinator().change("ann")
		for _, n := range f.nodes {
			n.awaitFormat(6)
		}
	})
}

func TestMembersWithFullDisksRaiseTheirFormats(t *testing.T) {
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		for _, m := range all {
			m.stuff()
		}
		require.NoError(f.t, UseModernGroups(all[1].Engine))
		for _, m := range all {
			m.awaitFormat(6)
		}
	})
}

func TestAFounderKeepsTheLevelThatItHasUsedAlone(t *testing.T) {
	add := func(changes ...string) (err error) {
		synctest.Test(t, func(t *testing.T) {
			r := simulated(t, nil)
			for _, text := range changes {
				r.change(text)
			}
			f := r.bootstrap()
			err = f.tryAdd(f.spare(waltest.New(512)).outdate())
		})
		return err
	}
	require.NoError(t, add())
	requireReason(t, reason.Unsupported, add("ann"))
	requireReason(t, reason.Unsupported, add("ann", "-ann")) // a new member still gets both commands
}

func TestALateMigrationRaisesTheFormatForAnEarlierUse(t *testing.T) {
	r := simulated(t, nil)
	r.downgrade()
	r.disk.SetLimit(r.disk.Used())
	r.open()
	r.disk.SetLimit(0)
	r.change("ann")
	require.Equal(t, 1, r.Identity().Format)
	r.restart()
	require.Equal(t, 5, r.Identity().Format)
}

// A member's saved partitions name their logs by id.
func TestModernMembersAndTheIDsOfLogsSurviveABootstrapAndATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.change("ann")
		logs := Outline(r.Engine).All()
		f := r.bootstrap()
		a, b := f.nodes[0], f.standby()
		a.isolate()
		b.force()
		a.connect()
		f.settle()
		for _, n := range f.nodes {
			require.Equal(t, "g: ann", groupsText(n.Engine))
			require.Equal(t, logs, Outline(n.Engine).All())
			require.EqualValues(t, logs[0].ID, n.Logs()[0].UUID)
			n.awaitFormat(6)
		}
		requireReason(t, reason.Unsupported, f.tryAdd(f.spare(waltest.New(512)).outdate()))
		b.change("bob")
	})
}

func TestEachRiseOfTheFormatIsLoggedOnce(t *testing.T) {
	for cause, raise := range map[string]func(*rig){
		"empty partitions without files": func(r *rig) { r.addWideLogs() },
		"the first use of transactions":  func(r *rig) { r.app("x") },
		"group.protocol=consumer":        func(r *rig) { require.NoError(r.t, UseModernGroups(r.Engine)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var lines strings.Builder
			d := waltest.New(512)
			r := start(t, Options{Dir: "data", Disk: diskOf(d), Logger: slog.New(slog.NewTextHandler(&lines, nil))}, small())
			raise(r)
			r.restart()
			r.app("y")
			require.NoError(t, r.Close())
			require.Equal(t, 1, strings.Count(lines.String(), "raised the format"))
			require.Regexp(t, "older versions than 227d60c6 no longer open it.* from=3 to=5 .*"+cause, lines.String())
		})
	}
}
