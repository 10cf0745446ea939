package group

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/reason"
)

// Commit stores offsets for a caller that is not a member, and returns once they are durable. While
// the group has members, the reason is GroupInUse. The other errors are those of the engine.
func (c *Coordinator) Commit(principal, name string, offsets []*pb.GroupOffset) error {
	return c.write(name, (*group).checkEmpty, func() error { return c.store.For(principal).CommitOffsets(name, offsets) })
}

// CommitAs stores offsets for an OffsetCommit, and returns once that is durable.
// A member of the present generation may commit, except in CompletingRebalance. Any other caller
// may commit while the group is empty. For a modern group, see [modern.Group.CheckCommit].
func (c *Coordinator) CommitAs(principal string, caller Committer, offsets []*pb.GroupOffset) error {
	return c.commitFor(committer{Caller: caller.Caller, knowsEpochs: caller.Version >= 9}, offsets, func() error {
		if len(offsets) == 0 {
			return nil
		}
		return c.store.For(principal).CommitOffsets(caller.Group, offsets)
	})
}

// CommitInTransaction checks the sender of a TxnOffsetCommit, and then calls add, which gives the offsets to its transaction.
// Until add returns, no member gets a partition from another. The next owner then finds the offsets as pending.
//
// A member may commit in any state of its group. A producer from before KIP-447 names no member, and may always commit.
func (c *Coordinator) CommitInTransaction(caller Caller, offsets []*pb.GroupOffset, add func() error) error {
	return c.commitFor(committer{Caller: caller, knowsEpochs: true, inTransaction: true}, offsets, add)
}

type committer struct {
	Caller
	knowsEpochs   bool // see modern.Committer
	inTransaction bool
}

// commitFor calls store if the sender may commit the offsets.
func (c *Coordinator) commitFor(sender committer, offsets []*pb.GroupOffset, store func() error) error {
	var classic *member
	var unkept *group
	check := func(g *group) error {
		namesNoMember := sender.MemberID == "" && sender.InstanceID == nil
		if sender.Generation < 0 && (g.memberCount() == 0 || sender.inTransaction && namesNoMember) {
			if sender.inTransaction { // store has yet to check the producer
				unkept = g
			} else {
				g.keep()
			}
			return nil
		}
		if g.modern != nil {
			return g.modern.CheckCommit(modern.Committer{MemberID: sender.MemberID, Epoch: sender.Generation, KnowsEpochs: sender.knowsEpochs},
				c.partitionsOf(offsets))
		}
		m, refusal := g.identify(sender.Caller)
		if refusal != nil {
			return refusal
		} else if g.state == CompletingRebalance && !sender.inTransaction {
			return kerr.RebalanceInProgress
		}
		g.renew(m)
		classic = m
		m.writes++
		return nil
	}
	return c.write(sender.Group, check, func() error {
		err := store()
		c.mu.Lock()
		defer c.mu.Unlock()
		if classic != nil {
			classic.writes--
		}
		if unkept != nil && err == nil {
			unkept.keep()
		}
		return err
	})
}

// partitionsOf yields the partitions of offsets. That of a deleted log has the zero id.
func (c *Coordinator) partitionsOf(offsets []*pb.GroupOffset) iter.Seq[assign.Partition] {
	return func(yield func(assign.Partition) bool) {
		for _, o := range offsets {
			p := assign.Partition{Index: int32(o.Partition)}
			if log, err := c.store.Log(o.Log); err == nil {
				p.Log = log.UUID
			}
			if !yield(p) {
				return
			}
		}
	}
}

// CheckFetch checks the member and the epoch that an OffsetFetch names. Only a modern group cares for them.
func (c *Coordinator) CheckFetch(name, memberID string, epoch int32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return kerr.NotCoordinator
	}
	g := c.open(name)
	defer g.advance()
	if g.modern == nil {
		return nil
	}
	return g.modern.CheckFetch(memberID, epoch)
}

// DeleteOffsets deletes offsets by log and partition, and returns once that is durable. If a member
// subscribes to a log, the offsets of that log stay. DeleteOffsets returns the set of such logs.
// The reason is GroupInUse if it cannot tell what the members read, and NoSuchGroup for an unknown
// group.
func (c *Coordinator) DeleteOffsets(name string, offsets []*pb.GroupOffset) (subscribed map[string]bool, err error) {
	subscribed = map[string]bool{}
	var present *pb.Membership
	var presentModern *modern.Description
	var inUse error
	check := func(g *group) error {
		present, inUse = g.membership(), g.checkEmpty()
		if g.modern != nil {
			presentModern = g.modern.Describe()
		}
		if err := g.checkExists(); err != nil {
			return err
		}
		g.keep()
		return nil
	}
	err = c.write(name, check, func() error {
		if presentModern != nil {
			subscribed = presentModern.Subscribed(logsOf(offsets))
		}
		for _, m := range present.Members { // up to 4 MiB, so not under mu
			for _, p := range m.Protocols {
				if present.ProtocolType != payload.ProtocolType || !payload.AddTopics(subscribed, p.Metadata) {
					return inUse
				}
			}
		}
		return c.deleteOffsets(name, slices.DeleteFunc(slices.Clone(offsets), func(o *pb.GroupOffset) bool { return subscribed[o.Log] }))
	})
	return subscribed, err
}

func logsOf(offsets []*pb.GroupOffset) map[string]bool {
	logs := map[string]bool{}
	for _, o := range offsets {
		logs[o.Log] = true
	}
	return logs
}

func (c *Coordinator) deleteOffsets(name string, offsets []*pb.GroupOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	return c.store.DeleteOffsets(name, offsets)
}

// Delete deletes a group with its offsets, and returns once that is durable. The reasons of an error
// include GroupInUse and NoSuchGroup.
func (c *Coordinator) Delete(name string) error { return c.delete(name, (*group).checkEmpty) }

// delete deletes a group if ensureEmpty succeeds.
func (c *Coordinator) delete(name string, ensureEmpty func(*group) error) error {
	check := func(g *group) error {
		missing := g.checkExists()
		if err := ensureEmpty(g); err != nil {
			return err
		}
		delete(c.emptied.groups, name)
		return missing
	}
	return c.write(name, check, func() error {
		if err := c.store.DeleteGroup(name); reason.Of(err) != reason.NoSuchGroup { // it may only have been emptied
			return err
		}
		return nil
	})
}

// write runs check under mu. If that succeeds, it runs change without mu. Until change returns, no
// member gets a partition from another.
func (c *Coordinator) write(name string, check func(*group) error, change func() error) error {
	end, err := c.beginWrite(name, check)
	if err != nil {
		return err
	}
	defer end()
	return change()
}

func (c *Coordinator) beginWrite(name string, check func(*group) error) (end func(), _ error) {
	if err := engine.CheckGroupName(name); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, reason.New(reason.Stopping, "the server is stopping")
	} else if err := c.follow(); err != nil {
		return nil, err
	}
	g := c.open(name)
	defer g.advance()
	if err := check(g); err != nil {
		return nil, err
	}
	g.writes++
	writes := g.newestWrites
	writes.Add(1)
	c.running.Add(1)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.follow() // may drop g, which then saves nothing
		g.writes--
		g.advance()
		writes.Done()
		c.running.Done()
	}, nil
}

func (g *group) checkEmpty() error {
	if g.memberCount() == 0 {
		return nil
	}
	m := g.view().Membership.Members[0].Member
	return reason.New(reason.GroupInUse, "group %q has members, such as %q on %s: stop its consumers first", g.name, m.GetId(), m.GetHost())
}

func (g *group) checkExists() error {
	if _, emptied := g.c.emptied.get(g.name); !emptied && g.memberCount() == 0 && len(g.c.store.Group(g.name).GetOffsets()) == 0 {
		return noSuchGroup(g.name)
	}
	return nil
}

func noSuchGroup(name string) error {
	return reason.New(reason.NoSuchGroup, "there is no group %q", name)
}
