package consumers

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// A Draft is a [Table] with changes that readers cannot see. It is valid until the table changes.
type Draft struct {
	base    *Table
	changed map[string]*pb.GroupState // a nil state: the group is gone
	size    int                       // of all groups, in bytes
	gained  share.Ledger              // the bytes that each principal holds more than in base
}

// Stage checks a change, and adds it to the draft. If it reports no change, the command need not be written.
func (d *Draft) Stage(c *Change, findLog FindLog) (changed bool, err error) {
	next, err := d.outcome(c, findLog)
	if err != nil {
		return false, err
	}
	changed = next != d.find(c.Group)
	d.set(c.Group, next)
	return changed, nil
}

// CheckPending checks a commit of offsets that is not due yet. It leaves the draft as it is.
//
// An offset that shrinks makes no room for another, since many pending commits could count on the same
// bytes. So the groups exceed their limits by at most the offsets that can be pending at one time.
func (d *Draft) CheckPending(c *Change, findLog FindLog) error {
	stored := d.find(c.Group).GetOffsets()
	growing := &pb.CommitOffsetsRequest{Group: c.Group}
	for _, o := range c.Command.GetCommitOffsets().GetOffsets() {
		i, found := slices.BinarySearchFunc(stored, o, byPartition)
		if !found || len(o.Metadata) > len(stored[i].Metadata) {
			growing.Offsets = append(growing.Offsets, o)
		}
	}
	command := &pb.Command{Command: &pb.Command_CommitOffsets{CommitOffsets: growing}, Principal: c.Command.Principal}
	_, err := d.outcome(&Change{Group: c.Group, Command: command, logIDs: c.logIDs}, findLog)
	return err
}

// outcome returns the group after a change.
func (d *Draft) outcome(c *Change, findLog FindLog) (*pb.GroupState, error) {
	for name, id := range c.logIDs {
		if findLog(name).GetLogId() != id {
			return nil, logs.WasDeleted(name)
		}
	}
	old := d.find(c.Group)
	if old == nil && c.Command.GetDeleteGroup() != nil {
		return nil, reason.New(reason.NoSuchGroup, "there is no group %q", c.Group)
	}
	if c.idleFor != nil && !IsIdle(old, *c.idleFor) {
		return nil, reason.New(reason.GroupInUse, "group %q has members, or was used within the last %v", c.Group, *c.idleFor)
	}
	next := nextState(old, c.Command)
	size := d.size + growth(old, next)
	limit, weight := limitFor(old, next)
	growsPastLimit := size > max(d.size, limit)
	if growsPastLimit && !share.InReserve(next.Principal, weight*d.heldWith(old, next), size, maxActiveBytes) {
		d.base.Refusals.Note()
		return nil, tooLarge(c.Group, size, limit)
	}
	return next, nil
}

func (d *Draft) find(name string) *pb.GroupState {
	if g, ok := d.changed[name]; ok {
		return g
	}
	return d.base.Find(name)
}

func (d *Draft) set(name string, g *pb.GroupState) {
	old := d.find(name)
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
func (d *Draft) heldWith(old, next *pb.GroupState) int {
	if old.GetPrincipal() != next.Principal {
		old = nil
	}
	return d.base.heldBy(next.Principal) + d.gained[next.Principal] + growth(old, next)
}
