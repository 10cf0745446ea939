package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// fleet is a cluster on simulated disks, and its network. It runs in a synctest bubble, where a
// sleep costs nothing.
type fleet struct {
	t      *testing.T
	manual bool
	tuning tuning
	nodes  []*node // named a, b, c and so on

	mu       sync.Mutex
	running  map[string]*Engine
	isolated map[string]bool
	cut      map[[2]string]bool                        // no packet passes from the first to the second
	unbonded map[string]bool                           // it has no bonds
	outdated map[string]bool                           // it announces the level 0, like an older release
	tamper   func(to string, m Message) (deliver bool) // may be nil, and may change m
}

// node is a server of a fleet.
type node struct {
	*rig
	fleet *fleet
	name  string
}

// withFleet runs a test on a fleet of n voters that have the log "a".
func withFleet(t *testing.T, n int, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) { test(newFleet(t).grow(n, small())) })
}

// withManualFleet is withFleet with manual elections.
func withManualFleet(t *testing.T, n int, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.manual = true
		test(f.grow(n, small()))
	})
}

// withTunedFleet is withFleet with other limits, and any configuration of the log.
func withTunedFleet(t *testing.T, n int, limits tuning, config *pb.LogConfig, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.tuning = limits
		test(f.grow(n, config))
	})
}

func newFleet(t *testing.T) *fleet {
	return &fleet{
		t: t, running: map[string]*Engine{}, isolated: map[string]bool{}, cut: map[[2]string]bool{},
		unbonded: map[string]bool{}, outdated: map[string]bool{},
	}
}

// grow founds a cluster of n voters, and creates the log "a". The founder leads it.
func (f *fleet) grow(n int, config *pb.LogConfig) *fleet {
	f.t.Helper()
	f.found(n)
	_, err := f.nodes[0].CreateLog("a", config)
	require.NoError(f.t, err)
	f.settle()
	return f
}

// found is grow without a log.
func (f *fleet) found(n int) *fleet {
	f.t.Helper()
	f.spare(waltest.New(512))
	for range n - 1 {
		f.add(f.spare(waltest.New(512)))
	}
	return f
}

// spare starts a server on a disk. The first one founds the cluster, and the others wait.
func (f *fleet) spare(d *waltest.Disk) *node {
	f.t.Helper()
	n := &node{fleet: f, name: string(rune('a' + len(f.nodes)))}
	n.rig = &rig{t: f.t, disk: d, tuning: f.tuning, options: Options{Dir: "data", Name: n.name, MaintainEvery: 1000 * time.Hour, Cluster: &Cluster{
		Network: link{f, n.name}, PeerAddress: n.name, ClientAddress: "http://" + n.name, Bootstrap: len(f.nodes) == 0, Manual: f.manual,
	}}}
	f.nodes = append(f.nodes, n)
	n.start()
	return n
}

// add adds a spare as a voter.
func (f *fleet) add(n *node) {
	f.t.Helper()
	require.NoError(f.t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.name}))
	f.settle()
}

func (n *node) start() {
	n.t.Helper()
	require.NoError(n.t, n.tryStart())
}

func (n *node) tryStart() error {
	n.options.Disk = diskOf(n.disk)
	e, err := open(n.options, n.limits())
	if err != nil {
		return err
	}
	n.Engine = e
	n.t.Cleanup(func() { e.Close() })
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	n.fleet.running[n.name] = e
	return nil
}

// stop closes the engine, and returns the result of that.
func (n *node) stop() error {
	n.fleet.mu.Lock()
	delete(n.fleet.running, n.name)
	n.fleet.mu.Unlock()
	return n.Close()
}

// crash stops the server, and leaves only the durable data.
func (n *node) crash() {
	next := n.disk.Kill().State().Oldest().Disk()
	n.stop()
	n.disk = next
}

// wipe starts the server again on an empty disk.
func (n *node) wipe() {
	n.t.Helper()
	n.stop()
	n.disk, n.options.Cluster.Bootstrap = waltest.New(512), false
	n.start()
}

func (n *node) isolate() { n.fleet.update(func(f *fleet) { f.isolated[n.name] = true }) }
func (n *node) connect() { n.fleet.update(func(f *fleet) { delete(f.isolated, n.name) }) }

// cutOff drops the packets from n to some members, but not those in the other direction.
func (n *node) cutOff(to ...*node) {
	for _, other := range to {
		n.fleet.update(func(f *fleet) { f.cut[[2]string{n.name, other.name}] = true })
	}
}

// endBonds makes each group rely on its own heartbeats. A test can then depose one leader by dropping them.
func (f *fleet) endBonds() {
	for _, n := range f.nodes {
		f.update(func(f *fleet) { f.unbonded[n.name] = true })
	}
	time.Sleep(4 * TickEvery) // for pings
}

func (f *fleet) update(change func(*fleet)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// reach returns the engine that a server reaches at an address, or nil.
func (f *fleet) reach(from, address string) *Engine {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isolated[from] || f.isolated[address] || f.cut[[2]string{from, address}] {
		return nil
	}
	return f.running[address]
}

// link is the Network of one node.
type link struct {
	fleet *fleet
	from  string
}

func (l link) Send(to *pb.Peer, p Packet) {
	l.fleet.update(func(f *fleet) {
		if f.unbonded[l.from] || f.unbonded[to.Name] {
			p.Hello = proto.CloneOf(p.Hello)
			p.Hello.Bond = 0
		}
		if f.outdated[l.from] {
			p.Hello = proto.CloneOf(p.Hello)
			p.Hello.From.Level = 0
		}
		if f.tamper != nil {
			p.Messages = slices.DeleteFunc(p.Messages, func(m Message) bool { return !f.tamper(to.Name, m) })
		}
	})
	if e := l.fleet.reach(l.from, to.PeerAddress); e != nil {
		e.Receive(p)
	}
}

func (l link) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	e := l.fleet.reach(l.from, to.PeerAddress)
	if e == nil {
		return nil, errors.New("no route")
	}
	response := e.Answer(ctx, req)
	l.fleet.update(func(f *fleet) {
		if f.outdated[to.Name] && response.GetIdentify() != nil {
			response = proto.CloneOf(response)
			response.GetIdentify().Peer.Level = 0
		}
	})
	return response, nil
}

// await waits for up to a minute. Call it from the goroutine of the test.
func (f *fleet) await(what string, done func() bool) {
	f.t.Helper()
	for began := time.Now(); ; time.Sleep(TickEvery) {
		synctest.Wait() // The engines tick at the same instant.
		if done() {
			return
		}
		require.Less(f.t, time.Since(began), time.Minute, "waiting for %s", what)
	}
}

// members returns the nodes that run, are connected, and have joined.
func (f *fleet) members() []*node {
	return slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool {
		return f.reach(n.name, n.name) == nil || n.ClusterID() == "" || n.Err() != nil
	})
}

// settle waits until everything has a leader, all members have their roles and have caught up, and
// the removed ones have left.
func (f *fleet) settle() {
	f.t.Helper()
	time.Sleep(4 * TickEvery) // for pings
	f.await("the cluster to settle", func() bool {
		return !slices.ContainsFunc(f.members(), func(n *node) bool {
			s := n.Status(ctx)
			return s.LeaderId == "" || s.Leaderless > 0 || len(s.Members) == 0 || slices.ContainsFunc(s.Members, func(m *pb.Member) bool {
				return m.Leaving || m.Live && (!m.Settled || m.LagEntries > 0)
			})
		})
	})
}

// leader waits for a member that leads the log "a".
func (f *fleet) leader() (leader *node) {
	f.t.Helper()
	f.await("a leader", func() bool {
		for _, n := range f.members() {
			if log, err := n.Log("a"); err == nil && logset.PartitionsOf(log)[0].Leader().Here {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// hold requires that all members come to have exactly the values of the offsets from start to end.
func (f *fleet) hold(start, end uint64) {
	f.t.Helper()
	f.settle()
	for _, n := range f.members() {
		n.holds(start, end)
	}
}

// roles returns the members as one of them sees them, such as "a", "b learner" and "c leaving".
func (n *node) roles() (roles []string) {
	for _, m := range n.Status(ctx).Members {
		switch {
		case m.Leaving:
			m.Id += " leaving"
		case m.Learner:
			m.Id += " learner"
		}
		roles = append(roles, m.Id)
	}
	return roles
}

func TestMemberPastTheLimitIsRefused(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a, extra := f.nodes[0], f.spare(waltest.New(512))
		_, err := a.mode.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
			r := proto.CloneOf(c.Roster)
			for id := uint64(2); id <= MemberLimit; id++ {
				r.Members = append(r.Members, &pb.Peer{Id: id, Name: fmt.Sprint("x", id), Role: pb.Peer_LEARNER})
			}
			return rosters.NextVersion(r), rosters.Check(r)
		})
		require.NoError(t, err)
		err = a.AddMember(ctx, &pb.AddMemberRequest{Id: extra.name, PeerAddress: extra.name})
		require.Contains(f.t, requireReason(f.t, reason.TooLarge, err).Message, "100")
	})
}

func TestCloseDuringThePlanOfALogIsAnError(t *testing.T) {
	n := newFleet(t).spare(waltest.New(512))
	require.Eventually(t, func() bool { _, err := n.CreateLog("a", nil); return err == nil }, time.Minute, 10*time.Millisecond)
	closed := make(chan struct{})
	_, err := n.mode.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
		go func() { n.Close(); close(closed) }()
		<-n.member.Life.Done()
		select { // The verdict is the same in both cases.
		case <-closed:
		case <-time.After(100 * time.Millisecond): // a goroutine of the member waits for the catalog
		}
		return catalog.CreateLog("", "b", nil, DefaultPartitionLimit)(c)
	})
	<-closed
	requireReason(t, reason.UnknownOutcome, err)
}
