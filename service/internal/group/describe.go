package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// View is a group at one moment. Do not change its messages.
type View struct {
	Name       string
	State      string
	Membership *pb.Membership // never nil; the assignments count only in Stable
	Offsets    []*pb.GroupOffset
	UsedMs     int64 // see pb.GroupInfo
}

// Unused reports whether the group has neither members nor offsets. Only Kafka's clients see such a group.
func (v View) Unused() bool { return v.State == Empty && len(v.Offsets) == 0 }

// View returns the group with that name. The reason of an error is NoSuchGroup, Invalid or
// NotLeader.
func (c *Coordinator) View(name string) (View, error) {
	saved := c.store.Group(name)
	v := View{Name: name, State: Empty, Offsets: saved.GetOffsets(), UsedMs: saved.GetUsedMs()}
	c.mu.Lock()
	err := c.follow()
	if g := c.groups[name]; g != nil {
		v.State, v.Membership = g.state, g.membership()
	} else {
		v.Membership = &pb.Membership{Generation: saved.GetMembership().GetGeneration(), ProtocolType: saved.GetMembership().GetProtocolType()}
	}
	left, emptied := c.emptied.get(name)
	c.mu.Unlock()
	if err != nil {
		return View{}, err
	} else if emptied {
		v.Membership.ProtocolType = cmp.Or(v.Membership.ProtocolType, left.protocolType)
	} else if v.Unused() {
		return View{}, cmp.Or(engine.CheckGroupName(name), noSuchGroup(name))
	}
	return v, nil
}

// Views returns all groups, sorted by name. The reason of an error is
// NotLeader.
func (c *Coordinator) Views() (views []View, _ error) {
	if err := c.Err(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.groups)), maps.Keys(c.emptied.groups))
	c.mu.Unlock()
	for _, saved := range c.store.Groups() {
		names = append(names, saved.Group)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if v, err := c.View(name); err == nil {
			views = append(views, v)
		} else if reason.Of(err) == reason.NotLeader {
			return nil, err
		}
	}
	return views, nil
}

// Describe describes a group with its members and partitions. The errors are those of
// [Coordinator.View]. The caller owns the result.
func (c *Coordinator) Describe(name string) (*pb.GroupInfo, error) {
	v, err := c.View(name)
	if err != nil {
		return nil, err
	} else if v.Unused() {
		return nil, noSuchGroup(name)
	}
	return c.info(v), nil
}

// DescribeSaved describes a group as it was after its last complete rebalance. It works on any member.
func (c *Coordinator) DescribeSaved(saved *pb.GroupState) *pb.GroupInfo {
	v := View{Name: saved.Group, State: Empty, Membership: cmp.Or(saved.Membership, new(pb.Membership)), Offsets: saved.Offsets, UsedMs: saved.UsedMs}
	if len(v.Membership.Members) > 0 {
		v.State = Stable
	}
	return c.info(v)
}

func (c *Coordinator) info(v View) *pb.GroupInfo {
	s := v.Membership
	info := &pb.GroupInfo{Group: v.Name, State: v.State, ProtocolType: s.ProtocolType, Protocol: s.Protocol, Generation: s.Generation, UsedMs: v.UsedMs}
	rows := partitionRows{}
	for _, o := range v.Offsets {
		if row := rows.get(c.store, o.Log, o.Partition); row != nil && o.Negative == nil {
			row.Offset, row.Metadata = new(o.Offset), o.Metadata
		}
	}
	for _, m := range s.Members {
		id := m.Member
		info.Members = append(info.Members, &pb.GroupMember{Id: id.GetId(), InstanceId: id.GetInstanceId(), ClientId: id.GetClientId(), Host: id.GetHost()})
		if v.State != Stable || s.ProtocolType != consumerType {
			continue
		}
		for log, n := range assigned(m.Assignment) {
			if row := rows.get(c.store, log, n); row != nil {
				row.MemberId = id.GetId()
			}
		}
	}
	info.Partitions = slices.SortedFunc(maps.Values(rows), func(a, b *pb.GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Partition, b.Partition))
	})
	return info
}

type place struct {
	log       string
	partition uint32
}

type partitionRows map[place]*pb.GroupPartition

// get returns the row of a partition, and adds it if necessary. It returns nil if there is no such
// partition: a leader may assign anything.
func (rows partitionRows) get(s store, name string, n uint32) *pb.GroupPartition {
	if row := rows[place{name, n}]; row != nil {
		return row
	}
	log, err := s.Log(name)
	if err != nil {
		return nil
	}
	p, err := log.Partition(n)
	if err != nil {
		return nil
	}
	bounds, _ := p.Bounds() // the offset of a damaged partition is still worth showing
	row := &pb.GroupPartition{Log: name, Partition: n, HighWatermark: bounds.HighWatermark}
	rows[place{name, n}] = row
	return row
}
