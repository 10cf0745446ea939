package catalog

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	MaxGroupName      = 255  // bytes
	MaxOffsetMetadata = 4096 // bytes

	// fullBatch is the size at which an append to the meta log takes no more commands. With the last
	// command, the append still stays below the limit for a record of the meta log.
	fullBatch = 1 << 20 // bytes
)

func CheckGroupName(name string) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if name == "" || len(name) > MaxGroupName || !utf8.ValidString(name) || strings.ContainsFunc(name, unprintable) {
		return reason.New(reason.Invalid, "%.60q is not the name of a group: want 1 to %d bytes of printable UTF-8", name, MaxGroupName)
	}
	return nil
}

func (m *State) Groups() []*pb.GroupState {
	all := m.groups.all()
	slices.SortFunc(all, func(a, b *pb.GroupState) int { return cmp.Compare(a.Group, b.Group) })
	return all
}

func (m *State) Group(name string) *pb.GroupState { return m.groups.get(name) }

// A GroupChange is a command that waits for its sync.
type GroupChange struct {
	group   string
	command *pb.Command
	payload []byte            // the command, encoded
	logs    map[string]uint64 // these logs must still have these ids
	idle    *time.Duration    // the group must be idle for that long
	epoch   uint64            // of the coordinator that has asked for it
	done    chan error
}

// For notes the principal that asks for the change, and returns c.
func (c *GroupChange) For(principal string) *GroupChange {
	c.command.Principal = principal
	return c
}

// CommitOffsets returns the change that stores offsets of existing partitions.
func (m *State) CommitOffsets(group string, offsets []*pb.GroupOffset) (*GroupChange, error) {
	logs := map[string]uint64{}
	var kept []*pb.GroupOffset
	for _, o := range offsets {
		log := m.Find(o.GetLog())
		if log == nil {
			return nil, NoSuchLog(o.GetLog())
		} else if o.Partition >= log.Config.Partitions {
			return nil, NoSuchPartition(log.Log, log.Config, o.Partition)
		}
		metadata := reason.Text(o.Metadata)
		if size := len(metadata); size > MaxOffsetMetadata {
			return nil, reason.New(reason.TooLarge, "log %s, partition %d: the metadata of the offset has %d bytes, and the limit is %d",
				log.Log, o.Partition, size, MaxOffsetMetadata).WithExpected(MaxOffsetMetadata, uint64(size))
		}
		logs[log.Log] = cmp.Or(logs[log.Log], log.LogId)
		kept = append(kept, &pb.GroupOffset{Log: log.Log, Partition: o.Partition, Offset: o.Offset, Metadata: metadata, LeaderEpoch: o.LeaderEpoch, Negative: o.Negative})
	}
	commit := &pb.CommitOffsetsRequest{Group: group, Offsets: lastOfEach(kept)}
	return &GroupChange{group: group, command: &pb.Command{Command: &pb.Command_CommitOffsets{CommitOffsets: commit}}, logs: logs}, nil
}

// DeleteOffsets returns the change that drops offsets. It skips unknown partitions.
func (m *State) DeleteOffsets(group string, offsets []*pb.GroupOffset) *GroupChange {
	var known []*pb.GroupOffset
	for _, o := range offsets {
		if log := m.Find(o.GetLog()); log != nil && o.Partition < log.Config.Partitions {
			known = append(known, &pb.GroupOffset{Log: log.Log, Partition: o.Partition})
		}
	}
	drop := &pb.CommitOffsetsRequest{Group: group, Offsets: lastOfEach(known)}
	return &GroupChange{group: group, command: &pb.Command{Command: &pb.Command_DeleteOffsets{DeleteOffsets: drop}}}
}

func SetMembership(group string, m *pb.Membership) *GroupChange {
	state := &pb.GroupState{Group: group, Membership: m}
	return &GroupChange{group: group, command: &pb.Command{Command: &pb.Command_SetMembership{SetMembership: state}}}
}

// DeleteGroup returns the change that drops a group. Unless idle is nil, the group must be idle for that long.
func DeleteGroup(name string, idle *time.Duration) *GroupChange {
	drop := &pb.DeleteGroupRequest{Group: name}
	return &GroupChange{group: name, command: &pb.Command{Command: &pb.Command_DeleteGroup{DeleteGroup: drop}}, idle: idle}
}

// IsIdle reports whether a group has had no member and no commit for that long.
func IsIdle(g *pb.GroupState, idle time.Duration) bool {
	return !hasMembers(g) && time.Since(time.UnixMilli(g.UsedMs)) >= idle
}

// ErrOvertaken says that the catalog has changed after a command was planned.
var ErrOvertaken = errors.New("another command came first")

// A GroupLog commits the changes of a queue.
type GroupLog interface {
	sync.Locker // is held from before GroupWriter until after the write

	// GroupWriter returns the function that commits and applies encoded commands, and the epoch in
	// which this server coordinates. If write returns ErrOvertaken, it has committed none.
	GroupWriter() (write func([][]byte) error, epoch uint64, err error)
}

// Queue lets concurrent changes of groups share a sync.
type Queue struct {
	State *State
	Log   GroupLog

	mu      sync.Mutex
	changes []*GroupChange // if there are any, the caller of the first one waits for the lock of Log
}

// Commit commits a change that was asked of the coordinator of that epoch. The caller that finds the
// queue empty waits for the lock. Others join the queue meanwhile, and it commits their commands too.
func (q *Queue) Commit(change *GroupChange, epoch uint64) error {
	if err := CheckGroupName(change.group); err != nil {
		return err
	}
	change.command.TimeMs = time.Now().UnixMilli()
	payload, err := proto.Marshal(change.command)
	if err != nil {
		return reason.New(reason.Invalid, "group %q: %w", change.group, err)
	} else if len(payload) > maxGroupBytes {
		return groupsTooLarge(change.group, len(payload), maxGroupBytes)
	}
	change.payload, change.epoch, change.done = payload, epoch, make(chan error, 1)

	q.mu.Lock()
	q.changes = append(q.changes, change)
	leads := len(q.changes) == 1
	q.mu.Unlock()
	if leads {
		q.commitQueue()
	}
	return <-change.done
}

func (q *Queue) commitQueue() {
	q.Log.Lock()
	defer q.Log.Unlock()
	q.mu.Lock()
	changes := q.changes
	q.changes = nil
	q.mu.Unlock()
	for len(changes) > 0 {
		changes = q.commitSome(changes)
	}
}

// commitSome commits the first changes with one append, and returns the others. Each change sees the ones before it.
func (q *Queue) commitSome(changes []*GroupChange) []*GroupChange {
	write, epoch, err := q.Log.GroupWriter()
	if err != nil {
		for _, c := range changes {
			c.done <- err
		}
		return nil
	}
	draft := q.State.groups.draft()
	var accepted []*GroupChange
	var payloads [][]byte
	for size := 0; len(changes) > 0 && size < fullBatch; changes = changes[1:] {
		c := changes[0]
		changed, err := q.stage(draft, c, epoch)
		if err != nil {
			c.done <- err
			continue
		}
		accepted = append(accepted, c)
		if changed { // an idle consumer commits the same offsets again and again
			payloads, size = append(payloads, c.payload), size+len(c.payload)
		}
	}
	if len(payloads) > 0 {
		err = write(payloads) // the commit point
	}
	if err == ErrOvertaken {
		return append(accepted, changes...)
	}
	for _, c := range accepted {
		c.done <- err
	}
	return changes
}

// stage checks a change, and adds it to the draft.
func (q *Queue) stage(draft *groupDraft, c *GroupChange, epoch uint64) (changed bool, err error) {
	if epoch != c.epoch { // another coordinator may have changed the group in between
		return false, reason.New(reason.NotLeader, "%s has changed its leader while the change of group %q was waiting", logName, c.group)
	}
	for name, id := range c.logs {
		if q.State.Find(name).GetLogId() != id {
			return false, WasDeleted(name)
		}
	}
	old := draft.get(c.group)
	if old == nil && c.command.GetDeleteGroup() != nil {
		return false, reason.New(reason.NoSuchGroup, "there is no group %q", c.group)
	} else if c.idle != nil && !IsIdle(old, *c.idle) {
		return false, reason.New(reason.GroupInUse, "group %q has members, or was used within the last %v", c.group, *c.idle)
	}
	next := nextState(old, c.command)
	size := draft.size + growth(old, next)
	limit, weight := limitFor(old, next)
	if size > max(draft.size, limit) && !share.InReserve(next.Principal, weight*draft.heldWith(old, next), size, maxActiveBytes) {
		return false, groupsTooLarge(c.group, size, limit)
	}
	draft.set(c.group, next)
	return next != old, nil
}

func groupsTooLarge(group string, size, limit int) error {
	return reason.New(reason.TooLarge, "group %q: the groups would take %d bytes, and their limit is %d; %s",
		group, size, limit, groupsAdvice).WithExpected(uint64(limit), uint64(size))
}

// The size of a group is an upper bound on its bytes in a snapshot. It does not depend on the values
// of the offsets. So at the limit, consumers can still move their offsets.
const (
	groupOverhead  = 256 // bytes; it also keeps the number of groups below 65,536
	offsetOverhead = 32  // bytes
)

// These are limits for all groups together. So abandoned groups cannot take the room that an
// existing group needs, and offsets cannot take the room that its members need.
const (
	maxGroupBytes   = 16 << 20 // for a new group
	maxGrowingBytes = 18 << 20 // for an existing group
	maxActiveBytes  = 20 << 20 // for an existing group with members
)

// useResolution is how old the time of use may get before an unchanged commit is written again.
const useResolution = time.Minute

// limitFor returns the limit for a change of a group from old to next. Beyond it, the bytes of the
// principal count weight times. So the reserve too keeps room for existing groups, and for their members.
func limitFor(old, next *pb.GroupState) (limit, weight int) {
	switch {
	case old == nil:
		return maxGroupBytes, 4
	case !hasMembers(next):
		return maxGrowingBytes, 2
	}
	return maxActiveBytes, 1
}

func hasMembers(g *pb.GroupState) bool { return len(g.GetMembership().GetMembers()) > 0 }

// orNow returns a stored time, or the present one if a release without times has written it. So
// such state never looks older than it is.
func orNow(ms int64) int64 { return cmp.Or(ms, time.Now().UnixMilli()) }

// groupTable has the durable state of the consumer groups. A state is replaced, never changed.
type groupTable struct {
	mu struct {
		sync.RWMutex     // there is one writer at a time
		size         int // of all groups, in bytes
		held         share.Ledger
		byName       map[string]*pb.GroupState
	}
}

func (t *groupTable) get(name string) *pb.GroupState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.byName[name]
}

func (t *groupTable) size() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.size
}

func (t *groupTable) largest() string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.held.Largest()
}

func (t *groupTable) all() []*pb.GroupState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.mu.byName))
}

// apply applies a durable command to one group.
func (t *groupTable) apply(name string, c *pb.Command) {
	d := t.draft()
	d.set(name, nextState(d.get(name), c))
	d.publish()
}

// dropLog drops all offsets of a log.
func (t *groupTable) dropLog(log string) {
	d := t.draft()
	ofLog := func(o *pb.GroupOffset) bool { return o.Log == log }
	for _, g := range t.all() {
		if slices.ContainsFunc(g.Offsets, ofLog) {
			d.set(g.Group, newState(g.Group, slices.DeleteFunc(slices.Clone(g.Offsets), ofLog), g.Membership, g.UsedMs, g.Principal))
		}
	}
	d.publish()
}

// restore replaces all groups by those of a snapshot.
func (t *groupTable) restore(groups []*pb.GroupState) {
	d := t.draft()
	for _, g := range t.all() {
		d.set(g.Group, nil)
	}
	for _, g := range groups {
		g.UsedMs = orNow(g.UsedMs)
		d.set(g.Group, g)
	}
	d.publish()
}

// A groupDraft is a groupTable with changes that readers cannot see yet.
type groupDraft struct {
	table   *groupTable
	size    int
	gained  share.Ledger              // bytes
	changed map[string]*pb.GroupState // a nil state: the group is gone
}

func (t *groupTable) draft() *groupDraft {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return &groupDraft{t, t.mu.size, nil, map[string]*pb.GroupState{}}
}

func (d *groupDraft) get(name string) *pb.GroupState {
	if g, ok := d.changed[name]; ok {
		return g
	}
	return d.table.get(name)
}

func (d *groupDraft) set(name string, g *pb.GroupState) {
	old := d.get(name)
	grown := growth(old, g)
	if old.GetPrincipal() != g.GetPrincipal() {
		d.gained.Add(old.GetPrincipal(), growth(old, nil))
		d.gained.Add(g.GetPrincipal(), growth(nil, g))
	} else if grown != 0 {
		d.gained.Add(g.GetPrincipal(), grown)
	}
	d.size += grown
	d.changed[name] = g
}

// heldWith returns the bytes that the principal of next holds once next has replaced old.
func (d *groupDraft) heldWith(old, next *pb.GroupState) int {
	if old.GetPrincipal() != next.Principal {
		old = nil
	}
	d.table.mu.RLock()
	defer d.table.mu.RUnlock()
	return d.table.mu.held[next.Principal] + d.gained[next.Principal] + growth(old, next)
}

func (d *groupDraft) publish() {
	t := d.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.size = d.size
	for principal, size := range d.gained {
		t.mu.held.Add(principal, size)
	}
	for name, g := range d.changed {
		if t.mu.byName[name] = g; g == nil {
			delete(t.mu.byName, name)
		}
	}
}

// nextState returns the state of a group after a command. A group that does not exist has the state
// nil. If the command leaves the offsets as they are, and the time of use is recent, the result is old itself.
func nextState(old *pb.GroupState, c *pb.Command) *pb.GroupState {
	next := nextContent(old, c)
	if next != nil && next != old && next.Principal != c.Principal && (next.Principal == "" || growth(old, next) > 0) {
		next.Principal = c.Principal
	}
	return next
}

// nextContent is nextState without a change of the principal.
func nextContent(old *pb.GroupState, c *pb.Command) *pb.GroupState {
	var name string
	offsets, now := slices.Clone(old.GetOffsets()), orNow(c.TimeMs)
	switch c := c.Command.(type) {
	case *pb.Command_DeleteGroup:
		return nil
	case *pb.Command_SetMembership:
		return newState(c.SetMembership.Group, offsets, c.SetMembership.Membership, now, old.GetPrincipal())
	case *pb.Command_CommitOffsets:
		name = c.CommitOffsets.Group
		for _, o := range c.CommitOffsets.Offsets {
			if i, found := slices.BinarySearchFunc(offsets, o, byPartition); !found {
				offsets = slices.Insert(offsets, i, o)
			} else if !sameOffset(offsets[i], o) {
				offsets[i] = o
			}
		}
	case *pb.Command_DeleteOffsets:
		name = c.DeleteOffsets.Group
		for _, o := range c.DeleteOffsets.Offsets {
			if i, found := slices.BinarySearchFunc(offsets, o, byPartition); found {
				offsets = slices.Delete(offsets, i, i+1)
			}
		}
	}
	if slices.Equal(offsets, old.GetOffsets()) && now-old.GetUsedMs() < useResolution.Milliseconds() {
		return old
	}
	return newState(name, offsets, old.GetMembership(), now, old.GetPrincipal())
}

func sameOffset(a, b *pb.GroupOffset) bool {
	return a.Offset == b.Offset && a.Metadata == b.Metadata && a.GetNegative() == b.GetNegative() &&
		a.GetLeaderEpoch() == b.GetLeaderEpoch() && (a.LeaderEpoch == nil) == (b.LeaderEpoch == nil)
}

func newState(name string, offsets []*pb.GroupOffset, m *pb.Membership, used int64, principal string) *pb.GroupState {
	if len(offsets) == 0 && len(m.GetMembers()) == 0 {
		return nil
	}
	return &pb.GroupState{Group: name, Offsets: offsets, Membership: m, UsedMs: used, Principal: principal}
}

func byPartition(a, b *pb.GroupOffset) int {
	return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Partition, b.Partition))
}

// lastOfEach sorts offsets in place, and keeps the last one of each partition.
func lastOfEach(offsets []*pb.GroupOffset) []*pb.GroupOffset {
	slices.Reverse(offsets)
	slices.SortStableFunc(offsets, byPartition)
	return slices.CompactFunc(offsets, func(a, b *pb.GroupOffset) bool { return byPartition(a, b) == 0 })
}

// growth returns the size of next minus the size of old, in bytes.
func growth(old, next *pb.GroupState) int {
	size := sizeWithoutMembers(next) - sizeWithoutMembers(old)
	if a, b := old.GetMembership(), next.GetMembership(); a != b {
		size += proto.Size(b) - proto.Size(a)
	}
	return size
}

func sizeWithoutMembers(g *pb.GroupState) int {
	if g == nil {
		return 0
	}
	size := groupOverhead + len(g.Group)
	for _, o := range g.Offsets {
		size += offsetOverhead + len(o.Log) + len(o.Metadata)
	}
	return size
}
