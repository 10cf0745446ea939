package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/group/payload"
)

// A crowd has modern and classic members that join, leave, crash, lose answers and revoke late. Its saves stall and
// fail, its coordinator changes, and its logs grow. No running member is slow enough to be removed. So no two of
// them may ever read the same partition, and no modern one may be fenced or have a commit refused.
type crowd struct {
	*rig
	*rand.Rand
	members []crowdMember
	joined  int
	lossy   bool
	resume  func(error) // of the stalled saves, or nil
}

// A crowdMember has at most one request in flight. Each step sends one, or takes its answer.
type crowdMember interface {
	step()
	stop(politely bool)
	partitions() assign.Partitions // that it reads
	subscribes(log string) bool
}

func TestNoPartitionHasTwoOwners(t *testing.T) {
	for seed := range scale.Pick(t, 20, 100, 500, 10_000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				c := &crowd{rig: r, Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
				for range 3 {
					c.storm()
					c.calm()
				}
			})
		})
	}
}

// storm takes less time than any timeout of a member.
func (c *crowd) storm() {
	c.lossy = true
	for began, n := time.Now(), 0; n < 200 && time.Since(began) < rebalance/2; n++ {
		switch kind := c.IntN(40); {
		case kind < 3 && len(c.members) < 5 || len(c.members) == 0:
			c.add()
		case kind == 3:
			c.remove()
		case kind == 4:
			c.troubleSaves()
		case kind == 5:
			c.changeCoordinator()
		case kind == 6:
			c.grow()
		case kind < 10:
			c.live(saveAfter)
		default:
			c.members[c.IntN(len(c.members))].step()
		}
		c.checkOwners()
	}
}

// calm lets the crashed members expire. Each partition that a member wants must then have a reader.
func (c *crowd) calm() {
	c.lossy = false
	c.healSaves()
	const tick = 5 * time.Second
	for range (DefaultSession + 2*rebalance) / tick {
		for range 4 {
			for _, m := range c.members {
				m.step()
				c.checkOwners()
			}
		}
		c.live(tick)
	}
	if len(c.members) == 0 {
		require.Empty(c.t, c.groups)
		require.Zero(c.t, c.size)
		return
	}
	v, owners := c.view(), c.checkOwners()
	require.Equal(c.t, Stable, v.State)
	require.Len(c.t, v.Membership.Members, len(c.members))
	for _, log := range c.disk.Outline().All() {
		wanted := slices.ContainsFunc(c.members, func(m crowdMember) bool { return m.subscribes(log.Name) })
		for i := range log.Partitions {
			owner := owners[assign.Partition{Log: log.ID, Index: i}]
			require.Equal(c.t, wanted, owner != nil && owner.subscribes(log.Name), "partition %d of %s", i, log.Name)
		}
	}
}

func (c *crowd) checkOwners() map[assign.Partition]crowdMember {
	owners := map[assign.Partition]crowdMember{}
	for _, m := range c.members {
		for _, p := range m.partitions() {
			if owners[p] != nil {
				c.t.Fatalf("%v has two owners", c.namesOf(assign.Partitions{p}))
			}
			owners[p] = m
		}
	}
	return owners
}

func (c *crowd) add() {
	c.joined++
	if c.IntN(3) == 0 {
		c.members = append(c.members, &classicInCrowd{c: c, consumer: c.consumer(), isEager: c.IntN(2) == 0, mustJoin: true})
		return
	}
	m := &modernInCrowd{c: c, reader: c.reader(fmt.Sprint("m", c.joined))}
	if c.IntN(3) == 0 {
		m.instance = fmt.Sprint("i", c.joined)
	}
	m.resubscribe()
	c.members = append(c.members, m)
}

func (c *crowd) remove() {
	i := c.IntN(len(c.members))
	old := c.members[i]
	c.members = slices.Delete(c.members, i, i+1)
	old.stop(c.IntN(4) > 0)
	if m, isModern := old.(*modernInCrowd); isModern && m.instance != "" {
		next := &modernInCrowd{c: c, reader: c.staticReader(m.id+"'", m.instance)}
		c.members = append(c.members, next)
	}
}

func (c *crowd) troubleSaves() {
	c.healSaves()
	switch c.IntN(5) {
	case 0:
		c.disk.fail("save", errDisk)
	case 1:
		c.disk.fail("saved", errDisk)
	case 2:
		c.resume = c.disk.stall("save")
	}
}

func (c *crowd) healSaves() {
	if c.resume != nil {
		c.resume([]error{nil, errDisk}[c.IntN(2)])
		c.resume = nil
	}
	c.disk.setHook(nil)
}

func (c *crowd) changeCoordinator() {
	c.loseLead()
	c.Err()
	c.healSaves()
	synctest.Wait()
	c.takeLead()
}

// grow leaves log "a" alone, since a classic group would not notice.
func (c *crowd) grow() {
	name := []string{"b", "c"}[c.IntN(2)]
	c.setPartitions(name, uint32(c.disk.Outline().ByName(name).Partitions+1))
}

// arrives reports whether an answer reaches its member.
func (c *crowd) arrives() bool { return !c.lossy || c.IntN(8) > 0 }

// modernInCrowd sends only the fields that have changed, and all of them after an error, as real clients do.
type modernInCrowd struct {
	*reader
	c        *crowd
	inFlight *call[reply]
	isKnown  bool // the coordinator knows its subscription and its partitions
}

func (m *modernInCrowd) partitions() assign.Partitions { return m.reads }

func (m *modernInCrowd) subscribes(log string) bool {
	return slices.Contains(m.logs, log) || m.pattern != nil && *m.pattern != "" && log != "a"
}

func (m *modernInCrowd) resubscribe() {
	m.logs = [][]string{{"a"}, {"a", "b"}, {"a", "b"}, {}}[m.c.IntN(4)]
	m.pattern = new([]string{"", "", "[bc]"}[m.c.IntN(3)])
	m.assignor = new([]string{"uniform", "uniform", "range"}[m.c.IntN(3)])
	m.isKnown = false
}

func (m *modernInCrowd) step() {
	if m.inFlight != nil {
		m.receive()
		return
	}
	if m.c.lossy && m.c.IntN(20) == 0 {
		m.resubscribe()
	}
	if !slices.Equal(m.reads, m.told) && (!m.c.lossy || m.c.IntN(2) == 0) {
		m.obey()
		m.isKnown = false
	}
	h := m.brief()
	if !m.isKnown {
		h = m.full()
	}
	m.isKnown = true
	m.inFlight = new(m.lose(h))
	if m.c.lossy {
		m.commitOne()
	}
}

// commitOne commits while a heartbeat is in flight, and so perhaps with an old epoch.
func (m *modernInCrowd) commitOne() {
	for _, p := range m.reads {
		if p.Log == m.r.disk.Outline().ByName("a").ID {
			require.NoError(m.r.t, m.commitWith(m.epoch, uint32(p.Index)).answer())
			return
		}
	}
}

func (m *modernInCrowd) receive() {
	if len(m.inFlight.done) == 0 {
		return
	}
	r := m.inFlight.answer()
	m.inFlight = nil
	if !m.c.arrives() {
		m.isKnown = false
		return
	}
	m.take(r)
	m.isKnown = m.isKnown && r.err == nil && !r.Tells
	transient := []error{nil, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator, kerr.UnreleasedInstanceID}
	require.True(m.r.t, slices.ContainsFunc(transient, func(e error) bool { return errors.Is(r.err, e) }), "%s: %v", m.id, r.err)
}

func (m *modernInCrowd) stop(politely bool) {
	if politely && m.instance != "" {
		m.leave(modern.Away)
	} else if politely {
		m.leave(modern.Leaving)
	}
}

// classicInCrowd reads log "a". As a leader, it assigns cooperatively.
type classicInCrowd struct {
	*consumer
	c        *crowd
	isEager  bool
	reads    []int32
	told     []int32
	mustJoin bool
	joinCall *call[*kmsg.JoinGroupResponse]
	syncCall *call[*kmsg.SyncGroupResponse]
}

func (m *classicInCrowd) subscribes(log string) bool { return log == "a" }

func (m *classicInCrowd) partitions() (all assign.Partitions) {
	for _, index := range m.reads {
		all = append(all, assign.Partition{Log: m.r.disk.Outline().ByName("a").ID, Index: index})
	}
	return all
}

func (m *classicInCrowd) step() {
	switch {
	case m.joinCall != nil && len(m.joinCall.done) > 0:
		m.takeJoin()
	case m.syncCall != nil && len(m.syncCall.done) > 0:
		m.takeSync()
	case m.joinCall != nil || m.syncCall != nil:
	case m.mustJoin:
		if m.isEager {
			m.told = nil
		}
		m.reads = m.told
		m.req.SessionTimeoutMillis = int32(DefaultSession.Milliseconds())
		m.joinCall = new(m.owning(m.reads...).send())
	default:
		m.takeCode(m.heartbeat())
	}
}

// takeCode reports whether a request has succeeded.
func (m *classicInCrowd) takeCode(code int16) bool {
	m.mustJoin = code != 0
	if code == kerr.UnknownMemberID.Code {
		m.id = ""
	}
	if code == kerr.UnknownMemberID.Code || code == kerr.IllegalGeneration.Code {
		m.reads, m.told = nil, nil
	}
	return code == 0
}

func (m *classicInCrowd) takeJoin() {
	resp := m.joinCall.answer()
	m.joinCall = nil
	if !m.takeCode(resp.ErrorCode) {
		return
	}
	req := m.syncRequest()
	owners := map[uint32]string{}
	for _, other := range resp.Members {
		subscription, _ := payload.ReadSubscription(other.ProtocolMetadata)
		for _, index := range subscription.Owned {
			owners[index] = other.MemberID
		}
	}
	for i, other := range resp.Members {
		topic := kmsg.ConsumerMemberAssignmentTopic{Topic: "a"}
		for index := uint32(i); index < 2; index += uint32(len(resp.Members)) {
			if owners[index] == "" || owners[index] == other.MemberID {
				topic.Partitions = append(topic.Partitions, int32(index))
			}
		}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: assignment(topic)})
	}
	m.syncCall = new(m.sendSync(req))
}

func (m *classicInCrowd) takeSync() {
	resp := m.syncCall.answer()
	m.syncCall = nil
	if !m.c.arrives() {
		m.mustJoin = true
		return
	}
	if !m.takeCode(resp.ErrorCode) {
		return
	}
	m.told = nil
	for _, index := range payload.Assigned(resp.MemberAssignment) {
		m.told = append(m.told, int32(index))
	}
	m.reads = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.reads, m.told))))
	m.mustJoin = len(m.reads) > len(m.told)
}

func (m *classicInCrowd) stop(politely bool) {
	if politely {
		m.leave()
	}
}
