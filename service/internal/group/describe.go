package group

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/reason"
)

// The types of a group or a member, with Kafka's names.
const (
	ClassicType = "classic"
	ModernType  = "consumer"
)

// View is a group at one moment. Do not change its messages.
type View struct {
	Name       string
	State      string
	Membership *pb.Membership      // never nil; the assignments count only in a classic group, in Stable
	Modern     *modern.Description // nil for a classic group
	Offsets    []*pb.GroupOffset
	UsedMs     int64 // see pb.GroupInfo
}

// Unused reports whether the group has neither members nor offsets. Only Kafka's clients see such a group.
func (v View) Unused() bool { return v.State == Empty && len(v.Offsets) == 0 }

func (v View) Type() string {
	if v.Modern != nil {
		return ModernType
	}
	return ClassicType
}

// View returns the group with that name. The reason of an error is NoSuchGroup, Invalid or
// NotLeader.
func (c *Coordinator) View(name string) (View, error) {
	saved := c.store.Group(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.follow(); err != nil {
		return View{}, err
	}
	var v View
	if g := c.groups[name]; g != nil {
		v = g.view()
	} else {
		left := c.emptied.newest(name, saved.GetMembership())
		v = viewOfSaved(&pb.Membership{Modern: left.modern, Generation: left.generation, ProtocolType: left.protocolType})
	}
	v.Name, v.Offsets, v.UsedMs = name, saved.GetOffsets(), saved.GetUsedMs()
	if left, emptied := c.emptied.get(name); emptied {
		v.Membership.ProtocolType = cmp.Or(v.Membership.ProtocolType, left.protocolType)
	} else if v.Unused() {
		return View{}, cmp.Or(engine.CheckGroupName(name), noSuchGroup(name))
	}
	return v, nil
}

// view has only the state and the members, like the next two.
func (g *group) view() View {
	if g.modern != nil {
		return viewOfModern(g.modern.Describe())
	}
	return View{State: g.state, Membership: g.membership()}
}

func viewOfModern(d *modern.Description) View {
	s := &pb.Membership{Generation: d.Epoch, ProtocolType: payload.ProtocolType}
	for _, m := range d.Members {
		s.Protocol = d.Assignor
		s.Members = append(s.Members, m.Profile)
	}
	return View{State: d.State, Membership: s, Modern: d}
}

func viewOfSaved(saved *pb.Membership) View {
	switch {
	case saved.Modern:
		return viewOfModern(modern.DescribeSaved(saved))
	case len(saved.Members) > 0:
		return View{State: Stable, Membership: saved}
	}
	return View{State: Empty, Membership: saved}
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

// DescribeSaved describes a group as it was at its last save. It works on any member.
func (c *Coordinator) DescribeSaved(saved *pb.GroupState) *pb.GroupInfo {
	v := viewOfSaved(cmp.Or(saved.Membership, new(pb.Membership)))
	v.Name, v.Offsets, v.UsedMs = saved.Group, saved.Offsets, saved.UsedMs
	return c.info(v)
}

func (c *Coordinator) info(v View) *pb.GroupInfo {
	s := v.Membership
	info := &pb.GroupInfo{
		Group: v.Name, Type: v.Type(), State: v.State, UsedMs: v.UsedMs,
		ProtocolType: s.ProtocolType, Protocol: s.Protocol, Generation: s.Generation,
	}
	rows := partitionRows{}
	for _, o := range v.Offsets {
		if row := rows.get(c.store, o.Log, o.Partition); row != nil && o.Negative == nil {
			row.Offset, row.Metadata = new(o.Offset), o.Metadata
		}
	}
	for i, m := range s.Members {
		id := m.Member
		described := &pb.GroupMember{Id: id.GetId(), InstanceId: id.GetInstanceId(), ClientId: id.GetClientId(), Host: id.GetHost(), Type: ClassicType}
		if v.Modern != nil && !modern.IsClassic(m) {
			described.Type = ModernType
			described.Away = v.Modern.Members[i].Epoch == modern.Away
		}
		info.Members = append(info.Members, described)
		for log, n := range c.readBy(v, i) {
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

// readBy yields the logs and partitions that member i reads, as far as they are known.
func (c *Coordinator) readBy(v View, i int) iter.Seq2[string, uint32] {
	if v.Modern == nil {
		if v.State != Stable || v.Membership.ProtocolType != payload.ProtocolType {
			return payload.Assigned(nil)
		}
		return payload.Assigned(v.Membership.Members[i].Assignment)
	}
	return func(yield func(string, uint32) bool) {
		logs, m := c.store.Outline(), v.Modern.Members[i]
		for _, p := range m.Assigned.With(m.Revoking) {
			if !yield(logs.ByID(p.Log).Name, uint32(p.Index)) {
				return
			}
		}
	}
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
