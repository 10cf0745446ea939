package etcdraft_test

import (
	cryptorand "crypto/rand"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

var (
	simFrom  = flag.Uint64("sim.from", 0, "the first seed of TestSimulation")
	simSeeds = flag.Uint64("sim.seeds", 0, "how many seeds TestSimulation runs; 0: as -scale says")
)

// The times of the simulation, in ticks.
const (
	tickTime      = 10 * time.Millisecond
	electionTicks = 10
	stormTicks    = 200
	calmTicks     = 2000 // at most, until all nodes agree again
)

// TestSimulation runs groups with the pipelined loop through a storm of faults. No two nodes may
// ever commit or apply different entries at an index, and no term may be won twice. After the storm,
// all nodes must apply every entry that any node has seen committed.
func TestSimulation(t *testing.T) {
	seeds := *simSeeds
	if seeds == 0 {
		seeds = scale.Pick[uint64](t, 16, 120, 600, 10_000)
	}
	total := tally{}
	for seed := *simFrom; seed < *simFrom+seeds; seed++ {
		for event, n := range simulate(t, seed).tally {
			total[event] += n
		}
	}
	t.Logf("%d seeds: %v", seeds, total)
	if seeds >= 16 {
		for _, event := range []string{
			"commits", "elections", "power losses", "power losses in a campaign", "replacements",
			"compactions", "installs", "partitions", "lost", "late", "duplicated",
		} {
			require.GreaterOrEqual(t, total[event], int(seeds/4), event)
		}
	}
}

func TestSimulationRepeatsItself(t *testing.T) {
	for seed := range scale.Pick[uint64](t, 2, 6, 20, 400) {
		seed *= 5 // so both kinds have their turn
		first, second := simulate(t, seed), simulate(t, seed)
		require.Equal(t, first.tally, second.tally, "seed %d", seed)
		require.Equal(t, first.states, second.states, "seed %d", seed)
	}
}

// tally counts events by their names.
type tally map[string]int

// sim is one run. One goroutine steps all nodes, and lets the others come to rest after each call
// of a storage. So the seed decides the order of all events.
type sim struct {
	*rand.Rand
	t    *testing.T
	seed uint64

	// The loop and the options of all nodes.
	kind                 kind
	appends              bool // with Append in place of Submit
	preVote, checkQuorum bool

	now        int // in ticks
	storm      bool
	nodes      []*simNode
	side       []bool                // by node: messages between the two sides are lost
	network    map[int][]*pb.Message // by the tick of their arrival
	background sync.WaitGroup

	entries map[uint64]string // the committed ones, by index
	states  map[uint64]uint64 // the checksum of all entries up to an index
	highest uint64            // of all commit indexes
	wins    map[uint64]int    // by term
	tally   tally
}

// timeouts is a crypto/rand.Reader for seeded election timeouts. Only raft reads single bytes.
type timeouts struct {
	io.Reader
	seeded *rand.Rand
}

func (r timeouts) Read(p []byte) (int, error) {
	if len(p) != 1 {
		return r.Reader.Read(p)
	}
	p[0] = byte(r.seeded.Uint32())
	return 1, nil
}

func simulate(t *testing.T, seed uint64) *sim {
	s := &sim{
		Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, network: map[int][]*pb.Message{},
		entries: map[uint64]string{}, states: map[uint64]uint64{1: 0}, wins: map[uint64]int{}, tally: tally{},
	}
	s.kind, s.appends = []kind{inLog, inSet}[seed/4%2], seed&2 != 0
	s.preVote, s.checkQuorum = s.appends || s.chance(50), s.chance(50)

	original := cryptorand.Reader
	cryptorand.Reader = timeouts{original, s.Rand}
	defer func() { cryptorand.Reader = original }()
	synctest.Test(t, func(t *testing.T) {
		s.t = t
		defer s.end()
		s.run(3 + 2*int(seed&1))
	})
	return s
}

func (s *sim) run(size int) {
	s.nodes, s.side = make([]*simNode, size), make([]bool, size)
	for i := range s.nodes {
		s.nodes[i] = s.boot(uint64(i+1), waltest.New(512))
	}
	for s.storm = true; s.now < stormTicks; {
		s.disturb()
		s.tick()
	}

	s.storm = false
	clear(s.side)
	for _, n := range s.nodes {
		n.syncTicks = 1
	}
	for goal := s.highest + 1; !s.allApplied(goal); s.tick() {
		s.require(s.now < stormTicks+calmTicks, "no progress: not all nodes apply entry %d", goal)
	}
	s.tally["commits"] = len(s.entries)
	for term, wins := range s.wins {
		s.require(wins == 1, "replicas may differ: term %d was won %d times", term, wins)
	}
}

func (s *sim) allApplied(index uint64) bool {
	for _, n := range s.nodes {
		if n.applied < index {
			return false
		}
	}
	return true
}

// end closes all storages, and names the seed after a panic of raft.
func (s *sim) end() {
	cause := recover()
	for _, n := range s.nodes {
		if n != nil {
			s.kill(n)
		}
	}
	s.background.Wait()
	s.require(cause == nil, "panic: %v\n%s", cause, debug.Stack())
}

func (s *sim) require(ok bool, format string, args ...any) {
	if !ok {
		s.t.Fatalf("seed %d, tick %d: %s", s.seed, s.now, fmt.Sprintf(format, args...))
	}
}

func (s *sim) check(err error) { s.require(err == nil, "%v", err) }

// chance is true in that many cases of a hundred.
func (s *sim) chance(percent float64) bool { return s.Float64()*100 < percent }

func (s *sim) tick() {
	s.now++
	for _, n := range s.nodes {
		n.disk.SetSyncTime(time.Duration(max(0, n.thaw-s.now)) * tickTime)
	}
	time.Sleep(tickTime)
	synctest.Wait()
	for _, m := range s.network[s.now] {
		n := s.nodes[m.GetTo()-1]
		n.inbox = append(n.inbox, m)
	}
	delete(s.network, s.now)
	for _, n := range s.nodes {
		n.turn()
	}
}

func (s *sim) send(m *pb.Message) {
	copies := 1
	switch {
	case !s.storm:
	case s.side[m.GetFrom()-1] != s.side[m.GetTo()-1], s.chance(5):
		copies = 0
		s.tally["lost"]++
	case s.chance(5):
		copies = 2
		s.tally["duplicated"]++
	}
	for range copies {
		at := s.now + 1
		if s.storm && s.chance(5) {
			at += s.IntN(3 * electionTicks)
			s.tally["late"]++
		}
		s.network[at] = append(s.network[at], proto.CloneOf(m))
	}
}

// disturb causes the faults of one tick.
func (s *sim) disturb() {
	switch {
	case s.chance(2):
		s.cutOff(s.IntN(len(s.nodes)))
	case s.chance(4):
		clear(s.side)
	}
	blackout := s.chance(0.1)
	for _, n := range s.nodes {
		if s.chance(5) {
			n.pickSyncTime(10)
		}
		if blackout || n.doom == s.now || s.chance(0.2) {
			s.losePower(n)
		}
	}
}

// cutOff parts s.nodes[i] and one more node from the others.
func (s *sim) cutOff(i int) {
	clear(s.side)
	s.side[i], s.side[(i+1+s.IntN(len(s.side)-1))%len(s.side)] = true, true
	s.tally["partitions"]++
}

// ambush aims faults at an election, where they are most dangerous. A candidate may get a slow disk.
// A new leader may reach only one follower. Both may soon lose power.
func (s *sim) ambush(n *simNode, role raft.StateType) {
	switch {
	case !s.storm:
	case role == raft.StateCandidate:
		if n.pickSyncTime(50); s.chance(15) {
			n.doom = s.now + 1 + s.IntN(electionTicks)
		}
	case role == raft.StateLeader && (n.campaigns() || s.chance(40)):
		if s.cutOff(int(n.id - 1)); s.chance(80) {
			n.doom = s.now + 3 + s.IntN(4)
		}
	}
}

func (s *sim) losePower(n *simNode) {
	if s.tally["power losses"]++; n.campaigns() {
		s.tally["power losses in a campaign"]++
	}
	state := n.disk.State()
	s.kill(n)
	image := state.Oldest()
	if s.chance(30) {
		image = state.Newest()
	}
	next := s.boot(n.id, image.Disk())
	if s.nodes[n.id-1] = next; n.doom == s.now && s.chance(85) {
		clear(s.side)
		s.check(next.raft.Campaign())
	}
}

func (s *sim) kill(n *simNode) {
	n.disk.Kill()
	s.background.Go(func() { _ = n.storage.Close() }) // it fails, since the disk is gone
}

// committed compares an entry that a node takes for committed with those of all other nodes.
func (s *sim) committed(n *simNode, e *pb.Entry) {
	got := fmt.Sprintf("%q of term %d", e.GetData(), e.GetTerm())
	want, known := s.entries[e.GetIndex()]
	s.require(!known || got == want, "replicas differ at entry %d: node %d has %s, want %s", e.GetIndex(), n.id, got, want)
	s.entries[e.GetIndex()] = got
}

// reached compares the state of a node with that of all other nodes at the same index.
func (s *sim) reached(n *simNode) {
	want, known := s.states[n.applied]
	s.require(!known || n.state == want, "replicas differ in the state at %d: node %d has %x, want %x", n.applied, n.id, n.state, want)
	s.states[n.applied] = n.state
}

// quiet is a raft.Logger that only panics.
type quiet struct{ raft.Logger }

func (quiet) Debugf(string, ...any)     {}
func (quiet) Infof(string, ...any)      {}
func (quiet) Warningf(string, ...any)   {}
func (quiet) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
