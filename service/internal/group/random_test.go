package group

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// storm runs clients that crash, stall, leave and lose their connections, on a disk that is slow
// and fails, with a coordinator that restarts. The leader of each generation owns one counter, which
// it reads from the committed offset and raises. If a commit were accepted from a former owner, or
// became visible too late, the counter would take a value twice.
type storm struct {
	*rig
	current atomic.Pointer[Coordinator]
	calm    atomic.Bool
	running sync.WaitGroup

	mu     sync.Mutex
	random *rand.Rand
	acked  map[uint64]bool // values of the counter; two owners may report theirs out of order
}

func (s *storm) below(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

// strikes reports whether a fault happens that has a chance of one in n.
func (s *storm) strikes(n int) bool { return !s.calm.Load() && s.below(n) == 0 }

func (s *storm) upTo(d time.Duration) time.Duration {
	return time.Duration(s.below(int(d.Milliseconds()))) * time.Millisecond
}

// connection returns the context of one request that may block.
func (s *storm) connection(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.strikes(5) {
		return context.WithTimeout(ctx, s.upTo(2*time.Second))
	}
	return context.WithCancel(ctx)
}

func TestRandomFaultsKeepTheInvariants(t *testing.T) {
	var counted uint64
	seeds := scale.Pick(t, 5, 25, 200, 10_000)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				s := &storm{rig: r, random: rand.New(rand.NewPCG(seed, 0)), acked: map[uint64]bool{}}
				s.blow()
				for value := range uint64(len(s.acked)) {
					require.True(t, s.acked[value+1], "the counter has skipped %d", value+1)
					counted++
				}
			})
		})
	}
	require.Greater(t, counted, uint64(20*seeds), "the groups have hardly worked")
}

func (s *storm) blow() {
	const clients = 5
	s.disk.setHook(func(string, string) error {
		if s.strikes(4) {
			time.Sleep(s.upTo(2 * session))
		}
		if s.strikes(10) {
			return errFull
		}
		return nil
	})
	s.current.Store(s.Coordinator)
	ctx, stop := context.WithCancel(s.t.Context())
	defer s.running.Wait()
	defer stop()
	for i := range clients {
		s.running.Go(func() {
			for ctx.Err() == nil {
				s.process(ctx, i)
			}
		})
	}
	for range 1200 {
		time.Sleep(500 * time.Millisecond)
		s.check()
		if s.strikes(200) {
			s.restart()
			s.current.Store(s.Coordinator)
		}
	}

	s.calm.Store(true)
	time.Sleep(5 * rebalance)
	v, err := s.View("g")
	require.NoError(s.t, err)
	require.Equal(s.t, Stable, v.State)
	require.Len(s.t, v.Membership.Members, clients)

	stop()
	time.Sleep(5 * rebalance)
	s.check()
	require.Empty(s.t, s.groups)
	require.Empty(s.t, s.disk.Group("g").GetMembership().GetMembers())
}

// check checks the invariants of the structures.
func (s *storm) check() {
	t, c := s.t, s.Coordinator
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.groups["g"]
	if g == nil {
		require.Zero(t, c.size)
		return
	}
	size, static := len(g.pending)*memberCost, 0
	for _, m := range g.members {
		size += sizeOf(m.state)
		require.Same(t, m, g.byID[m.id()])
		if m.instance() != "" {
			static++
			require.Same(t, m, g.byInstance[m.instance()])
		}
		require.Equal(t, m.join == nil && m.sync == nil, m.session.timer != nil, "a member either waits or can expire")
		require.True(t, m.sync == nil || g.state == CompletingRebalance)
		require.True(t, m.join == nil || g.state == PreparingRebalance || g.state == Stable && (g.saving || g.unsaved))
		require.True(t, m.supports(g.protocol) || g.state == PreparingRebalance)
	}
	require.Equal(t, []int{size, len(g.members), static}, []int{c.size, len(g.byID), len(g.byInstance)})
	require.Equal(t, g.state == Empty, len(g.members) == 0)
	require.True(t, g.state == Empty || g.state == PreparingRebalance || slices.Contains(g.members, g.leader))
	require.True(t, g.state != PreparingRebalance || g.phase.timer != nil, "a rebalance ends")
}

// process is one life of client i. It ends with a crash, a LeaveGroup, or ctx.
func (s *storm) process(ctx context.Context, i int) {
	protocols := [][]string{{"range"}, {"sticky", "range"}, {"range", "sticky"}}[s.below(3)]
	req := s.consumer(protocols...).req
	if req.Version = int16(s.below(10)); i%2 == 0 {
		req.Version, req.InstanceID = max(req.Version, 5), new(strconv.Itoa(i))
	}
	for ctx.Err() == nil && !s.strikes(20) {
		time.Sleep(s.upTo(100 * time.Millisecond))
		conn, cut := s.connection(ctx)
		joined := s.current.Load().Join(conn, Client{}, &req)
		cut()
		switch kerr.ErrorForCode(joined.ErrorCode) {
		case kerr.UnknownMemberID, kerr.FencedInstanceID:
			req.MemberID = ""
		case kerr.MemberIDRequired:
			req.MemberID = joined.MemberID
		case nil:
			req.MemberID = joined.MemberID
			caller := Caller{"g", joined.Generation, joined.MemberID, req.InstanceID}
			if share, ok := s.share(ctx, caller, joined); ok && !s.work(ctx, caller, share) {
				return
			}
		}
	}
}

// share sends a SyncGroup, and returns the assignment.
func (s *storm) share(ctx context.Context, caller Caller, joined *kmsg.JoinGroupResponse) (string, bool) {
	req := &kmsg.SyncGroupRequest{Group: "g", Generation: caller.Generation, MemberID: caller.MemberID, InstanceID: caller.InstanceID}
	for _, m := range joined.Members {
		share := fmt.Sprint("idle ", joined.Generation)
		if m.MemberID == joined.LeaderID {
			share = fmt.Sprint("owner ", joined.Generation)
		}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: []byte(share)})
	}
	conn, cut := s.connection(ctx)
	defer cut()
	resp := s.current.Load().Sync(conn, req)
	if resp.ErrorCode != 0 {
		return "", false
	}
	var role string
	var generation int32
	fmt.Sscan(string(resp.MemberAssignment), &role, &generation)
	assert.Equal(s.t, caller.Generation, generation, "the assignment is of another generation")
	assert.True(s.t, slices.ContainsFunc(s.disk.Group("g").GetMembership().GetMembers(), func(m *pb.MemberState) bool {
		return m.Member.Id == caller.MemberID
	}), "the member is not durable")
	return role, true
}

// work sends heartbeats and commits. It reports whether the client goes on to join again.
func (s *storm) work(ctx context.Context, caller Caller, role string) bool {
	var counter uint64
	for _, o := range s.disk.Group("g").GetOffsets() {
		counter = o.Offset
	}
	var committing sync.Mutex // held by the one commit in flight; heartbeats go on meanwhile
	for ctx.Err() == nil {
		if s.strikes(100) {
			time.Sleep(s.upTo(2 * session))
		}
		if role == "owner" && committing.TryLock() {
			s.running.Go(func() {
				defer committing.Unlock()
				if s.current.Load().CommitAs("", Committer{Caller: caller}, at("a", counter+1)) == nil {
					counter++
					s.acknowledge(counter)
				}
			})
		}
		time.Sleep(time.Second)
		c := s.current.Load()
		switch {
		case s.strikes(100):
			return false
		case s.strikes(100):
			c.Leave(&kmsg.LeaveGroupRequest{Group: "g", MemberID: caller.MemberID})
			return false
		}
		beat := &kmsg.HeartbeatRequest{Group: "g", Generation: caller.Generation, MemberID: caller.MemberID, InstanceID: caller.InstanceID}
		if code := c.Heartbeat(beat).ErrorCode; code != 0 && code != kerr.NotCoordinator.Code {
			return true
		}
	}
	return false
}

func (s *storm) acknowledge(counter uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	assert.False(s.t, s.acked[counter], "the counter has taken %d twice", counter)
	s.acked[counter] = true
}
