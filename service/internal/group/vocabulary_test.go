package group

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/internal/outline"
)

const (
	session   = 10 * time.Second
	rebalance = 30 * time.Second
)

// disk is an engine whose writes first call a hook, which may block or fail.
type disk struct {
	*engine.Engine
	clustered bool

	mu     sync.Mutex
	leader engine.Leader // of the meta log
	hook   func(write, group string) error
	ended  chan struct{} // closed at the end of the test, so that a failed test does not hang
}

func (d *disk) Clustered() bool { return d.clustered }

func (d *disk) Coordinator() engine.Leader {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leader
}

func (d *disk) Barrier(context.Context) error { return d.before("barrier", "g") }

func (d *disk) Outline() *outline.Logs { return engine.Outline(d.Engine) }

func (d *disk) before(write, group string) error {
	d.mu.Lock()
	hook := d.hook
	d.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(write, group)
}

func (d *disk) setHook(hook func(write, group string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hook = hook
}

type hookedTenant struct {
	*disk
	tenant engine.Tenant
}

func (d *disk) For(principal string) tenant {
	return hookedTenant{d, engine.TenantOf(d.Engine, principal)}
}

func (d hookedTenant) SetMembership(group string, m *pb.Membership) error {
	if err := d.before("save", group); err != nil {
		return err
	}
	return d.tenant.SetMembership(group, m)
}

// ChangeMembers also calls the hook afterwards, so that a save can fail with an unknown outcome.
func (d hookedTenant) ChangeMembers(c *pb.MembersChange) error {
	if err := d.before("save", c.Group); err != nil {
		return err
	}
	if err := d.tenant.ChangeMembers(c); err != nil {
		return err
	}
	return d.before("saved", c.Group)
}

func (d hookedTenant) CommitOffsets(group string, offsets []*pb.GroupOffset) error {
	if err := d.before("commit", group); err != nil {
		return err
	}
	return d.tenant.CommitOffsets(group, offsets)
}

// stall blocks one kind of write of group "g", until resume gives the result of all of them.
func (d *disk) stall(write string) (resume func(error)) {
	var result error
	resumed := make(chan struct{})
	d.setHook(func(w, group string) error {
		if w != write || group != "g" {
			return nil
		}
		select {
		case <-resumed:
			return result
		case <-d.ended:
			return nil
		}
	})
	return func(err error) {
		d.setHook(nil)
		result = err
		close(resumed)
		synctest.Wait()
	}
}

// rig is a coordinator in a bubble, with the logs "a" and "b" of two partitions each.
type rig struct {
	*Coordinator
	t      *testing.T
	disk   *disk
	config Config // of the next restart
}

func run(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		e, err := engine.Open(engine.Options{Memory: 64 << 20, MaintainEvery: 1000 * time.Hour})
		require.NoError(t, err)
		defer e.Close()
		for _, log := range []string{"a", "b"} {
			_, err = e.CreateLog(log, &pb.LogConfig{Partitions: 2})
			require.NoError(t, err)
		}
		r := &rig{t: t, disk: &disk{Engine: e, leader: e.Coordinator(), ended: make(chan struct{})}}
		r.Coordinator = start(r.disk, r.config, defaultLimits)
		defer func() { r.Close() }()
		defer close(r.disk.ended)
		test(t, r)
	})
}

func (r *rig) restart() {
	r.Close()
	r.Coordinator = start(r.disk, r.config, r.limits)
}

// pass lets time pass, while the consumers send a heartbeat each second.
func (r *rig) pass(d time.Duration, alive ...*consumer) {
	for ; d > 0; d -= time.Second {
		for _, c := range alive {
			c.heartbeat()
		}
		time.Sleep(min(d, time.Second))
		synctest.Wait()
	}
}

// is checks the state and the members of group "g".
func (r *rig) is(state string, members ...*consumer) {
	r.t.Helper()
	v, err := r.View("g")
	require.NoError(r.t, err)
	var want, got []string
	for _, c := range members {
		want = append(want, c.id)
	}
	for _, m := range v.Membership.Members {
		got = append(got, m.Member.Id)
	}
	require.Equal(r.t, state, v.State)
	require.Equal(r.t, want, got)
}

func (r *rig) views() []View {
	views, err := r.Views()
	require.NoError(r.t, err)
	return views
}

func (r *rig) has(want *kerr.Error, code int16) {
	r.t.Helper()
	require.Equal(r.t, want, kerr.TypedErrorForCode(code))
}

// settle takes the consumers through a rebalance. The first one must become the leader.
func (r *rig) settle(consumers ...*consumer) {
	r.t.Helper()
	var joins []call[*kmsg.JoinGroupResponse]
	for i := range consumers { // a newcomer starts the rebalance for the others
		if c := consumers[i]; c.id == "" {
			joins = append(joins, c.join())
		}
	}
	for _, c := range consumers {
		if !c.joining {
			joins = append(joins, c.join())
		}
	}
	r.pass(InitialDelay)
	for _, join := range joins {
		r.has(nil, join.answer().ErrorCode)
	}
	r.has(nil, consumers[0].sync(consumers...).answer().ErrorCode)
	for _, c := range consumers[1:] {
		r.has(nil, c.sync().answer().ErrorCode)
	}
}

// stable returns the two members of a stable group. The first one leads.
func (r *rig) stable(a, b *consumer) (_, _ *consumer) {
	r.t.Helper()
	r.settle(a, b)
	r.is(Stable, a, b)
	return a, b
}

// call is a request that may block.
type call[T any] struct {
	t    *testing.T
	done chan T
	then func(T)
}

func begin[T any](t *testing.T, request func() T, then func(T)) call[T] {
	c := call[T]{t, make(chan T, 1), then}
	go func() { c.done <- request() }()
	synctest.Wait()
	return c
}

func (c call[T]) waits() call[T] {
	c.t.Helper()
	synctest.Wait()
	require.Empty(c.t, c.done, "the request has its answer")
	return c
}

func (c call[T]) answer() T {
	c.t.Helper()
	synctest.Wait()
	require.Len(c.t, c.done, 1, "the request still waits")
	result := <-c.done
	if c.then != nil {
		c.then(result)
	}
	return result
}

// consumer is a client that the test drives by hand.
type consumer struct {
	r          *rig
	ctx        context.Context
	req        kmsg.JoinGroupRequest
	id         string
	generation int32
	joining    bool
	principal  string
}

// consumer returns a dynamic consumer of group "g" that reads log "a".
func (r *rig) consumer(protocols ...string) *consumer {
	c := &consumer{r: r, ctx: context.Background(), req: kmsg.JoinGroupRequest{
		Version: 9, Group: "g", ProtocolType: payload.ProtocolType,
		SessionTimeoutMillis: int32(session.Milliseconds()), RebalanceTimeoutMillis: int32(rebalance.Milliseconds()),
	}}
	if len(protocols) == 0 {
		protocols = []string{"range"}
	}
	for _, name := range protocols {
		c.req.Protocols = append(c.req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: subscription(name, "a")})
	}
	return c
}

func (r *rig) static(instance string, protocols ...string) *consumer {
	c := r.consumer(protocols...)
	c.req.InstanceID = &instance
	return c
}

func subscription(userData string, topics ...string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Version: 3, Topics: topics, UserData: []byte(userData)}).AppendTo(nil)
}

// send sends one JoinGroup.
func (c *consumer) send() call[*kmsg.JoinGroupResponse] {
	req, coordinator, ctx := c.req, c.r.Coordinator, c.ctx
	req.MemberID, c.joining = c.id, true
	return begin(c.r.t, func() *kmsg.JoinGroupResponse { return coordinator.Join(ctx, Client{"test", "::1", c.principal}, &req) },
		func(resp *kmsg.JoinGroupResponse) {
			c.id, c.joining = resp.MemberID, false
			if resp.ErrorCode == 0 {
				c.generation = resp.Generation
			}
		})
}

// join gets an id if the consumer needs one, and then joins.
func (c *consumer) join() call[*kmsg.JoinGroupResponse] {
	c.r.t.Helper()
	if c.id == "" && c.req.InstanceID == nil && c.req.Version >= 4 {
		c.r.has(kerr.MemberIDRequired, c.send().answer().ErrorCode)
	}
	return c.send()
}

// sync sends a SyncGroup that assigns each of the members its own id.
func (c *consumer) sync(members ...*consumer) call[*kmsg.SyncGroupResponse] {
	req := c.syncRequest()
	for _, m := range members {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.id, MemberAssignment: []byte(m.id)})
	}
	return c.sendSync(req)
}

func (c *consumer) syncRequest() *kmsg.SyncGroupRequest {
	return &kmsg.SyncGroupRequest{Version: 5, Group: c.req.Group, Generation: c.generation, MemberID: c.id, InstanceID: c.req.InstanceID}
}

func (c *consumer) sendSync(req *kmsg.SyncGroupRequest) call[*kmsg.SyncGroupResponse] {
	coordinator, ctx := c.r.Coordinator, c.ctx
	return begin(c.r.t, func() *kmsg.SyncGroupResponse { return coordinator.Sync(ctx, req) }, nil)
}

func (c *consumer) heartbeat() int16 {
	return c.r.Heartbeat(&kmsg.HeartbeatRequest{Group: c.req.Group, Generation: c.generation, MemberID: c.id, InstanceID: c.req.InstanceID}).ErrorCode
}

func (c *consumer) leave() int16 {
	defer synctest.Wait()
	return c.r.Leave(&kmsg.LeaveGroupRequest{Group: c.req.Group, MemberID: c.id}).ErrorCode
}

func (c *consumer) commit(offset uint64) call[error] {
	caller, coordinator := Caller{c.req.Group, c.generation, c.id, c.req.InstanceID}, c.r.Coordinator
	return begin(c.r.t, func() error { return coordinator.CommitAs(c.principal, Committer{Caller: caller}, at("a", offset)) }, nil)
}

// at returns an offset for partition 0.
func at(log string, offset uint64) []*pb.GroupOffset {
	return []*pb.GroupOffset{{Log: log, Offset: offset}}
}
