package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/group/payload"
)

// reader is a modern member of group "g" that the test drives by hand.
type reader struct {
	r                              *rig
	id, instance, principal, group string
	logs                           []string
	pattern, assignor              *string

	epoch int32
	told  assign.Partitions // its last assignment
	reads assign.Partitions // it takes a partition at once, and gives it up only in obey
}

// reader returns a member that subscribes to log "a".
func (r *rig) reader(id string) *reader {
	return &reader{r: r, id: id, group: "g", logs: []string{"a"}}
}

func (r *rig) staticReader(id, instance string) *reader {
	c := r.reader(id)
	c.instance = instance
	return c
}

type reply struct {
	modern.Answer
	err error
}

// full returns a heartbeat with all fields.
func (c *reader) full() *modern.Heartbeat {
	h := c.brief()
	h.Member.InstanceId = c.instance
	h.RebalanceTimeoutMs = new(int32(rebalance.Milliseconds()))
	h.Logs, h.Pattern, h.Assignor = c.logs, c.pattern, c.assignor
	h.Report = modern.Report{Given: true, Owned: c.reads}
	return h
}

// brief returns a heartbeat that says that nothing has changed.
func (c *reader) brief() *modern.Heartbeat {
	return &modern.Heartbeat{Member: &pb.GroupMember{Id: c.id, Host: "::1"}, Principal: c.principal, Epoch: c.epoch}
}

// lose sends a heartbeat whose answer the member never sees.
func (c *reader) lose(h *modern.Heartbeat) call[reply] {
	coordinator := c.r.Coordinator
	return begin(c.r.t, func() (r reply) {
		r.Answer, r.err = coordinator.ConsumerHeartbeat(context.Background(), c.group, h)
		return r
	}, nil)
}

func (c *reader) send(h *modern.Heartbeat) call[reply] {
	sent := c.lose(h)
	sent.then = c.take
	return sent
}

func (c *reader) take(r reply) {
	if r.err != nil {
		return
	}
	c.epoch = r.Epoch
	if r.Tells {
		c.told = r.Assigned
		c.reads = c.reads.With(c.told)
	}
}

// beat sends a full heartbeat, which must succeed at once.
func (c *reader) beat() *reader {
	c.r.t.Helper()
	require.NoError(c.r.t, c.send(c.full()).answer().err)
	return c
}

func (c *reader) gets(want *kerr.Error) {
	c.r.t.Helper()
	require.ErrorIs(c.r.t, c.send(c.full()).answer().err, want)
}

// obey gives up the partitions that the last assignment lacks.
func (c *reader) obey() *reader {
	c.reads = c.told
	return c
}

// forget is what a client does after it is fenced.
func (c *reader) forget() *reader {
	c.epoch, c.told, c.reads = modern.Joining, nil, nil
	return c
}

func (c *reader) leave(epoch int32) call[reply] {
	h := c.forget().brief()
	h.Epoch = epoch
	return c.lose(h)
}

func (c *reader) commitWith(epoch int32, partition uint32) call[error] {
	sender, coordinator := Committer{Caller{Group: c.group, Generation: epoch, MemberID: c.id}, 9}, c.r.Coordinator
	offsets := []*pb.GroupOffset{{Log: "a", Partition: partition, Offset: 1}}
	return begin(c.r.t, func() error { return coordinator.CommitAs(c.principal, sender, offsets) }, nil)
}

// has checks the member's last assignment, such as "a0 a1".
func (c *reader) has(want string) {
	c.r.t.Helper()
	require.Equal(c.r.t, want, strings.Join(c.r.namesOf(c.told), " "), "the partitions of %s", c.id)
}

func (r *rig) namesOf(partitions assign.Partitions) (names []string) {
	for _, p := range partitions {
		names = append(names, fmt.Sprint(r.disk.Outline().ByID(p.Log).Name, p.Index))
	}
	slices.Sort(names)
	return names
}

// agree lets the members follow their assignments until the group is stable.
func (r *rig) agree(members ...*reader) {
	r.t.Helper()
	for range 4 {
		for _, c := range members {
			c.obey().beat()
		}
	}
	require.Equal(r.t, modern.Stable, r.view().State)
}

// pair returns a stable group in which x has a0, and y has a1.
func (r *rig) pair(x, y *reader) (_, _ *reader) {
	r.t.Helper()
	r.agree(x)
	r.agree(x, y)
	x.has("a0")
	y.has("a1")
	return x, y
}

// handover returns a group in which x reads a0 and a1, and knows that it must give up a1. y waits for it.
func (r *rig) handover() (x, y *reader) {
	r.t.Helper()
	x, y = r.reader("x").beat(), r.reader("y").beat()
	x.beat().has("a0")
	y.beat().has("")
	return x, y
}

// live lets time pass, while the members send a heartbeat each second. They give up no partition.
func (r *rig) live(d time.Duration, members ...*reader) {
	r.t.Helper()
	for ; d > 0; d -= time.Second {
		for _, c := range members {
			c.beat()
		}
		time.Sleep(time.Second)
		synctest.Wait()
	}
}

func (r *rig) view() View {
	r.t.Helper()
	v, err := r.View("g")
	require.NoError(r.t, err)
	return v
}

func (r *rig) memberIDs() (ids []string) {
	for _, m := range r.view().Membership.Members {
		ids = append(ids, m.Member.Id)
	}
	return ids
}

func (r *rig) setPartitions(log string, n uint32) {
	r.t.Helper()
	change := r.disk.UpdateLog
	if _, err := r.disk.Log(log); err != nil {
		change = r.disk.CreateLog
	}
	_, err := change(log, &pb.LogConfig{Partitions: n})
	require.NoError(r.t, err)
}

// owning makes a classic consumer of log "a" cooperative: its next JoinGroup says that it goes on reading these partitions.
func (c *consumer) owning(partitions ...int32) *consumer {
	metadata := kmsg.ConsumerMemberMetadata{
		Version: 3, Topics: []string{"a"},
		OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: partitions}},
	}
	c.req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata.AppendTo(nil)}}
	return c
}

// lead makes the consumer the only member of a classic group, with these partitions of log "a".
func (c *consumer) lead(partitions ...int32) *consumer {
	c.r.t.Helper()
	join := c.join()
	c.r.pass(InitialDelay)
	c.r.has(nil, join.answer().ErrorCode)
	req := c.syncRequest()
	given := assignment(kmsg.ConsumerMemberAssignmentTopic{Topic: "a", Partitions: partitions})
	req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: c.id, MemberAssignment: given}}
	c.r.has(nil, c.sendSync(req).answer().ErrorCode)
	return c
}

// rejoins takes a classic member of a modern group through JoinGroup and SyncGroup, and checks its assignment.
func (c *consumer) rejoins(want string) {
	c.r.t.Helper()
	joined := c.join().answer()
	c.r.has(nil, joined.ErrorCode)
	require.Empty(c.r.t, joined.LeaderID)
	synced := c.sync().answer()
	c.r.has(nil, synced.ErrorCode)
	var names []string
	for log, n := range payload.Assigned(synced.MemberAssignment) {
		names = append(names, fmt.Sprint(log, n))
	}
	require.Equal(c.r.t, want, strings.Join(names, " "))
}
