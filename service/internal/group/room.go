package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/share"
)

// admit checks that the additional members and bytes of a principal stay within the limits. If so, the
// group counts for that principal. If other groups use up the server's memory, the error is retriable.
func (g *group) admit(principal string, members, bytes int) (refusal *kerr.Error) {
	c := g.c
	held := c.held.bytes[principal] + bytes
	if principal != g.principal {
		held += g.size
	}
	var what string
	var limit int
	switch {
	case members > 0 && g.memberCount()+len(g.pending)+members > c.limits.members:
		refusal, what, limit = kerr.GroupMaxSizeReached, "members of a group", c.limits.members
	case bytes <= 0:
		g.book(cmp.Or(g.principal, principal), g.size) // an older version has saved no principal
		return nil
	case g.size+bytes > c.limits.groupBytes:
		refusal, what, limit = kerr.GroupMaxSizeReached, "bytes of a group", c.limits.groupBytes
	case !share.Fits(principal, held, c.size+bytes, c.limits.totalBytes):
		refusal, what, limit = kerr.CoordinatorNotAvailable, "bytes of all groups", c.limits.totalBytes
		c.refused.bytes.Note()
	case g.size == 0 && !share.Fits(principal, c.held.groups[principal]+1, len(c.groups), c.limits.groups):
		refusal, what, limit = kerr.CoordinatorNotAvailable, "groups with members", c.limits.groups
		c.refused.groups.Note()
	default:
		g.book(principal, g.size)
		return nil
	}
	if now := time.Now(); now.Sub(c.warned) >= time.Second {
		c.warned = now
		c.logger.Warn("refusing a member at a limit", "group", g.name, "principal", principal, "of", what, "limit", limit)
	}
	return refusal
}

// book sets the principal and the size of g, and keeps the sums of the coordinator right.
func (g *group) book(principal string, size int) {
	if principal == g.principal && size == g.size {
		return
	}
	c := g.c
	c.size += size - g.size
	c.held.bytes.Add(g.principal, -g.size)
	c.held.bytes.Add(principal, size)
	c.held.groups.Add(g.principal, -min(g.size, 1))
	c.held.groups.Add(principal, min(size, 1))
	g.principal, g.size = principal, size
}

// Warnings returns an error for each limit of the members that is used to 80 % or more: see [share.Refusals]. A server that
// does not coordinate counts the saved members.
func (c *Coordinator) Warnings() []error {
	const advice = "and new members are refused at that limit; stop the consumers, or run: tidemark groups delete --force NAME"
	var held ledgers
	size, groups := 0, 0
	count := func(principal string, bytes int) {
		size += bytes
		groups += min(bytes, 1)
		held.bytes.Add(principal, bytes)
		held.groups.Add(principal, min(bytes, 1))
	}
	if c.Err() == nil {
		c.mu.Lock()
		for _, g := range c.groups {
			count(g.principal, g.size)
		}
		c.mu.Unlock()
	} else {
		for _, saved := range c.store.Groups() {
			bytes := 0
			for _, m := range saved.GetMembership().GetMembers() {
				bytes += sizeOf(m)
			}
			count(saved.Principal, bytes)
		}
	}
	limit := c.limits.totalBytes
	verdicts := []error{
		c.refused.bytes.Judge(size, limit, "the members of the consumer groups take %d %% of their %d MiB%s, %s",
			100*size/limit, limit>>20, held.bytes.Largest(), advice),
		c.refused.groups.Judge(groups, c.limits.groups, "the server has %d of %d consumer groups with members%s, %s",
			groups, c.limits.groups, held.groups.Largest(), advice),
	}
	return slices.DeleteFunc(verdicts, func(err error) bool { return err == nil })
}

// refusals has those at the two limits of all groups together.
type refusals struct{ bytes, groups share.Refusals }

// ledgers has the bytes of each principal's members, and the number of its groups with members.
type ledgers struct{ bytes, groups share.Ledger }

// ForceDelete is like [Coordinator.Delete], but first removes all members. A consumer that still runs joins again.
func (c *Coordinator) ForceDelete(name string) error { return c.delete(name, (*group).evict) }

func (g *group) evict() error {
	for id := range g.pending {
		g.dropPending(id)
	}
	const why = "its group is deleted by force"
	if g.modern != nil {
		g.noteRemoved(g.modern.RemoveAll(), why)
	}
	for len(g.members) > 0 {
		g.remove(g.members[0], why)
	}
	if g.state != Empty {
		g.beginGeneration()
	}
	return nil
}
