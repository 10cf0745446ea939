//go:build unix

package engine

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests print the costs of a large cluster. Without -scale long, the cluster is tiny.
//
//	go test ./internal/engine -run CostsOf -v -scale long

var (
	costMembers    = flag.Int("members", MemberLimit, "of TestCostsOfACluster, with -scale long")
	costPartitions = flag.Int("partitions", 2000, "of TestCostsOfACluster, with -scale long")
)

// cpuOf returns the CPU time of the process during f. Neither a bubble nor a busy machine distorts it much.
func cpuOf(f func()) time.Duration {
	var before, after syscall.Rusage
	runtime.GC()
	syscall.Getrusage(syscall.RUSAGE_SELF, &before)
	f()
	syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}

// heapOf returns the bytes that f adds to the heap.
func heapOf(f func()) int {
	heap := func() int {
		var s runtime.MemStats
		runtime.GC()
		runtime.GC() // for sync.Pool
		runtime.ReadMemStats(&s)
		return int(s.HeapAlloc)
	}
	before := heap()
	f()
	return heap() - before
}

// traffic is what all members have sent. The bytes are those of package cluster, without TCP and TLS.
type traffic struct{ packets, messages, calls, bytes, hello atomic.Int64 }

// tollgate is a link that counts.
type tollgate struct {
	link
	sent   *atomic.Pointer[traffic]
	hellos *sync.Map // by receiver: a connection carries a hello only when it changes
}

const frameHeader = 9 // bytes

func (m tollgate) Send(to *pb.Peer, p Packet) {
	sent, size := m.sent.Load(), frameHeader
	if last, _ := m.hellos.Swap(to.Id, p.Hello); last != p.Hello {
		size += frameHeader + proto.Size(p.Hello)
	}
	for _, message := range p.Messages {
		size += proto.Size(message.Message)
	}
	sent.packets.Add(1)
	sent.messages.Add(int64(len(p.Messages)))
	sent.bytes.Add(int64(size))
	m.link.Send(to, p)
}

func (m tollgate) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	response, err := m.link.Call(ctx, to, req)
	sent := m.sent.Load()
	sent.calls.Add(1)
	sent.bytes.Add(int64(2*frameHeader + proto.Size(req) + proto.Size(response)))
	if m.from == "member-0" {
		sent.hello.Store(int64(proto.Size(req.Hello)))
	}
	return response, err
}

// TestCostsOfACluster runs real engines on simulated disks, all in this process.
func TestCostsOfACluster(t *testing.T) {
	members, partitions, period := 5, 8, time.Second
	if scale.Of(t) == scale.Long {
		members, partitions, period = *costMembers, *costPartitions, 10*time.Second
	}
	synctest.Test(t, func(t *testing.T) {
		f, sent := newFleet(t), new(atomic.Pointer[traffic])
		sent.Store(new(traffic))
		first := func() *node { return f.nodes[0] }
		add := func() {
			i := len(f.nodes)
			n := &node{fleet: f, name: fmt.Sprint("member-", i)}
			n.rig = &rig{t: t, disk: waltest.New(512), options: Options{Dir: "data", Name: n.name, PartitionLimit: MaxPartitionLimit, Cluster: &Cluster{
				Network: tollgate{link{f, n.name}, sent, new(sync.Map)}, PeerAddress: n.name, ClientAddress: "http://" + n.name, Bootstrap: i == 0,
			}}}
			n.start()
			if f.nodes = append(f.nodes, n); i > 0 {
				require.NoError(t, first().AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.name}))
			}
		}
		settle := func() {
			f.await("the cluster to settle", func() bool {
				time.Sleep(time.Second)
				s := first().Status(ctx)
				return s.Leaderless == 0 && !slices.ContainsFunc(s.Members, func(m *pb.Member) bool { return !m.Live || !m.Settled || m.Behind || m.LagEntries > 0 })
			})
		}
		measure := func(title string, divisor float64, work func()) (hello int64) {
			s := new(traffic)
			sent.Store(s)
			cpu := cpuOf(func() { work(); synctest.Wait() })
			each := func(n *atomic.Int64) float64 { return float64(n.Load()) / divisor }
			t.Logf("%s: %.1f packets, %.1f messages, %.1f calls, %.0f bytes, %.2f ms of CPU",
				title, each(&s.packets), each(&s.messages), each(&s.calls), each(&s.bytes), 1000*cpu.Seconds()/divisor)
			return s.hello.Load()
		}
		rest := func(partitions int) (hello int64) {
			return measure(fmt.Sprintf("at rest with %d members and %d partitions, for each member and second", len(f.nodes), partitions),
				float64(len(f.nodes))*period.Seconds(), func() { time.Sleep(period) })
		}

		for range members - 2 {
			add()
		}
		settle()
		bare := heapOf(func() { add(); settle() })
		time.Sleep(period)
		empty := rest(0)
		config := factor(uint32(partitions), 3)
		config.SegmentBytes = small().SegmentBytes
		all := heapOf(func() {
			_, err := first().CreateLog("a", config)
			require.NoError(t, err)
			settle()
		})
		remote := (heapOf(func() { add(); settle() }) - bare) / partitions // The last member gets no replica.
		t.Logf("heap, with the simulated disk: %d bytes for each partition on each member, with the catalog, and %d more for a replica",
			remote, (all/partitions-remote*(members-1))/3)
		time.Sleep(period) // for the groups to fall asleep, and the audits to slow down
		full := rest(partitions)
		t.Logf("a hello: %d bytes without partitions, %d with them", empty, full)
		measure("a status, for all members together", 1, func() { require.Len(t, first().Status(ctx).Members, members) })

		const commands = 20
		log, err := first().Log("a")
		require.NoError(t, err)
		order := log.Replicas()[0].Members
		measure("a command that changes one placement, for each member", float64(commands*members), func() {
			for range commands {
				order[1], order[2] = order[2], order[1]
				results, err := PlacementOf(first().Engine).Assign(ctx, []Assignment{{Log: "a", Members: order}})
				require.NoError(t, err)
				require.NoError(t, results[0])
				synctest.Wait()
			}
		})
	})
}

// TestCostsOfTheCatalog goes past MaxPartitionLimit, which the catalog alone does not need.
func TestCostsOfTheCatalog(t *testing.T) {
	few := []int{300}
	for _, partitions := range scale.Pick(t, few, few, few, []int{DefaultPartitionLimit, MaxPartitionLimit, 100_000}) {
		state, roster := catalog.New(0), new(pb.Roster)
		commit := func(plan catalog.Plan) (size int, planning, applying time.Duration) {
			var command *pb.Command
			var err error
			planning = cpuOf(func() { command, _, err = state.Plan(plan) })
			require.NoError(t, err)
			require.NotNil(t, command)
			command.Version, command.Nonce = state.View().Version, catalog.RandomID()
			payload, err := catalog.Encode(command)
			require.NoError(t, err)
			applying = cpuOf(func() {
				_, _, err = state.Apply(0, entry.Entry{Header: entry.Header{Kind: entry.KindCommand}, Payload: payload})
			})
			require.NoError(t, err)
			return len(payload), planning, applying
		}
		edit := func(title string, change func(*moves.Editor)) {
			size, planning, applying := commit(func(c *catalog.Catalog) (*pb.Command, error) {
				e := c.Edit(func(uint64) bool { return true }, moves.Census{})
				change(e)
				return e.Command(), nil
			})
			t.Logf("  %s: %d bytes, %v to plan, %v to apply", title, size, planning, applying)
		}
		grow := func(members int) {
			for id := len(roster.Members) + 1; id <= members; id++ {
				roster.Members = append(roster.Members, &pb.Peer{Id: uint64(id), Name: fmt.Sprint("member-", id), Rack: fmt.Sprint("rack-", id%5)})
			}
			commit(func(*catalog.Catalog) (*pb.Command, error) { return rosters.NextVersion(roster), nil })
		}

		t.Logf("%d partitions with 3 replicas, on %d members in 5 racks", partitions, MemberLimit-1)
		grow(MemberLimit - 1)
		heap := heapOf(func() {
			for left := partitions; left > 0; left -= MaxPartitionLimit {
				n := min(left, MaxPartitionLimit)
				size, planning, applying := commit(func(c *catalog.Catalog) (*pb.Command, error) {
					command, err := catalog.CreateLog("", fmt.Sprint("log", left), factor(uint32(n), 3), partitions)(c)
					require.NoError(t, err)
					e := c.Edit(func(uint64) bool { return true }, moves.Census{})
					require.NoError(t, e.PlaceLog(command.GetCreateLog(), nil, nil))
					return command, c.Logs.CheckSize(command.GetCreateLog())
				})
				t.Logf("  the command for a log of %d: %d bytes, %v to plan, %v to apply", n, size, planning, applying)
			}
		})
		snapshot, _ := state.Snapshot()
		t.Logf("  the catalog: %d bytes of heap, %d in a snapshot", heap, proto.Size(snapshot))

		grow(MemberLimit)
		edit("a rebalance after one more member", func(e *moves.Editor) { e.Rebalance() })
		copies, hello := 0, &peerpb.Hello{Leads: new(peerpb.Leads)}
		for s := range state.View().Slots {
			r := s.Replicas(roster)
			if copies += len(r.Adding); r.Members[0] == 1 {
				hello.Leads.Groups, hello.Leads.Terms = append(hello.Leads.Groups, s.Group()), append(hello.Leads.Terms, 2)
			}
		}
		least := 3 * partitions / MemberLimit
		require.LessOrEqual(t, 10*copies, 12*least)
		t.Logf("  it copies %d replicas, and the least is %d. The leaders add %d bytes to a hello", copies, least, proto.Size(hello))
		edit("the command that begins the next moves", func(e *moves.Editor) {
			e.Advance(nil, func(logs.Slot) bool { return true })
		})
	}
}
